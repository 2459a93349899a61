---
# A resync reads on one node and writes on the other, so both count. The role upgrade imports this file.
- name: Find out whether the guests' disks are SSDs
  kisscluster.pair.drbd_checksums:
    volume_group: "{{ hostvars[item].kisscluster_volume_group | default('vg0') }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups['kisscluster'] }}"
  register: kisscluster_disk_kinds
