---
kisscluster_missing: false
kisscluster_fence: ""
kisscluster_power_on: ""
kisscluster_disks: []
kisscluster_deb: ""
kisscluster_repository: ""
kisscluster_repository_key: ""

# A setting that is not in the inventory keeps its value from the pair's kisscluster.conf (tasks/configure.yml)
kisscluster_port: "{{ kisscluster_current.port | default(5324) }}"
kisscluster_interval: "{{ kisscluster_current.interval | default(0.5) }}"
kisscluster_deadtime: "{{ kisscluster_current.deadtime | default(3.0) }}"
kisscluster_settle: "{{ kisscluster_current.settle | default(30) }}"
kisscluster_failback: "{{ kisscluster_current.failback | default('migrate') }}"
kisscluster_failback_after: "{{ kisscluster_current.failback_after | default(600) }}"
kisscluster_reserve: "{{ kisscluster_current.reserve | default(256) }}"
kisscluster_accept_overcommit: "{{ kisscluster_current.accept_overcommit | default('no') }}"
kisscluster_pause: "{{ kisscluster_current.pause | default(0) }}"
kisscluster_fence_timeout: ""
kisscluster_hang_timeout: "{{ kisscluster_current.hang_timeout | default(120) }}"
kisscluster_battery_delay: "{{ kisscluster_current.battery_delay | default(120) }}"
kisscluster_hardware: ""
kisscluster_backup: "{{ kisscluster_current.backup | default('') }}"
kisscluster_backup_password: ""
kisscluster_restic_env: ""
kisscluster_passwords: {}
kisscluster_backup_at: "{{ kisscluster_current.backup_at | default(['02:00']) }}"
kisscluster_backups: "{{ kisscluster_current.backups | default(14) }}"
kisscluster_prove_every: "{{ kisscluster_current.prove_every | default(7) }}"
kisscluster_backup_keep: "{{ kisscluster_current.backup_keep | default([]) }}"

kisscluster_network: leave
# With these defaults, the cards, prefixes, VLANs, gateway and name servers are read from the machine
kisscluster_production_interface: ""
kisscluster_storage_interface: ""
kisscluster_bridge: br0
kisscluster_production_prefix: 0
kisscluster_production_vlan: -1
kisscluster_storage_prefix: 0
kisscluster_storage_vlan: -1
kisscluster_storage_mtu: 0
kisscluster_gateway: ""
kisscluster_dns: []
kisscluster_bridges: []

kisscluster_volume_group: vg0
kisscluster_resync_checksums: auto
kisscluster_accel: kvm
kisscluster_watchdog: 30
kisscluster_panic: 10
kisscluster_clock_tolerance: 30

kisscluster_manage_kernel: true
kisscluster_manage_lvm: true
kisscluster_manage_time: true
kisscluster_manage_start: true
