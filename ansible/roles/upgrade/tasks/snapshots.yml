---
- name: List the guests and their snapshots
  ansible.builtin.command: kc-status --json
  register: upgrade_before
  changed_when: false
  failed_when: upgrade_before.rc > 1
  check_mode: false

# With upgrade_reboot=needed, a node that has nothing to upgrade keeps its guests
- name: Find out whether the node would be emptied
  ansible.builtin.include_tasks: look.yml
  when:
    - upgrade_snapshots | length > 0
    - upgrade_reboot | lower == 'needed'
    - upgrade_simulated is not defined

- name: Refuse to void a snapshot
  ansible.builtin.debug:
    msg: >-
      {{ ['The upgrade of ' ~ inventory_hostname ~ ' would void the snapshot of ' ~ upgrade_snapshots | join(', ') ~ '.',
          'No guest has left that node. Roll each guest back with kc-rollback, or delete its snapshot.',
          'Then run this playbook again. To delete, type on ' ~ inventory_hostname ~ ':']
         + upgrade_snapshots | map('regex_replace', '^', '    kc-snapshot --delete ') | list }}
  failed_when: true
  when:
    - upgrade_snapshots | length > 0
    - upgrade_has_work | bool
