---
- name: Upgrade the packages
  ansible.builtin.apt:
    upgrade: dist
  when: upgrade_packages | length > 0

- name: Install the package kisscluster
  ansible.builtin.apt:
    deb: /var/cache/kisscluster.deb
    install_recommends: false
  when: upgrade_has_deb | bool

# Debian 12 does not have it. Without it, kc-status warns of each guest that needs it.
- name: Install Microsoft's Secure Boot keys of 2023 where Debian offers them
  ansible.builtin.apt:
    name: python3-virt-firmware
    install_recommends: false
  failed_when: false
  when: upgrade_has_deb | bool
