---
# These checks run before anything is changed. No task in this file changes a node.

- name: Check that no release is skipped
  ansible.builtin.import_tasks: check_version.yml

- name: Check the words from fixed lists
  ansible.builtin.import_tasks: check_words.yml

- name: Check that the run covers exactly two nodes
  ansible.builtin.assert:
    that:
      - kisscluster_nodes | length == 2
      - ansible_play_hosts_all | sort == kisscluster_installed | sort
    fail_msg: >-
      The group kisscluster must have exactly two hosts, both installed at once (no --limit);
      it has {{ kisscluster_nodes | join(', ') }}, and this run is for {{ ansible_play_hosts_all | join(', ') }}.
      To begin with one machine, list both nodes and set kisscluster_missing: true for the other.
    quiet: true

- name: Check that the missing node was never part of the pair
  when: kisscluster_absent | length > 0
  block:
    - name: Look for the record that the nodes have met
      ansible.builtin.stat:
        path: /var/lib/kisscluster/met
      register: kisscluster_met

    - name: Check that the nodes have not met
      ansible.builtin.assert:
        that: not kisscluster_met.stat.exists
        fail_msg: >-
          {{ kisscluster_peer }} has kisscluster_missing, but it is installed: {{ inventory_hostname }} has received its
          heartbeat. Remove kisscluster_missing from the inventory. If that machine is gone, see
          /usr/share/doc/kisscluster/replace.md.
        quiet: true

- name: Check the operating system
  ansible.builtin.assert:
    that:
      - ansible_facts['distribution'] == 'Debian'
      - ansible_facts['distribution_major_version'] in ['12', '13']
      - ansible_facts['architecture'] == 'x86_64'
    fail_msg: >-
      Debian 12 or 13 on x86_64 is needed; this is {{ ansible_facts['distribution'] }}
      {{ ansible_facts['distribution_version'] }} on {{ ansible_facts['architecture'] }}.
    quiet: true

- name: Check the host name
  ansible.builtin.assert:
    that: inventory_hostname is match('[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$')
    fail_msg: "{{ inventory_hostname }} is not a valid node name: use the host name without its domain in the inventory."
    quiet: true

- name: Check that all five addresses differ
  ansible.builtin.assert:
    that:
      - kisscluster_all_addresses | select('match', '[0-9]+([.][0-9]+){3}$') | list | length == 5
      - kisscluster_all_addresses | unique | length == 5
    fail_msg: >-
      kisscluster_ping and both nodes' kisscluster_production and kisscluster_storage must be five different IPv4
      addresses; they are {{ kisscluster_all_addresses | join(', ') }}.
    quiet: true

- name: Check that both nodes have a fence command, or neither
  ansible.builtin.assert:
    that: (kisscluster_fence | length > 0) == (hostvars[kisscluster_peer]['kisscluster_fence'] | default('') | length > 0)
    fail_msg: Set kisscluster_fence for both nodes, or for neither.
    quiet: true

- name: Check that the first fence commands come with a timeout
  ansible.builtin.import_tasks: check_fencing.yml

- name: Check that the package has one source
  ansible.builtin.assert:
    that: kisscluster_deb | length == 0 or kisscluster_repository | length == 0
    fail_msg: Both kisscluster_repository and kisscluster_deb are set. Remove one of them.
    quiet: true

- name: List the addresses
  ansible.builtin.command: ip -json -details address
  register: kisscluster_ip
  changed_when: false
  check_mode: false

- name: Check that the machine has this node's addresses
  ansible.builtin.assert:
    that:
      - kisscluster_production in kisscluster_local
      - kisscluster_network | lower != 'leave' or kisscluster_storage in kisscluster_local
      - kisscluster_local | intersect(kisscluster_all_addresses | difference(kisscluster_own_addresses)) | length == 0
    fail_msg: >-
      This machine has {{ kisscluster_local | join(', ') }}. It must have the production address
      {{ kisscluster_production }}{{ ' and the storage address ' ~ kisscluster_storage if kisscluster_network | lower == 'leave' }},
      and neither an address of its peer nor kisscluster_ping. Is {{ inventory_hostname }} the machine you mean?
    quiet: true
  vars:
    kisscluster_local: >-
      {{ kisscluster_ip.stdout | from_json | map(attribute='addr_info') | flatten
         | selectattr('family', 'equalto', 'inet') | map(attribute='local')
         | reject('equalto', '127.0.0.1') | list }}

- name: Check the networks
  ansible.builtin.include_tasks: check_network.yml
  when: kisscluster_network | lower != 'leave'

- name: Ping the ping address
  ansible.builtin.command: ping -q -c 3 -i 0.3 -W 2 {{ kisscluster_ping }}
  register: kisscluster_pinged
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that the ping address answers
  ansible.builtin.assert:
    that: kisscluster_pinged.rc == 0
    fail_msg: >-
      {{ kisscluster_ping }} (kisscluster_ping) does not answer a ping from this node. It must always answer, because it
      is the third voter.{{ ' Install iputils-ping first.' if 'No such file' in kisscluster_pinged.msg | default('') }}
    quiet: true

- name: Read the clock
  ansible.builtin.command: date +%s
  register: kisscluster_clock
  changed_when: false
  check_mode: false

- name: Check that the clocks agree
  ansible.builtin.assert:
    that: kisscluster_apart | int <= kisscluster_clock_tolerance | float
    fail_msg: >-
      The clocks of the two nodes are {{ kisscluster_apart }} seconds apart. Set them with date -s or
      timedatectl set-time, then try again.
    quiet: true
  when: kisscluster_absent | length == 0
  vars:
    kisscluster_apart: >-
      {{ (kisscluster_clock.stdout | int - hostvars[kisscluster_peer]['kisscluster_clock'].stdout | int) | abs }}

- name: Read the processor's flags
  ansible.builtin.command: grep --extended-regexp --word-regexp --only-matching --max-count=1 'vmx|svm' /proc/cpuinfo
  register: kisscluster_cpu
  changed_when: false
  failed_when: kisscluster_cpu.rc > 1
  check_mode: false

- name: Check for hardware virtualisation
  ansible.builtin.assert:
    that: kisscluster_accel | lower == 'tcg' or kisscluster_cpu.rc == 0
    fail_msg: >-
      This machine has no hardware virtualisation: enable VT-x or SVM in its firmware. For a test setup with
      very slow guests, set kisscluster_accel to tcg.
    quiet: true

- name: Check the kernel
  ansible.builtin.include_tasks: check_kernel.yml
  when: kisscluster_manage_kernel

- name: Check the volume group
  ansible.builtin.include_tasks: check_lvm.yml
  when: kisscluster_manage_lvm

- name: Get the checksum of the secret
  ansible.builtin.stat:
    path: /etc/kisscluster/secret
  register: kisscluster_secret_file
  no_log: true

- name: Check that both nodes have the same secret
  ansible.builtin.assert:
    that: kisscluster_secrets | unique | length < 2
    fail_msg: >-
      The two nodes have different secrets. Remove /etc/kisscluster/secret on the node that is not part of the running
      pair, then try again.
    quiet: true
  vars:
    kisscluster_secrets: >-
      {{ kisscluster_installed | map('extract', hostvars, 'kisscluster_secret_file') | map(attribute='stat.checksum', default='')
         | select | list }}
