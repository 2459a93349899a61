---
# After the first start, kc-status lists problems until the nodes have exchanged heartbeats and run their checks.
- name: Wait for the peer's heartbeat
  ansible.builtin.shell: |
    until grep --quiet '"peer_alive": true' <<< "$(kc-status --json)"; do
      test $SECONDS -lt 90 || exit 1
      sleep 1
    done
  args:
    executable: /bin/bash
  register: kisscluster_heard
  changed_when: false
  failed_when: false
  when: kisscluster_absent | length == 0

- name: Run kc-notify, which checks the firewall
  ansible.builtin.systemd:
    name: kc-notify.service
    state: started
  changed_when: false
  failed_when: false

- name: Wait until kc-status lists no problem
  ansible.builtin.shell: |
    until kc-status --quiet || test $SECONDS -ge 30; do sleep 1; done
    kc-status
  args:
    executable: /bin/bash
  register: kisscluster_status
  changed_when: false
  failed_when: false

- name: Check that the peer's heartbeat arrives
  ansible.builtin.assert:
    that: kisscluster_heard.rc == 0
    fail_msg: >-
      {{ [inventory_hostname ~ ' receives no heartbeat from ' ~ kisscluster_peer ~ ', so no guest is protected. Does'
          ~ ' kc-heartbeat.service run on both nodes (journalctl -u kc-heartbeat), and does the firewall let UDP port '
          ~ kisscluster_port ~ ' through? Output of kc-status:']
         + kisscluster_status.stdout_lines + kisscluster_status.stderr_lines }}
    quiet: true
  when: kisscluster_absent | length == 0

- name: Show the problems that kc-status lists
  ansible.builtin.debug:
    msg: "{{ kisscluster_status.stdout_lines + kisscluster_status.stderr_lines }}"
  when: kisscluster_status.rc != 0 or 'accepted at the upgrade' in kisscluster_status.stdout

- name: Test the ping address
  ansible.builtin.import_tasks: ping.yml

- name: Warn of a node that cannot send alarms
  ansible.builtin.debug:
    msg:
      - "{{ inventory_hostname }} CANNOT SEND ALARMS. Give it a mail server or a hook: see /usr/share/doc/kisscluster/monitoring.md."
      - Then type kc-notify --test on each node, and check that its message arrives.
  when: kisscluster_status.stdout is search('(?m)^  notify ')
