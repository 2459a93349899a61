---
- name: Check the inventory
  ansible.builtin.import_playbook: inventory.yml
  vars:
    inventory_only_warns: true

- name: Check the requirements before anything is changed
  hosts: kisscluster:&kisscluster_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check both nodes
      ansible.builtin.import_role:
        name: kisscluster.pair.upgrade
        tasks_from: check

    - name: Check that the network files can be mended
      kisscluster.pair.network:
      check_mode: true
      diff: false
      changed_when: false

- name: Upgrade one node after the other
  hosts: kisscluster:&kisscluster_present
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  max_fail_percentage: 0
  roles:
    - role: kisscluster.pair.upgrade
