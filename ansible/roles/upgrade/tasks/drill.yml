---
# The reset would cut this connection, so the peer reports the outcome.
- name: Begin the drill
  ansible.builtin.command: kc-drill --yes --no-wait --timeout {{ upgrade_boot_seconds }}
  register: upgrade_drill_begun
  changed_when: upgrade_drill_begun.rc == 0
  failed_when: false

- name: Wait until the peer has brought the drill's guest back, and the node has booted
  ansible.builtin.command: kc-drill --wait
  delegate_to: "{{ upgrade_peer }}"
  register: upgrade_drill_ended
  changed_when: false
  failed_when: false
  when: upgrade_drill_begun.rc == 0

- name: Check that the drill has not failed
  ansible.builtin.assert:
    that: upgrade_drilled.rc != 1
    fail_msg: "{{ upgrade_drill_text }}"
    quiet: true

- name: Report the outcome of the drill
  ansible.builtin.debug:
    msg: "{{ upgrade_drill_text }}"

- name: Connect to the node again
  ansible.builtin.wait_for_connection:
    timeout: "{{ upgrade_boot_seconds }}"
  when: upgrade_drill_begun.rc == 0

- name: Find out whether the drill has reset the node
  ansible.builtin.command: cat /proc/sys/kernel/random/boot_id
  register: upgrade_boot_now
  changed_when: false

# A drill that was called off may have disconnected the disks, or may have found that the pair is no longer healthy
- name: Check again that the node is empty and the pair is healthy
  ansible.builtin.include_tasks: whole.yml
  when: upgrade_boot_now.stdout == upgrade_boot.stdout
