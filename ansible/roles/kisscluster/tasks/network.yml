---
- name: Check that no release is skipped
  ansible.builtin.include_tasks: check_version.yml
  when: kisscluster_version_checks is not defined

- name: Set up the networks
  when: kisscluster_network | lower != 'leave'
  block:
    - name: Check the networks
      ansible.builtin.include_tasks: check_network.yml
      when: kisscluster_network_plan is not defined

    - name: Install ifupdown
      ansible.builtin.apt:
        name: ifupdown
        install_recommends: false
        cache_valid_time: 3600
      when:
        - kisscluster_network | lower == 'ifupdown'
        - kisscluster_network_plan.lacks_ifupdown
        - not ansible_check_mode

    # The connection stalls meanwhile. It survives, because the node keeps its addresses.
    - name: Write the network files, add new bridges, and switch over if no guest uses the networks yet
      kisscluster.pair.network:
        request: "{{ kisscluster_network_request }}"
      register: kisscluster_files
