---
namespace: kisscluster
name: pair
version: 0.4.0
readme: README.md
authors:
  - KISScluster maintainers
description: Install and upgrade a KISScluster pair of two Debian machines, and configure its guests to a pair that runs each other's virtual machines
license:
  - GPL-2.0-or-later
tags:
  - linux
  - virtualization
  - cluster
  - drbd
dependencies: {}
repository: https://kisscluster.example
build_ignore:
  - .ansible-lint
