---
- name: Find out whether the upgrade needs a reboot
  ansible.builtin.import_tasks: due.yml

# The peer may have died meanwhile, and its guests may have failed over to this node
- name: Check that the node is empty and the pair is healthy
  ansible.builtin.include_tasks: whole.yml

- name: Reset the node in a drill
  ansible.builtin.include_tasks: drill.yml
  when:
    - upgrade_reboots | bool
    - upgrade_drills | bool

- name: Report why there is no drill
  ansible.builtin.debug:
    msg: No drill has passed on this pair yet, so the node is rebooted. To test the failover, see kc-drill(8).
  when:
    - upgrade_reboots | bool
    - upgrade_drill is none
    - not upgrade_drills | bool

- name: Reboot the node
  ansible.builtin.reboot:
    msg: Reboot by kisscluster.pair.upgrade
    reboot_timeout: "{{ upgrade_boot_seconds }}"
  when:
    - upgrade_reboots | bool
    - upgrade_boot_now.stdout | default(upgrade_boot.stdout) == upgrade_boot.stdout
