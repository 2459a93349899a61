---
# Nodes with different secrets or checksums cannot connect, and no change reaches both at the same moment. So a pair keeps
# what its nodes with disks have, even if that is no secret. Only a pair without disks gets a new one.
- name: Look for DRBD's secret and for its disks
  kisscluster.pair.drbd_common:
    path: /etc/drbd.d/global_common.conf
  register: kisscluster_mirror
  no_log: true

# A misread option would be copied to the peer
- name: Check that DRBD can read both nodes' common options
  ansible.builtin.fail:
    msg: "Correct this on {{ item }}, and run the playbook again: {{ hostvars[item].kisscluster_mirror.error }}"
  loop: "{{ kisscluster_installed }}"
  when: hostvars[item].kisscluster_mirror.error | length > 0

- name: Keep DRBD's secret, or generate one for a new pair # noqa: run-once[task]
  ansible.builtin.set_fact:
    kisscluster_agreed: "{{ ({} if kisscluster_with_disks else kisscluster_fresh) | combine(kisscluster_kept | reverse | list) }}"
  vars:
    kisscluster_found: "{{ kisscluster_installed | map('extract', hostvars, 'kisscluster_mirror') | list }}"
    kisscluster_with_disks: "{{ kisscluster_found | selectattr('has_disks') | list }}"
    kisscluster_kept: "{{ (kisscluster_with_disks or kisscluster_found) | map(attribute='agreed') | list }}"
    kisscluster_fresh:
      cram-hmac-alg: sha256
      shared-secret: "{{ lookup('ansible.builtin.password', '/dev/null length=48 chars=ascii_letters,digits') }}"
  run_once: true
  no_log: true
