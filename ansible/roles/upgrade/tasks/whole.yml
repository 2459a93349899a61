---
- name: Wait until all links are up, all disks are in sync, and no guest runs on the node
  ansible.builtin.command: kc-status --json
  delegate_to: "{{ item }}"
  loop: "{{ upgrade_nodes }}"
  register: upgrade_seen
  until: upgrade_whole | bool
  retries: "{{ upgrade_tries | default(12) }}"
  delay: "{{ upgrade_pause }}"
  changed_when: false
  # Repeats `until`: with any other failed_when, ansible-core 2.19 continues after the last retry
  failed_when: not upgrade_whole | bool
