---
# The playbook runs tasks/check.yml and tasks/network.yml first, each in its own play.
- name: Check that no release is skipped
  ansible.builtin.include_tasks: check_version.yml
  when: kisscluster_version_checks is not defined
- name: Check the words from fixed lists
  ansible.builtin.import_tasks: check_words.yml
- name: Set the host names
  ansible.builtin.import_tasks: names.yml
- name: Install the packages
  ansible.builtin.import_tasks: packages.yml
- name: Set up kernel modules, sysctl and the watchdog
  ansible.builtin.import_tasks: kernel.yml
- name: Set up the volume group
  ansible.builtin.import_tasks: lvm.yml
- name: Configure DRBD
  ansible.builtin.import_tasks: drbd.yml
- name: Set up time synchronisation
  ansible.builtin.import_tasks: time.yml
- name: Set up ssh between the nodes
  ansible.builtin.import_tasks: ssh.yml
- name: Write the secret and the configuration
  ansible.builtin.import_tasks: configure.yml
- name: Check the pair's status
  ansible.builtin.include_tasks: well.yml
  when:
    - kisscluster_manage_start
    - not ansible_check_mode
