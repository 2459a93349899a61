---
# A snapshot may have been taken during the download
- name: Check again that no snapshot is lost
  ansible.builtin.include_tasks: snapshots.yml

# kc-standby would restart a guest that it cannot migrate live, whereas kc-migrate leaves it running. So kc-migrate comes
# first, and kc-standby only keeps the node empty.
- name: Empty the node
  block:
    - name: Migrate the guests to the peer
      ansible.builtin.shell: |
        for vm in {{ upgrade_vms | join(' ') }}; do
          test ! -e "/run/kisscluster/local/running/$vm" || kc-migrate --timeout {{ upgrade_empty_seconds }} "$vm" || exit
        done
      register: upgrade_moved
      # 75: the guest is being migrated already, or another command is busy with it
      until: upgrade_moved.rc != 75
      retries: 12
      delay: "{{ upgrade_pause }}"
      changed_when: true
      when: upgrade_vms | length > 0

    - name: Put the node in standby
      ansible.builtin.command: kc-standby on --wait --timeout {{ upgrade_empty_seconds }}
      changed_when: true
  rescue:
    - name: Record the error
      ansible.builtin.set_fact:
        upgrade_why: "{{ ansible_failed_result.stderr_lines | default([ansible_failed_result.msg | default('')], true) }}"

    - name: End the standby
      ansible.builtin.command: kc-standby off
      changed_when: true

    - name: Migrate the guests back
      ansible.builtin.shell: |
        for vm in {{ upgrade_vms | join(' ') }}; do
          test ! -e "/run/kisscluster/local/running/$vm" || kc-migrate "$vm"
        done
      delegate_to: "{{ upgrade_peer }}"
      changed_when: true
      failed_when: false

    - name: Stop the upgrade
      ansible.builtin.debug:
        msg: >-
          {{ [inventory_hostname ~ ' cannot be emptied: nothing was upgraded, and it is not in standby. Check with kc-status'
              ~ ' that all guests are back.'] + upgrade_why }}
      failed_when: true

# kc-migrate has marked the guests as moved by the administrator, which would prevent their failback
- name: Allow the guests' failback
  ansible.builtin.file:
    path: /run/kisscluster/local/kept/{{ item }}
    state: absent
  loop: "{{ upgrade_vms }}"
