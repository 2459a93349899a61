---
argument_specs:
  main:
    short_description: Make a Debian machine a node of a pair
    description:
      - Sets up packages, networks, disks, the kernel and the configuration. No guest is stopped or moved.
      - The defaults of the settings in kisscluster.conf apply to a new pair. An existing pair keeps its values unless you set them.
    options: &options
      kisscluster_cluster:
        type: str
        required: true
        description: The name of the pair; letters, digits, - and _.
      kisscluster_ping:
        type: str
        required: true
        description: An address on the LAN that always answers, normally the switch; never a node or a guest.
      kisscluster_production:
        type: str
        required: true
        description: The node's address on the LAN.
      kisscluster_storage:
        type: str
        required: true
        description: The node's address on the storage link.
      kisscluster_missing:
        type: bool
        default: false
        description: This node is not installed yet. Ansible does not connect to it, and the other node runs all guests.
      kisscluster_fence:
        type: str
        default: ""
        description: The fence command, which the peer runs to switch this node off. Exit status 0 means that it is off.
      kisscluster_power_on:
        type: str
        default: ""
        description: The command that the peer runs to switch this node on. It must be harmless while the node is on.
      kisscluster_deb:
        type: str
        default: ""
        description: The package file, on the machine where Ansible runs. If empty, the nodes' package sources are used.
      kisscluster_repository:
        type: str
        default: ""
        description: The URL of an apt repository that make repository has written. It is added to the nodes' package sources.
      kisscluster_repository_key:
        type: str
        default: ""
        description: That repository's public key, a file on the machine where Ansible runs.
      kisscluster_port:
        type: int
        default: 5324
        description: UDP port of the heartbeat.
      kisscluster_interval:
        type: float
        default: 0.5
        description: Seconds between heartbeats and between pings.
      kisscluster_deadtime:
        type: float
        default: 3.0
        description: Seconds of silence after which a link is down.
      kisscluster_settle:
        type: float
        default: 30
        description: Seconds a node's LAN must have been up before guests move to that node.
      kisscluster_failback:
        type: str
        default: migrate
        description: How guests return to their home node when it is back. One of migrate, restart and manual.
      kisscluster_failback_after:
        type: float
        default: 600
        description: Seconds a node must have been back before its guests return to it.
      kisscluster_reserve:
        type: int
        default: 256
        description: MiB of memory reserved for the node itself.
      kisscluster_accept_overcommit:
        type: bool
        default: false
        description: Send no warning if one node could not hold all guests. It starts no more guests than otherwise.
      kisscluster_pause:
        type: float
        default: 0
        description: Seconds between the starts of guests with different values of order.
      kisscluster_battery_delay:
        type: float
        default: 120
        description: Seconds for which a node runs on a UPS's battery before its guests migrate to the peer.
      kisscluster_hang_timeout:
        type: float
        default: 120
        description: Seconds after which a node whose disk hangs resets itself, so that the peer takes over; 0 for never.
      kisscluster_fence_timeout:
        type: str
        default: ""
        description: >-
          Seconds for which a failing fence command is retried before the votes alone decide; 0 retries for ever. Required with a
          pair's first fence commands; otherwise, if empty, a pair keeps what it has. With 0, a node that loses power with its
          management board stops all guests. With a value above 0, both nodes run all guests if they lose each other and both
          fence commands keep failing.
      kisscluster_hardware:
        type: str
        default: ""
        description: >-
          The virtual hardware version of guests that set none. If empty, an existing pair keeps its value and a new pair gets
          the newest.
      kisscluster_backup:
        type: str
        default: ""
        description: The store for nightly backups, a folder, USER@HOST:/FOLDER or restic:REPOSITORY. If empty, no backups are made.
      kisscluster_backup_password:
        type: str
        default: ""
        no_log: true
        description: The password of a restic repository. If empty, the nodes keep the one that they have.
      kisscluster_restic_env:
        type: str
        default: ""
        no_log: true
        description: The text of /etc/kisscluster/restic.env, with the login of restic's server. If empty, the nodes keep their file.
      kisscluster_passwords:
        type: dict
        default: {}
        no_log: true
        description: Passwords for fence commands and hooks, by name. Each becomes /etc/kisscluster/passwords/NAME, which only root can read.
      kisscluster_backup_at:
        type: list
        elements: str
        default: ["02:00"]
        description: The times of day at which backups are made.
      kisscluster_backups:
        type: int
        default: 14
        description: How many backups of each guest are kept.
      kisscluster_backup_keep:
        type: list
        elements: str
        default: []
        description: Periods whose last backups are kept as well, such as [8 weeks, 12 months].
      kisscluster_prove_every:
        type: int
        default: 7
        description: Days after which each guest's newest backup is read back and booted; 0 for never.
      kisscluster_network:
        type: str
        default: leave
        description: What configures the networks, networkd or ifupdown. Choose leave if you have set up the bridge and the addresses yourself.
      kisscluster_production_interface:
        type: str
        default: ""
        description: The LAN's network card (not a VLAN, bond or bridge). If empty, the card and VLAN that have the production address.
      kisscluster_storage_interface:
        type: str
        default: ""
        description: The storage link's network card (not a VLAN, bond or bridge). If empty, the one with the storage address, or the only unused one.
      kisscluster_bridge:
        type: str
        default: br0
        description: The guests' bridge. It gets the production address, and the production interface as a port.
      kisscluster_production_prefix:
        type: int
        default: 24
        description: Length of the LAN's prefix. If you do not set it, the machine's own prefix takes the place of the default.
      kisscluster_production_vlan:
        type: int
        default: 0
        description: VLAN tag of the production network; 0 is untagged. If you do not set it, an address that is on a VLAN stays there.
      kisscluster_storage_prefix:
        type: int
        default: 24
        description: Length of the storage network's prefix. If you do not set it, a machine that has the address keeps its prefix.
      kisscluster_storage_vlan:
        type: int
        default: 0
        description: VLAN tag of the storage network; 0 is untagged. If you do not set it, an address that is on a VLAN stays there.
      kisscluster_storage_mtu:
        type: int
        default: 0
        description: MTU of the storage interface; 0 leaves it as it is.
      kisscluster_gateway:
        type: str
        default: ""
        description: The LAN's default gateway. If empty, the machine keeps its own.
      kisscluster_dns:
        type: list
        elements: str
        default: []
        description: Name servers. If you do not set them, the machine keeps its own. Search domains always stay.
      kisscluster_bridges:
        type: list
        elements: dict
        default: []
        description: More bridges for guests, each on a VLAN of the production interface. The nodes have no address on them.
        options:
          name:
            type: str
            required: true
            description: The bridge's name.
          vlan:
            type: int
            required: true
            description: The bridge's VLAN tag.
      kisscluster_volume_group:
        type: str
        default: vg0
        description: The volume group for the guests' disks.
      kisscluster_disks:
        type: list
        elements: str
        default: []
        description: The empty disks or partitions that become the volume group.
      kisscluster_resync_checksums:
        type: str
        default: auto
        description: Whether a resync sends only the blocks whose checksums differ, always or never. With auto, that is turned on where it is faster.
      kisscluster_accel:
        type: str
        default: kvm
        description: Either kvm or tcg. With tcg the nodes need no hardware virtualisation, but guests are very slow.
      kisscluster_watchdog:
        type: int
        default: 30
        description: Seconds that systemd may hang before a hardware watchdog resets the node; 0 disables the watchdog.
      kisscluster_panic:
        type: int
        default: 10
        description: Seconds from a kernel panic to the reset.
      kisscluster_clock_tolerance:
        type: float
        default: 30
        description: Seconds the two clocks may be apart at installation.
      kisscluster_manage_kernel:
        type: bool
        default: true
        description: Load the modules drbd and kvm, now and at boot, and set sysctl variables.
      kisscluster_manage_lvm:
        type: bool
        default: true
        description: Create the volume group.
      kisscluster_manage_time:
        type: bool
        default: true
        description: Set up time synchronisation.
      kisscluster_manage_start:
        type: bool
        default: true
        description: Enable and start kisscluster.target.
  check:
    short_description: Check the requirements without changing anything
    options: *options
  network:
    short_description: Set up the storage interface and the bridges
    options: *options
