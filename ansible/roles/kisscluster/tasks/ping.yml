---
# One node at a time: a device may have one limit for all senders
- name: Ping as fast as a failover does
  ansible.builtin.command: kc-doctor --json
  register: kisscluster_doctor
  throttle: 1
  changed_when: false
  failed_when: false

- name: Warn of a ping address that could cancel a failover
  vars:
    kisscluster_report: "{{ kisscluster_doctor.stdout | default('{}', true) | from_json }}"
    kisscluster_lost: "{{ kisscluster_report.findings | default([]) | selectattr('topic', 'eq', 'ping') | list }}"
  ansible.builtin.debug:
    msg: "{{ kisscluster_lost | map(attribute='text') | list or 'The ping address was not tested: see kc-doctor.' }}"
  when: kisscluster_lost | length > 0 or 'ping' in kisscluster_report.unknown | default(['ping'])
