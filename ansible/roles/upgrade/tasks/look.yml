---
- name: Update the package lists
  ansible.builtin.apt:
    update_cache: true
  changed_when: false
  when: not ansible_check_mode

- name: Simulate the upgrade
  ansible.builtin.command: apt-get --simulate dist-upgrade {{ upgrade_pinned }} # noqa: command-instead-of-module
  register: upgrade_simulated
  changed_when: false
  check_mode: false

- name: Copy the package kisscluster
  ansible.builtin.copy:
    src: "{{ upgrade_deb }}"
    dest: /var/cache/kisscluster.deb
    mode: "0644"
  when: upgrade_deb | length > 0
  register: upgrade_copied

- name: Compare the copied package with the version that apt leaves
  ansible.builtin.shell: >-
    dpkg --compare-versions "$(dpkg-deb --field /var/cache/kisscluster.deb Version)" gt {{ upgrade_version | quote }}
  register: upgrade_newer
  changed_when: false
  failed_when: upgrade_newer.rc > 1
  check_mode: false
  when:
    - upgrade_deb | length > 0
    - not (ansible_check_mode and upgrade_copied is changed)

- name: Find out whether a reboot is needed
  ansible.builtin.import_tasks: due.yml
