---
# Ansible skips a play without hosts, so the run would succeed without doing anything.
- name: Check the inventory
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Check that the inventory has nodes
      ansible.builtin.assert:
        that: groups['kisscluster'] | default([]) | length > 0
        fail_msg: >-
          The inventory has no host in the group kisscluster, so nothing was done. It was read from
          {{ ansible_inventory_sources | default(['nowhere'], true) | join(', ') }}: is that the file that you mean (-i)?
          Compare it with inventory.example.yml, and indent with spaces, not tabs. If Ansible cannot read the file, it has
          printed a warning above.
        quiet: true

# This play does not connect. Another system may still answer at the address of a missing node.
- name: Check the variables, and leave out a node that is not installed yet
  hosts: kisscluster
  gather_facts: false
  any_errors_fatal: true
  tags: always
  tasks:
    - name: Check the variables' names and values
      kisscluster.pair.check_variables:

    - name: List the nodes that are not marked as missing
      ansible.builtin.group_by:
        key: kisscluster_present
      changed_when: false
      when: not (kisscluster_missing | default(false) | bool)

    - name: Check that one node is there
      ansible.builtin.assert:
        that: groups['kisscluster_present'] | default([]) | length > 0
        fail_msg: >-
          Every node of this run has kisscluster_missing, so nothing was done. Set it only for a node that is not installed yet.
        quiet: true
      when: kisscluster_missing | default(false) | bool
