---
# The apt module cannot name a version in a dist-upgrade. These are its options.
# Unlike apt, apt-get removes old kernels only on request. It keeps the running one, whose DRBD is known to work.
- name: Upgrade the packages # noqa: command-instead-of-module
  ansible.builtin.command: >-
    apt-get --yes -o DPkg::Lock::Timeout=60 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold
    -o APT::Get::AutomaticRemove::Kernels=true dist-upgrade {{ upgrade_pinned }}
  environment:
    DEBIAN_FRONTEND: noninteractive
    DEBIAN_PRIORITY: critical
  changed_when: true
  when: upgrade_packages | length > 0

- name: Install the package kisscluster
  ansible.builtin.apt:
    deb: /var/cache/kisscluster.deb
    install_recommends: false
  when: upgrade_has_deb | bool

# A pair runs without it, and kc-configure names it if a new guest needs it.
- name: Install the tool that builds disks for cloud-init
  ansible.builtin.apt:
    name: cloud-image-utils
    install_recommends: false
  failed_when: false
  when: upgrade_has_deb | bool or 'kisscluster' in upgrade_packages

# Debian 12 does not have it. Without it, kc-status warns of each guest that needs it.
- name: Install Microsoft's Secure Boot keys of 2023 where Debian offers them
  ansible.builtin.apt:
    name: python3-virt-firmware
    install_recommends: false
  failed_when: false
  when: upgrade_has_deb | bool or 'kisscluster' in upgrade_packages
