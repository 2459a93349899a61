---
# This comes first, because an outdated address or key would fail the update of the package lists
- name: Add the repository
  kisscluster.pair.package_source:
    url: "{{ kisscluster_repository }}"
    key: "{{ lookup('ansible.builtin.file', kisscluster_repository_key) if kisscluster_repository_key else '' }}"
  register: kisscluster_source
  when: kisscluster_repository | length > 0

# The apt module needs python3-apt. It installs that package by itself, but not in a dry run.
- name: Look for python3-apt
  ansible.builtin.stat:
    path: /usr/lib/python3/dist-packages/apt_pkg.cpython-3{{ ansible_facts['python']['version']['minor'] }}-x86_64-linux-gnu.so
  register: kisscluster_apt

- name: Report what a real run would install
  ansible.builtin.debug:
    msg: "Would install, if missing: {{ kisscluster_packages | join(' ') }} kisscluster"
  changed_when: true
  when:
    - ansible_check_mode
    - not kisscluster_apt.stat.exists

- name: Install packages
  ansible.builtin.apt:
    name: "{{ kisscluster_packages }}"
    install_recommends: false
    update_cache: true
    cache_valid_time: 86400
  environment:
    DEBIAN_FRONTEND: noninteractive
  when: kisscluster_apt.stat.exists or not ansible_check_mode

# A pair runs without it, and kc-configure names it if a new guest needs it.
- name: Install the tool that builds disks for cloud-init
  ansible.builtin.apt:
    name: cloud-image-utils
    install_recommends: false
  failed_when: false
  when: kisscluster_apt.stat.exists or not ansible_check_mode

# Debian 12 does not have it. Without it, kc-status warns of each guest that needs it.
- name: Install Microsoft's Secure Boot keys of 2023 where Debian offers them
  ansible.builtin.apt:
    name: python3-virt-firmware
    install_recommends: false
  failed_when: false
  when: kisscluster_apt.stat.exists or not ansible_check_mode

- name: Install the package kisscluster from the package sources
  when: kisscluster_deb | length == 0
  block:
    - name: List the versions of the package kisscluster
      kisscluster.pair.package_source:
        update: false
      register: kisscluster_listed

    # In a dry run, only the task that has tried the repository knows its versions
    - name: Record the versions
      ansible.builtin.set_fact:
        kisscluster_versions: "{{ kisscluster_listed if kisscluster_source is skipped else kisscluster_source }}"

    - name: Check that both nodes get the same version
      ansible.builtin.assert:
        that: kisscluster_choice.refusal | length == 0
        fail_msg: "{{ kisscluster_choice.refusal }}"
        quiet: true

    - name: Report the version
      ansible.builtin.debug:
        msg: "{{ kisscluster_choice.note }}"
      when: kisscluster_versions.installed | length == 0

    - name: Install that version
      ansible.builtin.apt:
        name: kisscluster={{ kisscluster_choice.version }}
        install_recommends: false
      when:
        - kisscluster_versions.installed | length == 0
        - not ansible_check_mode

- name: Install the package kisscluster from its file
  when: kisscluster_deb | length > 0
  block:
    - name: Copy the package kisscluster
      ansible.builtin.copy:
        src: "{{ kisscluster_deb }}"
        dest: /var/cache/kisscluster.deb
        mode: "0644"
      register: kisscluster_copied

    # One node at a time, because the package restarts kc-heartbeat. No guest is stopped.
    - name: Install the package kisscluster
      ansible.builtin.apt:
        deb: /var/cache/kisscluster.deb
        install_recommends: false
      throttle: 1
      when: not (ansible_check_mode and (kisscluster_copied is changed or not kisscluster_apt.stat.exists))
