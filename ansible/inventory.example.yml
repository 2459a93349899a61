---
# Every variable of a pair; docs/install.md has a short inventory.
# Copy this file, enter your own names and addresses, and check it without changing anything:
#
#   ansible-playbook -i pair.yml kisscluster.pair.install --check --diff
#
# Then run the command without --check. Lines that are commented out show the defaults.

kisscluster:
  hosts:
    # Exactly two host names, without domain. The role sets them. The second node checks again before it fences.
    node1:
      # How Ansible reaches the machine, as root. On the node itself: ansible_connection: local
      ansible_host: 192.0.2.11
      ansible_user: root
      # ansible_port: 22    # the port of its sshd; the peer uses it, too

      # The node's address on the LAN. The machine must already have it, on any interface.
      kisscluster_production: 192.0.2.11
      # The node's address on the storage link, the direct cable between the two machines
      kisscluster_storage: 10.0.0.1
      # The two network cards, as ip(8) names them. For your own bond or bridge set kisscluster_network: leave
      # kisscluster_production_interface: eno1  # default: the card with the production address, and its VLAN
      # kisscluster_storage_interface: enp3s0   # default: the card with the storage address, or the only unused one
      # The empty disks or partitions that become the volume group. Use names that never change.
      kisscluster_disks:
        - /dev/disk/by-id/nvme-EXAMPLE_1
      # The fence command, which the peer runs to switch this node off (exit 0: it is off). Set it for both nodes or neither.
      # Every user can read it, so put its password into kisscluster_passwords. Also set kisscluster_fence_timeout.
      # kisscluster_fence: ""
      # The command that the peer runs to switch this node on, for example after a power cut
      # kisscluster_power_on: ""

    node2:
      # true while this machine is not installed yet: node1 then runs all guests, and nothing is mirrored
      # kisscluster_missing: false
      ansible_host: 192.0.2.12
      ansible_user: root
      kisscluster_production: 192.0.2.12
      kisscluster_storage: 10.0.0.2
      kisscluster_disks:
        - /dev/disk/by-id/nvme-EXAMPLE_2

  vars:
    # Debian's own Python; without this line Ansible searches for one and prints a warning
    ansible_python_interpreter: /usr/bin/python3
    # The name of the pair: letters, digits, - and _
    kisscluster_cluster: demo
    # The ping address: one on the LAN that always answers, normally the switch; never a node or a guest
    kisscluster_ping: 192.0.2.1
    # The package file, here next to the inventory. If empty, the nodes' package sources are used.
    kisscluster_deb: "{{ inventory_dir }}/kisscluster.deb"
    # Instead of that file: an apt repository and its public key. See docs/install-by-hand.md.
    # kisscluster_repository: http://apt.example.org/kisscluster
    # kisscluster_repository_key: "{{ inventory_dir }}/kisscluster.asc"

    # More settings of kisscluster.conf(5). The defaults apply to a new pair; an existing pair keeps what is not set here.
    # kisscluster_port: 5324              # UDP port of the heartbeat
    # kisscluster_interval: 0.5           # seconds between heartbeats and between pings
    # kisscluster_deadtime: 3.0           # seconds of silence after which a link is down
    # kisscluster_settle: 30              # seconds a node's LAN must have been up before guests move to that node
    # kisscluster_failback: migrate       # migrate, restart or manual
    # kisscluster_failback_after: 600     # seconds a node must have been back before its guests return to it
    # kisscluster_reserve: 256            # MiB of memory reserved for the node itself
    # kisscluster_accept_overcommit: false  # true: no warning if one node could not hold all guests
    # kisscluster_pause: 0                # seconds between the starts of guests with different values of order
    # kisscluster_hardware: 11            # virtual hardware version of guests that set none
    # kisscluster_hang_timeout: 120       # seconds until a node whose disk hangs resets itself; 0: never
    # kisscluster_battery_delay: 120      # seconds on a UPS's battery before guests migrate
    # kisscluster_fence_timeout: ""       # seconds for which a failing fence command is retried; 0: for ever.
    #                                     # The first fence commands need it. 30 risks a split brain, and 0 an outage:
    #                                     # see docs/fencing.md
    # kisscluster_backup: /srv/backup     # store for nightly backups: see docs/backup.md; default: none
    # kisscluster_backup_password: "..."  # for a restic repository; keep a copy outside the nodes
    # kisscluster_restic_env: ""          # lines NAME=VALUE with the login of restic's server
    # kisscluster_backup_at: ["02:00"]    # times of the backups, in quotes
    # kisscluster_backups: 14             # how many backups of each guest are kept
    # kisscluster_backup_keep: [8 weeks, 12 months]  # also the last one of each
    # kisscluster_prove_every: 7          # days between two boot tests, which read a whole backup

    # Files in /etc/kisscluster/passwords, for fence commands and hooks. See docs/passwords.md.
    # kisscluster_passwords: {}           # such as {board: "..."}

    # What configures the networks: networkd, ifupdown, or leave if you have set up the bridge and the addresses yourself
    kisscluster_network: ifupdown
    # kisscluster_bridge: br0             # the guests' bridge, which gets the production interface and address
    # kisscluster_production_prefix: 24   # length of the LAN's prefix; default: as the machine has it
    # kisscluster_production_vlan: 0      # VLAN tag; 0: untagged; default: as the machine has it
    # kisscluster_storage_prefix: 24
    # kisscluster_storage_vlan: 0
    # kisscluster_storage_mtu: 0          # 0: unchanged; 9000 is faster if both cards support it
    # kisscluster_gateway: 192.0.2.1      # default: as the machine has it
    # kisscluster_dns: [192.0.2.1]        # default: as the machine has them
    # kisscluster_bridges: []             # more bridges for guests, without an address, each on a VLAN of the
    #                                     # production interface: [{name: br20, vlan: 20}]

    # kisscluster_volume_group: vg0       # for the guests' disks
    # kisscluster_resync_checksums: auto  # always, never: a resync sends only blocks that differ; auto turns that
    #                                     # on for SSDs behind a slow storage link
    # kisscluster_accel: kvm              # tcg: no hardware virtualisation is needed, but guests are very slow;
    #                                     # each guest's definition also needs `accel: tcg`
    # kisscluster_watchdog: 30            # seconds that systemd may hang before a hardware watchdog resets the
    #                                     # node; 0: no watchdog
    # kisscluster_panic: 10               # seconds from a kernel panic to the reset
    # kisscluster_clock_tolerance: 30     # seconds the two clocks may be apart at installation

    # Set these to false for parts that you manage in another way
    # kisscluster_manage_kernel: true     # the modules drbd and kvm, sysctl
    # kisscluster_manage_lvm: true        # the volume group
    # kisscluster_manage_time: true       # time synchronisation
    # kisscluster_manage_start: true      # enabling and starting kisscluster.target

    # For the playbook kisscluster.pair.vms
    # vms_definitions: /etc/kisscluster/definitions   # where Ansible runs: vm/NAME.yml for each guest, defaults.yml
    # vms_pool: vg0                       # volume group for a guest's disks, unless its definition names one
    # vms_first_port: 7790                # the lowest TCP port for the guests' DRBD resources
    # vms_first_minor: 10                 # the lowest minor number for their DRBD devices
    # vms_report: ""                      # a file, where Ansible runs, for a JSON report of what was not done
    # vms_only: []                        # limits the run to these guests; empty: all

    # For the playbook kisscluster.pair.upgrade
    # upgrade_deb: "{{ kisscluster_deb }}"  # the package file; empty: the nodes' package sources are used
    # upgrade_reboot: always              # needed: reboot only for a new kernel or /run/reboot-required, and skip a node
    #                                     # that has nothing to upgrade
    # upgrade_drill: null                 # true: reset each node in a drill; false: reboot it; null: drill only a pair
    #                                     # on which a drill has passed before
    # upgrade_empty_seconds: 3600         # allowed for the live migration of one guest
    # upgrade_boot_seconds: 900           # allowed for a node to shut down and boot
    # upgrade_return_seconds: 3600        # allowed for the resync, and again for all problems in kc-status to clear
