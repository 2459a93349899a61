---
- name: Resolve the disks' device names
  ansible.builtin.command: realpath --canonicalize-existing {{ item | quote }}
  loop: "{{ kisscluster_disks }}"
  register: kisscluster_real_disks
  changed_when: false
  check_mode: false

# A bare machine has no vgs command, and so no volume group
- name: List the volume groups
  ansible.builtin.command: vgs --noheadings --options vg_name,pv_name --separator " "
  register: kisscluster_groups
  changed_when: false
  failed_when: kisscluster_groups.rc | default(0) not in [0, 2]
  check_mode: false

# LVM names an encrypted disk by its link in /dev/mapper
- name: Resolve the volume group's device names
  ansible.builtin.command:
    argv: "{{ ['realpath', '--canonicalize-missing'] + kisscluster_pvs }}"
  register: kisscluster_real_pvs
  changed_when: false
  check_mode: false
  when: kisscluster_pvs | length > 0

- name: Check that the volume group is on the listed disks
  ansible.builtin.assert:
    that: kisscluster_wanted_pvs | difference(kisscluster_real_pvs.stdout_lines) | length == 0
    fail_msg: >-
      The volume group {{ kisscluster_volume_group }} is on {{ kisscluster_pvs | join(', ') }},
      not on {{ kisscluster_wanted_pvs | join(', ') }} (kisscluster_disks).
    quiet: true
  when: kisscluster_pvs | length > 0

- name: List the signatures on the disks
  ansible.builtin.command: wipefs --noheadings --output TYPE {{ item | quote }}
  loop: "{{ kisscluster_wanted_pvs }}"
  register: kisscluster_signatures
  changed_when: false
  check_mode: false
  when: kisscluster_pvs | length == 0

- name: Check that the disks are empty
  ansible.builtin.assert:
    that:
      - kisscluster_wanted_pvs | length > 0
      - kisscluster_signatures.results | map(attribute='stdout') | select | list | length == 0
    fail_msg: >-
      There is no volume group {{ kisscluster_volume_group }} yet, so kisscluster_disks must name at least one empty
      disk for it. {% for disk in kisscluster_signatures.results | selectattr('stdout') %}{{ disk.item }} has
      {{ disk.stdout_lines | map('trim') | join(', ') }}. {% endfor %}To erase a disk whose data you do not need: wipefs --all DISK
    quiet: true
  when: kisscluster_pvs | length == 0

- name: Check that the filters in /etc/lvm accept the disks
  ansible.builtin.command:
    argv: "{{ ['pvcreate', '--test'] + kisscluster_wanted_pvs }}"
  changed_when: false
  check_mode: false
  when:
    - kisscluster_pvs | length == 0
    - kisscluster_groups.rc | default(2) == 0

- name: Get the disks' sector sizes
  ansible.builtin.command:
    argv: "{{ ['lsblk', '--nodeps', '--noheadings', '--raw', '--output', 'LOG-SEC'] + (kisscluster_pvs or kisscluster_wanted_pvs) }}"
  register: kisscluster_sectors
  changed_when: false
  check_mode: false

- name: Check that both nodes' disks have the same sector size
  ansible.builtin.assert:
    that: kisscluster_sizes | flatten | unique | length < 2
    fail_msg: >-
      The disks for the guests have sectors of different sizes:
      {% for node in kisscluster_installed %}{{ kisscluster_sizes[loop.index0] | unique | join(' and ') }} bytes on {{ node }}{{
      ', ' if not loop.last else '.' }}{% endfor %} DRBD's copies could then differ unnoticed. Use disks with the same size, or
      reformat one: see "sectors" in kisscluster-trouble(7).
    quiet: true
  vars:
    kisscluster_sizes: >-
      {{ kisscluster_installed | map('extract', hostvars) | map(attribute='kisscluster_sectors.stdout_lines', default=[]) | list }}
