---
namespace: kisscluster
name: pair
version: 0.11.0
readme: README.md
authors:
  - KISScluster maintainers
description: Install and upgrade KISScluster on two Debian machines, and configure their highly available KVM guests
license:
  - GPL-2.0-or-later
tags:
  - linux
  - virtualization
  - cluster
  - drbd
  - kvm
dependencies: {}
# ansible-lint demands this key, but the project has no public address
repository: ""
build_ignore:
  - .ansible-lint
