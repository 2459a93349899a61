# What 26c90a7 released. Made by tests/released/record.py, and never edited.
interface:
  configuration highest:
    cluster: The_longest-name-of-a-pair_is_32
    deadtime: 60.0
    failback: manual
    failback_after: 86400.0
    interval: 10.0
    nodes:
      a-very-long-name-of-a-node-that-has-sixty-three-letters-in-all: {fence: 'ipmitool -H 192.0.2.22 -f /etc/ipmi -U kc
          power off, or ''so'' # not a remark', name: a-very-long-name-of-a-node-that-has-sixty-three-letters-in-all, production: 192.0.2.12,
        storage: 10.0.0.2}
      me: node1
      node1: {fence: echo "off", name: node1, production: 192.0.2.11, storage: 10.0.0.1}
    pause: 3600.0
    ping: 223.255.255.255
    port: 65535
    reserve: 16777216
    settle: 3600.0
    vms:
      fifteen_letters: {accel: tcg, bridge: br0 br1 lan.100-a_b0123, clock: localtime, cpus: 1024, disk: ide, extra: '-device
          usb-tablet -smbios ''type=1,serial=a b''', mac: '02:00:c0:ff:ee:04 fe:ff:ff:ff:ff:ff 52:54:00:12:34:56', memory: 16777216,
        name: fifteen_letters, node: node1, order: 1000000, stop_timeout: 86400.0, vnc: '127.0.0.1:1', watchdog: 'yes'}
      mail: {accel: kvm, bridge: br0 br1, clock: utc, cpus: 2, disk: scsi, extra: '', mac: '02:51:26:ac:48:00 02:51:26:ac:48:01',
        memory: 4096, name: mail, node: node1, order: 10, stop_timeout: 120.0, vnc: '', watchdog: 'no'}
  configuration lowest:
    cluster: a
    deadtime: 1.0
    failback: restart
    failback_after: 0.0
    interval: 0.1
    nodes:
      '2': {fence: '', name: '2', production: 1.0.0.3, storage: 1.0.0.4}
      me: node1
      node1: {fence: '', name: node1, production: 1.0.0.1, storage: 1.0.0.2}
    pause: 0.0
    ping: 1.0.0.0
    port: 1
    reserve: 0
    settle: 0.0
    vms:
      a: {accel: kvm, bridge: '0', clock: utc, cpus: 1, disk: scsi, extra: '', mac: '00:00:00:00:00:01', memory: 16, name: a,
        node: '2', order: 0, stop_timeout: 1.0, vnc: '', watchdog: 'no'}
      b: {accel: kvm, bridge: br0, clock: utc, cpus: 1, disk: virtio, extra: '', mac: '02:71:be:ef:f9:00', memory: 16, name: b,
        node: node1, order: 50, stop_timeout: 120.0, vnc: '', watchdog: 'no'}
  configuration plain:
    cluster: demo
    deadtime: 3.0
    failback: migrate
    failback_after: 600.0
    interval: 0.5
    nodes:
      me: node1
      node1: {fence: '', name: node1, production: 192.0.2.11, storage: 10.0.0.1}
      node2: {fence: '', name: node2, production: 192.0.2.12, storage: 10.0.0.2}
    pause: 0.0
    ping: 192.0.2.1
    port: 5324
    reserve: 256
    settle: 30.0
    vms:
      web1: {accel: kvm, bridge: br0, clock: utc, cpus: 2, disk: scsi, extra: '', mac: '02:9f:a5:47:ed:00', memory: 2048,
        name: web1, node: node1, order: 50, stop_timeout: 120.0, vnc: '', watchdog: 'no'}
  definitions:
    conf:
      mail: [node = node2, memory = 16, cpus = 1, 'bridge = br0, br1', 'mac = 02:00:c0:ff:ee:04, 02:00:c0:ff:ee:05', order
          = 10, stop_timeout = 60, disk = virtio, accel = tcg, 'vnc = 127.0.0.1:1', clock = localtime, extra = -device usb-tablet,
        watchdog = yes]
      web1: [node = node1, memory = 2048, cpus = 2, bridge = br0]
    numbers:
      mail: {/dev/vg0/mail: 12, port: 7795}
      old: {/dev/vg0/old: 11, port: 7791}
      web1: {/dev/vg0/web1: 10, /dev/vg0/web1.1: 13, port: 7790}
  doctor:
    complaints: []
  exits: {AGAIN: 75, BUG: 70, CANNOT_TELL: 112, CONFIG: 78, 'NO': 1, NO_QUORUM: 106, OK: 0, PERMISSION: 77, TIMEOUT: 124,
    UNAVAILABLE: 69, UNSAFE: 107, USAGE: 2}
  guests:
    a: {mac 0: '02:e8:b7:be:43:00', mac 1: '02:e8:b7:be:43:01', uuid: 61000000-0000-8000-8000-000000000000}
    fifteen_letters: {mac 0: '02:74:15:e8:00:00', mac 1: '02:74:15:e8:00:01', uuid: 66696674-6565-86e5-8f6c-657474657273}
    mail: {mac 0: '02:51:26:ac:48:00', mac 1: '02:51:26:ac:48:01', uuid: 6d61696c-0000-8000-8000-000000000000}
    web1: {mac 0: '02:9f:a5:47:ed:00', mac 1: '02:9f:a5:47:ed:01', uuid: 77656231-0000-8000-8000-000000000000}
  handlers:
    /run/kisscluster/wake/failover: [a unit waits for it, its folder is made at boot]
    /usr/bin/kc-fence-peer: [is a command]
    /var/lib/kisscluster/ahead/$DRBD_RESOURCE: [its folder is made at boot]
    /var/lib/kisscluster/split-brain/$DRBD_RESOURCE: [its folder is made at boot]
  heartbeat KCH1:
    boot: abababababababababababababababab
    cluster: demo
    facts: {ahead/web2: '', claim/web2: home, decision: home both nodes are well, drbd/web1: Connected Primary/Secondary
        UpToDate/UpToDate r, even/web1: '', local/config: 0a1b2c3d, local/fit: 'yes', local/incoming/web2: 16010 ready,
      local/leaving: '', local/maintenance: yes 7, local/outgoing/web1: go, local/running/web1: '', local/standby: no 4,
      local/steady: 'yes', local/stopped/web2: yes 3, yields/web2: ''}
    heard: {cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd: 678}
    network: storage
    node: node2
    seq: 12345
  kc-adjust:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 2, 69, 70, 75, 77, 78, 107]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-configure:
    environment: [KC_NODE, KC_STATE_DIR, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: []
    options: {--check: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --message: null, --quiet: false, --run-dir: /run/kisscluster, --timeout: 3600, --verbose: false, --version: false,
      -V: false, -h: false, -n: false, -q: false, -v: false}
    words: {}
  kc-console:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-demote:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --orphan: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-doctor:
    environment: [KC_BY_RES, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR]
    exits: [0, 1, 2, 70, 78, 112]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-failover:
    environment: [KC_BY_RES, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 2, 69, 70, 75, 77, 78, 106, 124]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --leave: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-fence:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --confirm: false, --dry-run: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 60, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-fence-peer:
    environment: [DRBD_RESOURCE, KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR, KC_SYSRQ]
    exits: [1, 2, 4, 5, 7, 70, 75, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-heartbeat:
    environment: [CREDENTIALS_DIRECTORY, KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR, NOTIFY_SOCKET]
    exits: [0, 2, 69, 70, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-keygen:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 2, 69, 70, 77, 107]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-maintenance:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, --wait: false, -V: false, -h: false,
      -n: false, -q: false, -v: false, -w: false}
    words:
      '1': ['on', 'off', status]
  kc-migrate:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --direct: false, --dry-run: false, --help: false, --json: false,
      --no-wait: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 3600, --verbose: false, --version: false,
      -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-monitor:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78]
    needs: ['1', '2']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --force: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --second: false, --timeout: 10, --verbose: false, --version: false, -V: false,
      -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
      '2': [reset, insert, eject, boot, qmp]
      '3': [any, more]
  kc-outdate:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 2, 69, 70, 75, 77, 78, 107]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-promote:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 106, 107, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-quorum:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 2, 69, 70, 75, 77, 78, 106]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, --what-if: null, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-standby:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 3600, --verbose: false, --version: false, --wait: false, -V: false, -h: false,
      -n: false, -q: false, -v: false, -w: false}
    words:
      '1': ['on', 'off', status]
  kc-status:
    environment: [KC_BY_RES, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR, NO_COLOR, TERM]
    exits: [0, 1, 2, 69, 70, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-vm-start:
    environment: [KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR, KC_VM_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --direct: false, --dry-run: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-vm-stop:
    environment: [EXIT_CODE, KC_BY_RES, KC_NODE, KC_PROC_DRBD, KC_STATE_DIR, SERVICE_RESULT]
    exits: [0, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --direct: false, --dry-run: false, --ended: false, --help: false,
      --json: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 140, --verbose: false, --version: false, -V: false,
      -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kept:
    ahead: [web2]
    decision: hold
    stopped: [web1]
  module check:
    absent: {any: true, elements: dict, type: list}
    config: {any: true, default: /etc/kisscluster/kisscluster.conf, type: path}
    lib: {any: true, default: /usr/share/kisscluster/lib, type: path}
    look: {any: true, type: dict}
    needs: [absent, look, node, vms]
    node: {any: true, type: str}
    vms: {any: true, elements: dict, type: list}
  module disk:
    known: {any: true, default: false, type: bool}
    needs: [path]
    path: {any: true, type: path}
    size: {any: true, type: int}
    state:
      choices: [present, absent]
      default: present
      type: str
  module grow:
    home: {any: true, type: bool}
    name: {any: true, type: str}
    needs: [home, name, size, volume]
    size: {any: true, type: int}
    volume: {any: true, type: int}
  module look:
    config: {any: true, default: /etc/kisscluster/kisscluster.conf, type: path}
    needs: []
  module plan:
    first_minor: {any: true, type: int}
    first_port: {any: true, type: int}
    folder: {any: true, type: path}
    needs: [first_minor, first_port, folder, pool, seen]
    pool: {any: true, type: str}
    seen: {any: true, type: dict}
  module resource:
    name: {any: true, type: str}
    needs: [name, volumes]
    renewed: {any: true, default: false, type: bool}
    volumes: {any: true, elements: int, type: list}
  playbooks:
    install: [kisscluster]
    upgrade: [kisscluster]
    vms: [kisscluster]
  roles:
    kisscluster:
      entries: [main, check, network]
      variables:
        kisscluster_accel:
          choices: [kvm, tcg]
          default: kvm
          type: str
        kisscluster_bridge: {any: true, default: br0, type: str}
        kisscluster_bridges:
          any: true
          default: []
          elements: dict
          options:
            name: {any: true, type: str}
            needs: [name, vlan]
            vlan: {any: true, type: int}
          type: list
        kisscluster_clock_tolerance: {any: true, default: 30, type: float}
        kisscluster_cluster: {any: true, type: str}
        kisscluster_deadtime: {any: true, default: 3.0, type: float}
        kisscluster_deb: {any: true, default: '', type: str}
        kisscluster_disks:
          any: true
          default: []
          elements: str
          type: list
        kisscluster_dns:
          any: true
          default: []
          elements: str
          type: list
        kisscluster_failback:
          choices: [migrate, restart, manual]
          default: migrate
          type: str
        kisscluster_failback_after: {any: true, default: 600, type: float}
        kisscluster_fence: {any: true, default: '', type: str}
        kisscluster_gateway: {any: true, default: '', type: str}
        kisscluster_interval: {any: true, default: 0.5, type: float}
        kisscluster_manage_kernel: {any: true, default: true, type: bool}
        kisscluster_manage_lvm: {any: true, default: true, type: bool}
        kisscluster_manage_start: {any: true, default: true, type: bool}
        kisscluster_manage_time: {any: true, default: true, type: bool}
        kisscluster_network:
          choices: [networkd, ifupdown, leave]
          default: leave
          type: str
        kisscluster_panic: {any: true, default: 10, type: int}
        kisscluster_pause: {any: true, default: 0, type: float}
        kisscluster_ping: {any: true, type: str}
        kisscluster_port: {any: true, default: 5324, type: int}
        kisscluster_production: {any: true, type: str}
        kisscluster_production_interface: {any: true, default: '', type: str}
        kisscluster_production_prefix: {any: true, default: 24, type: int}
        kisscluster_production_vlan: {any: true, default: 0, type: int}
        kisscluster_reserve: {any: true, default: 256, type: int}
        kisscluster_settle: {any: true, default: 30, type: float}
        kisscluster_storage: {any: true, type: str}
        kisscluster_storage_interface: {any: true, default: '', type: str}
        kisscluster_storage_mtu: {any: true, default: 0, type: int}
        kisscluster_storage_prefix: {any: true, default: 24, type: int}
        kisscluster_storage_vlan: {any: true, default: 0, type: int}
        kisscluster_volume_group: {any: true, default: vg0, type: str}
        kisscluster_watchdog: {any: true, default: 30, type: int}
        needs: [kisscluster_cluster, kisscluster_ping, kisscluster_production, kisscluster_storage]
    upgrade:
      entries: [main, check]
      variables:
        needs: []
        upgrade_boot_seconds: {any: true, default: 900, type: int}
        upgrade_deb: {any: true, default: '{{ kisscluster_deb | default('''') }}', type: str}
        upgrade_empty_seconds: {any: true, default: 3600, type: int}
        upgrade_reboot:
          choices: [always, needed]
          default: always
          type: str
        upgrade_return_seconds: {any: true, default: 3600, type: int}
    vms:
      entries: [main]
      variables:
        needs: []
        vms_definitions: {any: true, default: /etc/kisscluster/definitions, type: path}
        vms_first_minor: {any: true, default: 10, type: int}
        vms_first_port: {any: true, default: 7790, type: int}
        vms_pool: {any: true, default: '{{ kisscluster_volume_group | default(''vg0'') }}', type: str}
  state:
    /run/kisscluster: [alive, links, drbd/VM, even/VM, yields/VM, peer/drbd/VM, peer/even/VM, peer/yields/VM, peer/claim/VM,
      peer/ahead/VM, peer/local/..., peer/decision, peer/boot, decision, local/fit, local/steady, local/config, local/standby,
      local/maintenance, local/stopped/VM, local/leaving, local/running/VM, local/stopping/VM, local/failed/VM, local/off/VM,
      local/outgoing/VM, local/incoming/VM, local/missed/VM, local/kept/VM, migration/VM, local/proven, plan, claim/VM,
      pending/VM, begun/VM, turn, wake/NAME, lock/VM, lock/fence-VM, lock/failover, lock/quorum, lock/fence, lock/configure,
      inventory.json, vm/VM/]
    /var/lib/kisscluster: [ahead/VM, split-brain/VM, words/standby, words/maintenance, words/stopped/VM, definitions.git]
    links: [storage=up, production=up, ping=up, trace=up, unbroken=yes, steady=yes, starting=no]
  units:
    kc-adjust@.service: []
    kc-demote@.service: []
    kc-failover.path: []
    kc-failover.service: []
    kc-failover.timer: []
    kc-fence.service: []
    kc-heartbeat.service: []
    kc-leave.service: []
    kc-migrate@.service: []
    kc-outdate@.service: []
    kc-pause.service: []
    kc-promote@.service: []
    kc-quorum.path: []
    kc-quorum.service: []
    kc-quorum.timer: []
    kc-vm-failed@.service: []
    kc-vm@.service: []
    kisscluster.target: [can be enabled]
  what_if:
    fence: ['yes', 'no']
    leaving: ['yes', 'no']
    maintenance: ['yes', 'no']
    peer.fit: ['yes', 'no']
    ping: [up, down]
    production: [up, down]
    proven: ['yes', 'no']
    standby: ['yes', 'no']
    starting: ['yes', 'no']
    steady: ['yes', 'no']
    storage: [up, down]
    trace: [up, down]
    unbroken: ['yes', 'no']
outputs:
  kc-adjust:
    adjusts:
      exit: 0
      json: {adjusted: true or false, vm: text}
      plain: {adjusted: 'yes', vm: web1}
  kc-configure:
    a new guest:
      exit: 0
      json: {check: true or false, commit: text, nodes: text}
      plain: {check: 'no', commit: any, nodes: node1 node2}
  kc-console:
    the guest is off:
      exit: 1
      json: {}
      plain: {}
    the input ends:
      exit: 0
      json: {}
      plain: {}
  kc-demote:
    demotes:
      exit: 0
      json: {demoted: true or false, vm: text}
      plain: {demoted: 'yes', vm: web1}
  kc-doctor:
    badly installed:
      exit: 1
      json:
        findings:
          each: {about: text, command: text, text: text}
        unknown: {each: text}
      plain: {}
    finds nothing:
      exit: 0
      json:
        findings: {}
        unknown: {}
      plain: {}
  kc-failover:
    nothing to do:
      exit: 0
      json: {actions: text, decision: text}
      plain: {actions: none, decision: home}
    starts a guest:
      exit: 0
      json: {actions: text, decision: text}
      plain: {actions: 'start:web1', decision: home}
  kc-fence:
    confirms:
      exit: 0
      json: {peer: text, proven: true or false}
      plain: {peer: node2, proven: 'yes'}
    the peer is alive:
      exit: 107
      json: {}
      plain: {}
  kc-fence-peer:
    the peer is dead:
      exit: 5
      json: {answer: number, reason: text, vm: text}
      plain: {answer: number, reason: any, vm: web1}
  kc-heartbeat:
    could start:
      exit: 0
      json: {}
      plain: {}
    no secret:
      exit: 78
      json: {}
      plain: {}
  kc-keygen:
    a secret exists:
      exit: 107
      json: {}
      plain: {}
    creates:
      exit: 0
      json: {secret: text}
      plain: {secret: any}
  kc-maintenance:
    begins:
      exit: 0
      json: {maintenance: text}
      plain: {maintenance: 'on'}
    ends:
      exit: 0
      json: {maintenance: text}
      plain: {maintenance: 'off'}
    is off:
      exit: 1
      json: {maintenance: text}
      plain: {maintenance: 'off'}
  kc-migrate:
    migrates:
      exit: 0
      json: {running: text, vm: text}
      plain: {running: node2, vm: web1}
  kc-monitor:
    asks QEMU:
      exit: 0
      json: {status: text}
      plain: {}
    resets:
      exit: 0
      json: {done: text, vm: text}
      plain: {done: reset, vm: web1}
  kc-outdate:
    outdated:
      exit: 0
      json: {outdated: true or false, vm: text}
      plain: {outdated: 'yes', vm: web1}
    primary:
      exit: 107
      json: {outdated: true or false, vm: text}
      plain: {outdated: 'no', vm: web1}
  kc-promote:
    isolated:
      exit: 106
      json: {promoted: true or false, reason: text, vm: text}
      plain: {promoted: 'no', reason: any, vm: web1}
    primary:
      exit: 0
      json: {promoted: true or false, reason: text, vm: text}
      plain: {promoted: 'yes', reason: any, vm: web1}
    the peer is primary:
      exit: 1
      json: {promoted: true or false, reason: text, vm: text}
      plain: {promoted: 'no', reason: any, vm: web1}
  kc-quorum:
    bad configuration:
      exit: 78
      json: {}
      plain: {}
    healthy:
      exit: 0
      json: {decision: text, reason: text}
      plain: {decision: home, reason: any}
    isolated:
      exit: 106
      json: {decision: text, reason: text}
      plain: {decision: hold, reason: any}
    the peer is dead:
      exit: 0
      json: {decision: text, reason: text}
      plain: {decision: all, reason: any}
    what if:
      exit: 0
      json: {decision: text, reason: text}
      plain: {decision: none, reason: any}
  kc-standby:
    begins:
      exit: 0
      json: {standby: text}
      plain: {standby: 'on'}
    ends:
      exit: 0
      json: {standby: text}
      plain: {standby: 'off'}
    is off:
      exit: 1
      json: {standby: text}
      plain: {standby: 'off'}
  kc-status:
    a guest has failed:
      exit: 1
      json:
        cluster: text
        decision: text
        healthy: true or false
        links: {ping: text, production: text, storage: text, trace: text}
        node: text
        peer: text
        peer_alive: true or false
        peer_dead: true or false
        problems:
          each: {about: text, command: text, text: text}
        reason: text
        vms:
          each:
            ahead: true or false
            connection: text
            disks: text
            frozen: true or false
            home: text
            moving: text
            name: text
            role: text
            runs_on: text
            stopped: true or false
            wrong: {each: text}
        votes: number
      plain: {}
    healthy:
      exit: 0
      json:
        cluster: text
        decision: text
        healthy: true or false
        links: {ping: text, production: text, storage: text, trace: text}
        node: text
        peer: text
        peer_alive: true or false
        peer_dead: true or false
        problems: {}
        reason: text
        vms:
          each:
            ahead: true or false
            connection: text
            disks: text
            frozen: true or false
            home: text
            moving: text
            name: text
            role: text
            runs_on: text
            stopped: true or false
            wrong: {}
        votes: number
      plain: {}
  kc-vm-start:
    runs on the peer:
      exit: 0
      json: {running: text, vm: text}
      plain: {running: node2, vm: web1}
    starts:
      exit: 0
      json: {running: text, vm: text}
      plain: {running: node1, vm: web1}
  kc-vm-stop:
    stops:
      exit: 0
      json: {running: text, vm: text}
      plain: {running: 'no', vm: web1}
samples: fa2b053f
version: '0.1'
