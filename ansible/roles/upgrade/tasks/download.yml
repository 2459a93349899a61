---
# Packages are downloaded before the node is emptied, so that no guest moves if a package source is unreachable.

- name: Report what a real run would do
  ansible.builtin.debug:
    msg:
      - "Would migrate the guests of {{ inventory_hostname }} to {{ upgrade_peer }}, and put the node in standby"
      - "Would upgrade: {{ upgrade_packages | join(' ') | default('nothing', true) }}"
      - "Would install {{ upgrade_deb if upgrade_has_deb | bool else 'no kisscluster package file' }}"
      - "Would add al-extents and max-buffers to /etc/drbd.d/global_common.conf, unless they are set"
      - "Would reboot{{ ', if the upgrade requires it' if upgrade_reboot | lower == 'needed' and upgrade_due.rc != 0 else '' }}"
      - "Would {{ 'reset the node in a drill instead, if that is possible' if upgrade_drills | bool else 'run no drill' }}"
      - "Would wait until kc-status lists no problem on either node"
  changed_when: true
  when:
    - ansible_check_mode
    - upgrade_has_work | bool

- name: Download the packages
  ansible.builtin.command: apt-get --download-only --yes dist-upgrade {{ upgrade_pinned }} # noqa: command-instead-of-module
  changed_when: true
  when:
    - upgrade_packages | length > 0
    - not ansible_check_mode

- name: Get the DRBD version of the downloaded kernel
  ansible.builtin.shell: |
    set -o pipefail
    folder=$(mktemp -d)
    trap 'rm -r "$folder"' EXIT
    for package in {{ upgrade_kernels | join(' ') }}; do
      file=$(ls -t "/var/cache/apt/archives/${package}_"*.deb | head -n 1) || exit 3
      dpkg-deb --fsys-tarfile "$file" | tar -x -C "$folder" --wildcards '*/drbd*.ko*' || true
    done
    find "$folder" -name 'drbd*.ko*' -exec modinfo {} +
  args:
    executable: /bin/bash
  register: upgrade_brought
  changed_when: false
  # 3: apt does not cache packages from a local folder. kc-status then reports the version after the upgrade, before the reboot.
  failed_when: upgrade_brought.rc not in [0, 3]
  when:
    - upgrade_kernels | length > 0
    - not ansible_check_mode

- name: Check that the new kernel has DRBD 8.4
  ansible.builtin.assert:
    that: not upgrade_brought.stdout | kisscluster.pair.unfit_drbd
    fail_msg: >-
      {{ upgrade_kernels | join(', ') }} has {{ upgrade_brought.stdout | kisscluster.pair.unfit_drbd }}:
      guests need 8.4, and none would start. Nothing was moved or upgraded. To upgrade everything except the kernel, run on both
      nodes: apt-mark hold linux-image-amd64
    quiet: true
  when:
    - upgrade_brought is not skipped
    - upgrade_brought.rc == 0
