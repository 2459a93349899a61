---
- name: Check both nodes
  ansible.builtin.import_tasks: check.yml
- name: Mend the network files before anything reboots the node
  ansible.builtin.import_tasks: network.yml
- name: Find out what needs an upgrade
  ansible.builtin.import_tasks: look.yml
- name: Download the packages
  ansible.builtin.import_tasks: download.yml
- name: Adapt the resyncs to the hardware, also if nothing needs an upgrade
  ansible.builtin.import_tasks: ../../kisscluster/tasks/resyncs.yml
  when: not upgrade_has_work | bool
- name: Empty, upgrade and reboot the node
  ansible.builtin.include_tasks: node.yml
  when:
    - upgrade_has_work | bool
    - not ansible_check_mode
- name: Test the ping address
  ansible.builtin.import_tasks: ../../kisscluster/tasks/ping.yml
  when: not ansible_check_mode
