---
- name: Create the folder for passwords
  ansible.builtin.file:
    path: /etc/kisscluster/passwords
    state: directory
    mode: "0700"
  when: kisscluster_passwords | length > 0

- name: Install the passwords
  ansible.builtin.copy:
    dest: /etc/kisscluster/passwords/{{ item }}
    content: "{{ kisscluster_passwords[item] }}\n"
    mode: "0600"
  loop: "{{ kisscluster_passwords | list }}"
  no_log: true

- name: Install restic's environment
  ansible.builtin.copy:
    dest: /etc/kisscluster/restic.env
    content: "{{ kisscluster_restic_env }}\n"
    mode: "0600"
  when: kisscluster_restic_env is truthy
  no_log: true
