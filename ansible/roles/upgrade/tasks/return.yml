---
- name: Wait until the pair is healthy again
  ansible.builtin.include_tasks: whole.yml
  vars:
    upgrade_tries: "{{ upgrade_returning }}"

# Now the disks are in sync, and no guest fails back yet
- name: Adapt the resyncs to the hardware, once both nodes are upgraded
  ansible.builtin.import_tasks: ../../kisscluster/tasks/resyncs.yml

- name: End the standby
  ansible.builtin.command: kc-standby off
  changed_when: true

- name: Wait until neither node has a problem and the LAN has settled
  ansible.builtin.shell: grep --quiet steady=yes /run/kisscluster/links || exit 2; kc-status; kc-status --json 2> /dev/null
  delegate_to: "{{ item }}"
  loop: "{{ upgrade_nodes }}"
  register: upgrade_well
  until: upgrade_is_well | bool
  retries: "{{ upgrade_returning }}"
  delay: "{{ upgrade_pause }}"
  changed_when: false
  failed_when: not upgrade_is_well | bool
  vars:
    upgrade_report: "{{ upgrade_well.stdout_lines }}"

- name: Show the warnings that remain
  ansible.builtin.debug:
    msg: "{{ upgrade_well.results[0].stdout_lines | reject('match', '[{]') | list }}"
  when: upgrade_well.results[0].stdout is search('(?m)^!')
