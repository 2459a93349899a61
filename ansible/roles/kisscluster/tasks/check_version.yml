---
# The role upgrade imports this file. Each host asks both nodes, so the peer also counts with --limit.
- name: Check the version of KISScluster on both nodes
  kisscluster.pair.check_version:
    node: "{{ item }}"
    peer: "{{ groups['kisscluster'] | difference([item]) | first | default('its peer') }}"
    upgrades_stopped: "{{ kisscluster_upgrades_stopped }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups['kisscluster'] }}"
  when: not hostvars[item].kisscluster_missing | default(false) | bool
  # The other node may have heard the version of an unreachable one. any_errors_fatal would end the play without the message.
  ignore_unreachable: true
  any_errors_fatal: false
  register: kisscluster_version_checks

- name: Refuse to skip a release
  ansible.builtin.debug:
    msg: "{{ kisscluster_refusals | first }}"
  failed_when: true
  when: kisscluster_refusals | length > 0
  vars:
    kisscluster_refusals: "{{ kisscluster_version_checks.results | map(attribute='refusal', default=[]) | select | list }}"
