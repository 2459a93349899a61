---
- name: Check the inventory
  ansible.builtin.import_playbook: inventory.yml
  vars:
    inventory_only_warns: true

- name: Apply the guests' definitions
  hosts: kisscluster:&kisscluster_present
  gather_facts: false
  # The nodes run in lockstep, because a disk can connect or grow only when both nodes have it
  any_errors_fatal: true
  roles:
    - role: kisscluster.pair.vms
