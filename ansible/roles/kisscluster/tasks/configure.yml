---
- name: Read the existing secret
  ansible.builtin.slurp:
    src: /etc/kisscluster/secret
  register: kisscluster_secret
  failed_when: false
  no_log: true

- name: Generate a secret if neither node has one
  ansible.builtin.command: kc-keygen
  args:
    creates: /etc/kisscluster/secret
  when:
    - inventory_hostname == kisscluster_first
    - kisscluster_installed | map('extract', hostvars, 'kisscluster_secret') | map(attribute='content', default='') | select | list | length == 0
  register: kisscluster_made
  notify: Restart the heartbeat

- name: Read the new secret
  ansible.builtin.slurp:
    src: /etc/kisscluster/secret
  register: kisscluster_new_secret
  when:
    - kisscluster_made is changed
    - not ansible_check_mode
  no_log: true

- name: Install the secret on both nodes
  ansible.builtin.copy:
    dest: /etc/kisscluster/secret
    content: "{{ kisscluster_secrets | first | b64decode }}"
    mode: "0600"
  when: kisscluster_secrets | length > 0
  vars:
    kisscluster_secrets: >-
      {{ (kisscluster_installed | map('extract', hostvars, 'kisscluster_secret') | list
          + kisscluster_installed | map('extract', hostvars, 'kisscluster_new_secret') | list)
         | map(attribute='content', default='') | select | list }}
  notify: Restart the heartbeat
  no_log: true

- name: Read the node's current settings
  kisscluster.pair.settings:
    path: /etc/kisscluster/kisscluster.conf
  register: kisscluster_read

# A new node has no settings, and a line may have been added on one node only. If the files differ, the newer one wins.
- name: Merge the settings of both nodes
  ansible.builtin.set_fact:
    kisscluster_current: "{{ kisscluster_confs | map(attribute='settings') | list | combine }}"
    kisscluster_current_fences: "{{ kisscluster_confs | map(attribute='fences') | list | combine }}"
    kisscluster_current_power_ons: "{{ kisscluster_confs | map(attribute='power_ons') | list | combine }}"
  vars:
    kisscluster_confs: "{{ kisscluster_installed | map('extract', hostvars, 'kisscluster_read') | sort(attribute='modified') }}"

- name: Write the passwords
  ansible.builtin.import_tasks: passwords.yml

- name: Prepare the backups
  ansible.builtin.import_tasks: backup.yml

- name: Write kisscluster.conf
  ansible.builtin.template:
    src: kisscluster.conf.j2
    dest: /etc/kisscluster/kisscluster.conf
    mode: "0644"
    # Exit status 78 is an invalid configuration; other problems do not matter here. KC_STATE_DIR hides the last good
    # configuration, which kc-status would otherwise fall back to.
    validate: sh -c 'KC_STATE_DIR=/nonexistent kc-status --config "$0" > /dev/null; test $? -ne 78' %s
  notify: Restart the heartbeat

- name: Apply the changed settings now
  ansible.builtin.meta: flush_handlers

- name: Enable and start kisscluster.target
  ansible.builtin.systemd:
    name: kisscluster.target
    enabled: true
    state: started
  when: kisscluster_manage_start
  register: kisscluster_started
  failed_when: kisscluster_started is failed and not ansible_check_mode
