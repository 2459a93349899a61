---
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

# Debian 12 does not have it. Without it, kc-status warns of each guest that needs it.
- name: Install Microsoft's Secure Boot keys of 2023 where Debian offers them
  ansible.builtin.apt:
    name: python3-virt-firmware
    install_recommends: false
  failed_when: false
  when: kisscluster_apt.stat.exists or not ansible_check_mode

- name: Copy the package kisscluster
  ansible.builtin.copy:
    src: "{{ kisscluster_deb }}"
    dest: /var/cache/kisscluster.deb
    mode: "0644"
  when: kisscluster_deb | length > 0
  register: kisscluster_copied

# One node at a time, because the package restarts kc-heartbeat. No guest is stopped.
- name: Install the package kisscluster
  ansible.builtin.apt:
    name: "{{ omit if kisscluster_deb | length > 0 else 'kisscluster' }}"
    deb: "{{ '/var/cache/kisscluster.deb' if kisscluster_deb | length > 0 else omit }}"
    install_recommends: false
  throttle: 1
  when: not (ansible_check_mode and (kisscluster_copied is changed or not kisscluster_apt.stat.exists))
