---
# Ansible begins a task only when all nodes have ended the one before
- name: Take the steps of one round
  kisscluster.pair.guests:
    stage: take
    steps: "{{ vms_round }}"
    node: "{{ vms_look.facts.name }}"
    earlier: "{{ ansible_play_hosts | map('extract', hostvars, 'vms_taken') | list }}"
  register: vms_taken
