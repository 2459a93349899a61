---
# These tasks decide nothing. The planner and its steps are in the package: lib/kisscluster/configure.
- name: Read the definitions
  kisscluster.pair.guests:
    stage: read
    folder: "{{ vms_definitions }}"
    pool: "{{ vms_pool }}"
    first_port: "{{ vms_first_port }}"
    first_minor: "{{ vms_first_minor }}"
    only: "{{ vms_only }}"
  run_once: true
  register: vms_read

- name: Look at the node
  kisscluster.pair.guests:
    stage: look
    request: "{{ vms_read.request }}"
  register: vms_look

- name: Plan on the node with the older KISScluster
  kisscluster.pair.guests:
    stage: plan
    folder: "{{ vms_definitions }}"
    request: "{{ vms_read.request }}"
    looks: "{{ vms_looks }}"
  vars:
    vms_looks: "{{ ansible_play_hosts | map('extract', hostvars, 'vms_look') | list }}"
  delegate_to: "{{ (vms_looks | sort(attribute='version') | first).host }}"
  run_once: true
  register: vms_plan

- name: Forget the results of an earlier play
  ansible.builtin.set_fact:
    vms_taken: {}

- name: Take the steps, round by round
  ansible.builtin.include_tasks: round.yml
  loop: "{{ vms_plan.rounds }}"
  loop_control:
    loop_var: vms_round
    label: "{{ vms_round | map(attribute='guest') | unique | join(' ') }}"

- name: Report
  kisscluster.pair.guests:
    stage: report
    outcome: "{{ vms_plan.outcome }}"
    results: "{{ ansible_play_hosts | map('extract', hostvars, 'vms_taken') | list }}"
    file: "{{ vms_report }}"
  run_once: true
