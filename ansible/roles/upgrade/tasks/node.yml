---
- name: Empty the node
  ansible.builtin.include_tasks: empty.yml

- name: Work on the empty node
  block:
    - name: Upgrade the node
      ansible.builtin.include_tasks: packages.yml
    - name: Give DRBD the options of a new installation
      ansible.builtin.include_tasks: drbd.yml
    - name: Reboot the node
      ansible.builtin.include_tasks: reboot.yml
    - name: Return the node to service
      ansible.builtin.include_tasks: return.yml
  rescue:
    - name: Record the error
      ansible.builtin.set_fact:
        upgrade_why: >-
          {{ ansible_failed_task.name }}:
          {{ ansible_failed_result.stderr | default(ansible_failed_result.msg | default('failed', true), true) }}

    - name: Run kc-status on both nodes
      ansible.builtin.command: kc-status
      delegate_to: "{{ item }}"
      loop: "{{ upgrade_nodes }}"
      register: upgrade_status
      changed_when: false
      failed_when: false
      ignore_unreachable: true

    - name: Stop the upgrade
      ansible.builtin.debug:
        msg: >-
          {{ [upgrade_why,
              'The upgrade of ' ~ inventory_hostname ~ ' has stopped. The node gets no guests while it is in standby. Fix the'
              ~ ' problem, run kc-standby off on it, and run this playbook again. Output of kc-status on both nodes:']
             + upgrade_status.results | map(attribute='stdout_lines', default=[]) | flatten }}
      failed_when: true
