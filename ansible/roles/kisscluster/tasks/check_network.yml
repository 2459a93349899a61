---
- name: Plan the networks
  kisscluster.pair.network:
    request: "{{ kisscluster_network_request }}"
  register: kisscluster_network_plan
  check_mode: true
  diff: false
  changed_when: false
  failed_when: kisscluster_network_plan.errors is not defined

# debug prints each reason on a line of its own
- name: Show what happens to the networks, or why nothing does
  ansible.builtin.debug:
    msg: "{{ kisscluster_network_plan.errors + kisscluster_network_plan.notices }}"
  failed_when: kisscluster_network_plan.errors | length > 0
  when: (kisscluster_network_plan.errors + kisscluster_network_plan.notices) | length > 0
