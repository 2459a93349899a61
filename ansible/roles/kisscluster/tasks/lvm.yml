---
- name: Keep LVM out of the guests' disks
  kisscluster.pair.lvm_filter:
    path: /etc/lvm
  when: kisscluster_manage_lvm

- name: Create the volume group
  ansible.builtin.command: vgcreate {{ kisscluster_volume_group | quote }} {{ kisscluster_disks | map('quote') | join(' ') }}
  args:
    creates: /dev/{{ kisscluster_volume_group }}
  when:
    - kisscluster_manage_lvm
    - kisscluster_pvs | length == 0
