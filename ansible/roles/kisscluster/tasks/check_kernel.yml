---
- name: Get the kernel's DRBD version
  ansible.builtin.shell: modinfo drbd; grep drbd "/lib/modules/$(uname -r)/modules.dep"
  register: kisscluster_drbd_version
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that the kernel has DRBD 8.4
  ansible.builtin.assert:
    that: not kisscluster_drbd_version.stdout | kisscluster.pair.unfit_drbd
    fail_msg: >-
      The kernel's own DRBD 8.4 is needed; found {{ kisscluster_drbd_version.stdout | kisscluster.pair.unfit_drbd }}. Install
      linux-image-amd64 (not a cloud kernel), and remove drbd-dkms.
    quiet: true
