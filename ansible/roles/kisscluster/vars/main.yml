---
# These variables are derived from the inventory. Do not set them there.
kisscluster_nodes: "{{ groups['kisscluster'] }}"
kisscluster_absent: >-
  {{ kisscluster_nodes | zip(kisscluster_nodes | map('extract', hostvars)
                             | map(attribute='kisscluster_missing', default=false) | map('bool'))
     | selectattr('1') | map('first') | list }}
kisscluster_installed: "{{ kisscluster_nodes | reject('in', kisscluster_absent) | list }}"
kisscluster_first: "{{ kisscluster_installed | first }}"
kisscluster_peer: "{{ kisscluster_nodes | difference([inventory_hostname]) | first | default('') }}"
kisscluster_own_addresses: "{{ [kisscluster_production, kisscluster_storage] }}"
kisscluster_all_addresses: >-
  {{ [kisscluster_ping]
     + (kisscluster_nodes | map('extract', hostvars, 'kisscluster_production') | list)
     + (kisscluster_nodes | map('extract', hostvars, 'kisscluster_storage') | list) }}
kisscluster_peer_addresses:
  - "{{ hostvars[kisscluster_peer]['kisscluster_production'] }}"
  - "{{ hostvars[kisscluster_peer]['kisscluster_storage'] }}"
kisscluster_peer_keys: >-
  {{ [] if kisscluster_absent else
     hostvars[kisscluster_peer]['kisscluster_keys'].results | map(attribute='content') | select('defined') | list }}

# No value is a safe default, so only the administrator sets one (tasks/check_fencing.yml).
kisscluster_fence_seconds: >-
  {{ kisscluster_fence_timeout if kisscluster_fence_timeout | string | length
     else kisscluster_current.fence_timeout | default('') }}

# Existing guests keep their hardware, even if their configuration does not name it
kisscluster_machine: >-
  {{ kisscluster_hardware if kisscluster_hardware | string | length
     else kisscluster_current.hardware | default('' if 'cluster' in kisscluster_current else kisscluster_newest) }}
kisscluster_newest: "11"  # of the versions that every supported Debian runs

# The names are the same on Debian 12 and 13. kc-configure needs ansible-core and git on the nodes.
kisscluster_packages:
  - ansible-core
  - bash-completion
  - drbd-utils
  - git
  - iputils-ping
  - lvm2
  - openssh-client
  - openssh-server
  - procps
  - qemu-system-x86
  - qemu-utils
  - zstd

# Only a package file upgrades a node here
kisscluster_upgrades_stopped: "{{ kisscluster_deb | length > 0 }}"

# The version of the package kisscluster for a node that lacks it
kisscluster_choice: >-
  {{ dict(kisscluster_installed | zip(kisscluster_installed | map('extract', hostvars, 'kisscluster_versions')))
     | kisscluster.pair.version_to_install }}

# The storage link's speed in MiB/s. Both nodes use the first node's value. Less than 1 Gbit/s does not count:
# a bad cable or a peer that is off causes that, and the rates would outlast it.
kisscluster_cable: >-
  {{ [([hostvars[kisscluster_first]['kisscluster_speed'].stdout | default('') | int, 1000] | max) // 8, 4000] | min }}

# For the module kisscluster.pair.network, which reads empty values from the machine
kisscluster_network_request:
  manager: "{{ kisscluster_network | lower }}"
  ping: "{{ kisscluster_ping }}"
  bridge: "{{ kisscluster_bridge }}"
  bridges: "{{ kisscluster_bridges }}"
  gateway: "{{ kisscluster_gateway | default('', true) }}"
  dns: "{{ kisscluster_dns }}"
  production:
    address: "{{ kisscluster_production }}"
    interface: "{{ kisscluster_production_interface | default('', true) }}"
    prefix: "{{ kisscluster_production_prefix }}"
    vlan: "{{ kisscluster_production_vlan }}"
  storage:
    address: "{{ kisscluster_storage }}"
    interface: "{{ kisscluster_storage_interface | default('', true) }}"
    prefix: "{{ kisscluster_storage_prefix }}"
    vlan: "{{ kisscluster_storage_vlan }}"
    mtu: "{{ kisscluster_storage_mtu }}"

# The volume group's current physical volumes, and those that the inventory lists
kisscluster_pvs: >-
  {{ kisscluster_groups.stdout | default('')
     | regex_findall('^ *' ~ kisscluster_volume_group ~ ' +(.+?) *$', multiline=true) }}
kisscluster_wanted_pvs: "{{ kisscluster_real_disks.results | map(attribute='stdout') | list }}"

kisscluster_kvm: "{{ 'kvm_amd' if kisscluster_cpu.stdout == 'svm' else 'kvm_intel' }}"
kisscluster_modules: "{{ ['drbd'] + ([kisscluster_kvm] if kisscluster_accel | lower == 'kvm' else []) }}"

# For tasks/check_words.yml
kisscluster_words:
  kisscluster_failback: [migrate, restart, manual]
  kisscluster_network: [networkd, ifupdown, leave]
  kisscluster_resync_checksums: [auto, always, never]
  kisscluster_accel: [kvm, tcg]
