---
# These checks run before any guest moves or any package is upgraded.
# A message of several lines is printed by debug: assert and fail would join it into one line with the task's data.

- name: Check that no release is skipped
  ansible.builtin.import_tasks: ../../kisscluster/tasks/check_version.yml
  vars:
    kisscluster_upgrades_stopped: false  # this role needs a running pair

- name: Check that the inventory has two nodes
  ansible.builtin.assert:
    that: upgrade_nodes | length == 2
    fail_msg: "The group kisscluster must have exactly two hosts; it has {{ upgrade_nodes | join(', ') }}."
    quiet: true

- name: Check that no node is missing
  ansible.builtin.assert:
    that: upgrade_nodes | map('extract', hostvars) | map(attribute='kisscluster_missing', default=false) | map('bool') | select | list | length == 0
    fail_msg: >-
      A node has kisscluster_missing, so the guests have nowhere to go. Upgrade with apt, and reboot when they may stop.
    quiet: true

- name: Check the words from fixed lists
  ansible.builtin.import_tasks: ../../kisscluster/tasks/check_words.yml
  vars:
    kisscluster_words:
      upgrade_reboot: [always, needed]
      kisscluster_resync_checksums: [auto, always, never]

- name: Read the node's boot ID
  ansible.builtin.command: cat /proc/sys/kernel/random/boot_id
  register: upgrade_boot
  changed_when: false
  check_mode: false

- name: Check that Ansible runs on another machine
  ansible.builtin.assert:
    that: upgrade_boot.stdout != lookup('ansible.builtin.pipe', 'cat /proc/sys/kernel/random/boot_id 2> /dev/null || true')
    fail_msg: >-
      Ansible runs on {{ inventory_hostname }} itself, and the reboot would kill it. Upgrade the other node from here,
      with --limit {{ upgrade_peer }}, and this node from there; or upgrade both from a third machine.
    quiet: true

- name: Run kc-status on both nodes
  ansible.builtin.shell: kc-status; kc-status --json 2> /dev/null
  delegate_to: "{{ item }}"
  loop: "{{ upgrade_nodes }}"
  register: upgrade_status
  changed_when: false
  failed_when: false
  check_mode: false

# Even a remark can stop the upgrade, such as an accepted lack of memory that keeps a guest from moving
- name: Refuse if kc-status lists a problem
  ansible.builtin.debug:
    msg: >-
      {{ ['kc-status lists problems on ' ~ item.item ~ '. Each begins with !, and a command that fixes it may follow.',
          'A standby may be left over from an interrupted upgrade. If there is no other problem, run'
          ~ ' kc-standby off on that node, and run this playbook again.']
         + (upgrade_report | reject('match', '[{]') | list + item.stderr_lines | default([]))
           | default([item.msg | default('')], true) }}
  failed_when: true
  when: item.rc not in [0, 1] or upgrade_obstacles | length > 0
  vars:
    upgrade_report: "{{ item.stdout_lines | default([]) }}"
  loop: "{{ upgrade_status.results }}"
  loop_control:
    label: "{{ item.item }}"

- name: Choose the version of the package kisscluster
  ansible.builtin.include_tasks: version.yml
  when: upgrade_choice is not defined

- name: Check that no snapshot is lost
  ansible.builtin.import_tasks: snapshots.yml

- name: Get the DRBD version of the kernel that boots next
  ansible.builtin.shell: |
    set -o pipefail
    command -v modinfo > /dev/null || exit 0
    kernel=$(ls /boot | sed -n 's/^vmlinuz-//p' | sort -V | tail -n 1)
    test -n "$kernel" || exit 0
    echo "$kernel"
    modinfo -k "$kernel" drbd
    grep drbd "/lib/modules/$kernel/modules.dep" || true
  args:
    executable: /bin/bash
  register: upgrade_kernel
  changed_when: false
  check_mode: false

- name: Check that the next kernel has DRBD 8.4
  ansible.builtin.assert:
    that: not (upgrade_kernel.stdout and upgrade_kernel.stdout | kisscluster.pair.unfit_drbd)
    fail_msg: >-
      {{ inventory_hostname }} would boot the kernel {{ upgrade_kernel.stdout_lines[:1] | join }}, which has
      {{ upgrade_kernel.stdout | kisscluster.pair.unfit_drbd }}: guests need 8.4, and none would start. Run on that node:
      apt remove linux-image-{{ upgrade_kernel.stdout_lines[:1] | join }} && apt-mark hold linux-image-amd64
    quiet: true
