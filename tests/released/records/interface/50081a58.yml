# What 50081a58 offered to programs. Made by tests/released/record.py, and never edited.
heartbeat:
  datagram: 4b4348329b7c95f35f7c9f94a614e033f3865c43209993951926f1a04a0a97ad ae15702d7b22636c7573746572223a2264656d6f222c226e6f6465223a226e6f
    646532222c226e6574776f726b223a2273746f72616765222c22626f6f74223a 2261626162616261626162616261626162616261626162616261626162616261
    62222c22736571223a31323334352c226865617264223a7b2263646364636463 64636463646364636463646364636463646364636463646364223a3637387d2c
    226669727374223a22222c22656e64223a227e227d0a78015551d14ec3300cfc 9528cf684d070269aff00193601fe026a68d94d8559a75aa10ff8e43db30deec
    bbf35dec7c6987d64f9e499ff4c01155c77950c40e270509d58010f2b0e807ed 52e79a1b76ad285f99086d46a7cec947484bf38e96c949a52ee307bf41c6662f
    5492699c91f66969178fc14d05388a9d0036808f7b5f1e221848f86fe4a6096c 2134e94ae4a9bf335bf129f33862d52fb2c0a398ac245f73cf77533d57ca93e5
    b85125a87d36ad5149a2cbd6bb3790eb166189d553852378ca484016852a892f 95fbf479c52a12a01c79caff9c8b419a2108630ec7aa7522ca5eae70d27fe08c
    69fb2973688dfefe01a552901b
  fields:
    boot: abababababababababababababababab
    cluster: demo
    end: '~'
    facts: {ahead/web2: '', claim/web2: home, decision: home both nodes are healthy, drbd/web1: Connected Primary/Secondary
        UpToDate/UpToDate r, even/web1: '', local/deadtime: '2', local/fit: 'yes', local/incoming/web2: 16010 ready, local/interval: '0.2',
      local/lan: steady, local/maintenance: yes 7, local/outgoing/web1: go, local/running/web1: '', local/standby: no 4,
      local/stopped/web2: yes 3, local/version: '0.10', yields/web2: ''}
    first: ''
    heard: {cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd: 678}
    network: storage
    node: node2
    seq: 12345
  secret: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
outputs:
  kc-adjust:
    adjusts:
      exit: 0
      json: {adjusted: true or false, vm: text}
      plain: {adjusted: 'yes', vm: web1}
  kc-backup:
    to a folder:
      exit: 0
      json:
        at_rest: true or false
        backup: text
        vm: text
        warnings: {each: text}
      plain: {at_rest: 'no', backup: any, vm: web1}
  kc-check:
    a guest has failed:
      exit: 2
      json: {critical: number, running: number, status: text, text: text, warning: number}
      plain: {critical: any, running: any, status: CRITICAL, warning: any}
    bad configuration:
      exit: 3
      json: {error: text, status: text, text: text}
      plain: {status: UNKNOWN}
    healthy:
      exit: 0
      json: {critical: number, running: number, status: text, text: text, warning: number}
      plain: {critical: any, running: any, status: OK, warning: any}
  kc-compare:
    equal copies:
      exit: 0
      json: {differing: number, same: true or false, vm: text}
      plain: {differing: number, same: 'yes', vm: web1}
  kc-configure:
    a new guest:
      exit: 0
      json: {check: true or false, commit: text, nodes: text}
      plain: {check: 'no', commit: any, nodes: node1 node2}
  kc-console:
    the guest is off:
      exit: 1
      json: {error: text}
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
        emptying:
          restarted: {}
          seconds: number
        findings:
          each: {about: text, command: text, text: text, topic: text}
        unknown: {each: text}
      plain: {}
    finds nothing:
      exit: 0
      json:
        emptying:
          restarted: {}
          seconds: number
        findings: {}
        unknown: {}
      plain: {}
  kc-drill:
    dismisses:
      exit: 0
      json: {dismissed: true or false}
      plain: {dismissed: 'no'}
    has passed:
      exit: 0
      json: {passed: true or false, seconds: number}
      plain: {passed: 'yes', seconds: any}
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
      json: {error: text}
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
  kc-import:
    from Proxmox:
      exit: 0
      json: {definition: text, name: text}
      plain: {}
  kc-keygen:
    a secret exists:
      exit: 107
      json: {error: text}
      plain: {}
    creates:
      exit: 0
      json: {secret: text}
      plain: {secret: any}
  kc-list:
    healthy:
      exit: 0
      json:
        disk_left: {}
        memory_left: {node1: number, node2: 'null'}
        vms:
          each:
            addresses: {}
            cpu_percent: 'null'
            cpus: number
            disk_rate: 'null'
            disks: {}
            home: text
            mac: {each: text}
            may_run_on: text
            memory: number
            name: text
            network_rate: 'null'
            runs_on: text
            state: text
            uuid: text
        warnings: {each: text}
      plain: {}
    much to report:
      exit: 0
      json:
        disk_left:
          vg0: {node1: number, node2: 'null'}
        memory_left: {node1: number, node2: 'null'}
        vms:
          each:
            addresses: {each: text}
            cpu_percent: null or number
            cpus: number
            disk_rate: null or number
            disks: {each: number}
            home: text
            mac: {each: text}
            may_run_on: text
            memory: number
            name: text
            network_rate: null or number
            runs_on: text
            state: text
            uuid: text
      plain: {}
  kc-log:
    both nodes:
      exit: 0
      json:
        events:
          each: {node: text, text: text, time: number, times: number, vm: text}
        nodes: {each: text}
      plain: {}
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
  kc-metrics:
    healthy:
      exit: 0
      json:
        guest_down: {web1: true or false, web2: true or false}
        guest_mirrored: {web1: true or false, web2: true or false}
        guest_running: {web1: true or false, web2: true or false}
        healthy: true or false
        link_up: {ping: true or false, production: true or false, storage: true or false}
        peer_alive: true or false
        problems: {critical: number, warning: number}
      plain: {'kisscluster_guest_down{guest="web1"}': gauge, 'kisscluster_guest_down{guest="web2"}': gauge, 'kisscluster_guest_mirrored{guest="web1"}': gauge,
        'kisscluster_guest_mirrored{guest="web2"}': gauge, 'kisscluster_guest_running{guest="web1"}': gauge, 'kisscluster_guest_running{guest="web2"}': gauge,
        kisscluster_healthy: gauge, 'kisscluster_link_up{link="ping"}': gauge, 'kisscluster_link_up{link="production"}': gauge,
        'kisscluster_link_up{link="storage"}': gauge, kisscluster_peer_alive: gauge, 'kisscluster_problems{level="critical"}': gauge,
        'kisscluster_problems{level="warning"}': gauge}
    much to report:
      exit: 0
      json:
        drill_age_seconds: number
        drill_failed: true or false
        drill_failover_seconds: number
        guest_backup_age_seconds: {web1: number}
        guest_booted_age_seconds: {web1: number}
        guest_compared_age_seconds: {web1: number}
        guest_cpu_seconds_total: {web1: number}
        guest_disk_read_bytes_total: {web1: number}
        guest_disk_written_bytes_total: {web1: number}
        guest_down: {web1: true or false, web2: true or false}
        guest_mirrored: {web1: true or false, web2: true or false}
        guest_network_receive_bytes_total: {web1: number}
        guest_network_transmit_bytes_total: {web1: number}
        guest_resident_memory_bytes: {web1: number}
        guest_resync_left_bytes: {web1: number}
        guest_resync_left_seconds: {web1: number}
        guest_running: {web1: true or false, web2: true or false}
        healthy: true or false
        link_up: {ping: true or false, production: true or false, storage: true or false}
        on_battery: {node1: true or false, node2: true or false}
        peer_alive: true or false
        problems: {critical: number, warning: number}
      plain: {kisscluster_drill_age_seconds: gauge, kisscluster_drill_failed: gauge, kisscluster_drill_failover_seconds: gauge,
        'kisscluster_guest_backup_age_seconds{guest="web1"}': gauge, 'kisscluster_guest_booted_age_seconds{guest="web1"}': gauge,
        'kisscluster_guest_compared_age_seconds{guest="web1"}': gauge, 'kisscluster_guest_cpu_seconds_total{guest="web1"}': counter,
        'kisscluster_guest_disk_read_bytes_total{guest="web1"}': counter, 'kisscluster_guest_disk_written_bytes_total{guest="web1"}': counter,
        'kisscluster_guest_down{guest="web1"}': gauge, 'kisscluster_guest_down{guest="web2"}': gauge, 'kisscluster_guest_mirrored{guest="web1"}': gauge,
        'kisscluster_guest_mirrored{guest="web2"}': gauge, 'kisscluster_guest_network_receive_bytes_total{guest="web1"}': counter,
        'kisscluster_guest_network_transmit_bytes_total{guest="web1"}': counter, 'kisscluster_guest_resident_memory_bytes{guest="web1"}': gauge,
        'kisscluster_guest_resync_left_bytes{guest="web1"}': gauge, 'kisscluster_guest_resync_left_seconds{guest="web1"}': gauge,
        'kisscluster_guest_running{guest="web1"}': gauge, 'kisscluster_guest_running{guest="web2"}': gauge, kisscluster_healthy: gauge,
        'kisscluster_link_up{link="ping"}': gauge, 'kisscluster_link_up{link="production"}': gauge, 'kisscluster_link_up{link="storage"}': gauge,
        'kisscluster_on_battery{node="node1"}': gauge, 'kisscluster_on_battery{node="node2"}': gauge, kisscluster_peer_alive: gauge,
        'kisscluster_problems{level="critical"}': gauge, 'kisscluster_problems{level="warning"}': gauge}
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
  kc-night:
    backups are due:
      exit: 0
      json: {done: number}
      plain: {done: number}
  kc-notify:
    no news:
      exit: 0
      json: {told: number}
      plain: {told: number}
    tests the hooks:
      exit: 0
      json: {done: text, failed: text}
      plain: {done: pager, failed: ''}
  kc-outdate:
    outdated:
      exit: 0
      json: {outdated: true or false, vm: text}
      plain: {outdated: 'yes', vm: web1}
    primary:
      exit: 107
      json: {error: text, outdated: true or false, vm: text}
      plain: {outdated: 'no', vm: web1}
  kc-power:
    no UPS:
      exit: 1
      json: {action: text, error: text, power: text, reason: text, status: text}
      plain: {action: nothing, power: none, reason: any, status: ''}
    on mains:
      exit: 0
      json: {action: text, power: text, reason: text, status: text}
      plain: {action: nothing, power: mains, reason: any, status: OL}
  kc-promote:
    isolated:
      exit: 106
      json: {error: text, promoted: true or false, reason: text, vm: text}
      plain: {promoted: 'no', reason: any, vm: web1}
    primary:
      exit: 0
      json: {promoted: true or false, reason: text, vm: text}
      plain: {promoted: 'yes', reason: any, vm: web1}
    the peer is primary:
      exit: 1
      json: {error: text, promoted: true or false, reason: text, vm: text}
      plain: {promoted: 'no', reason: any, vm: web1}
  kc-prove:
    boots:
      exit: 0
      json: {booted: true or false, picture: text, seconds: number, vm: text}
      plain: {booted: 'yes', picture: any, seconds: any, vm: mail}
  kc-quorum:
    bad configuration:
      exit: 78
      json: {error: text}
      plain: {}
    healthy:
      exit: 0
      json: {decision: text, reason: text}
      plain: {decision: home, reason: any}
    isolated:
      exit: 106
      json: {decision: text, error: text, reason: text}
      plain: {decision: hold, reason: any}
    the peer is dead:
      exit: 0
      json: {decision: text, reason: text}
      plain: {decision: all, reason: any}
    what if:
      exit: 0
      json: {decision: text, reason: text}
      plain: {decision: none, reason: any}
  kc-rehearse:
    guests cannot start:
      exit: 1
      json: {error: text, ready: text, unready: text}
      plain: {ready: '', unready: web1 web2}
    no guests:
      exit: 0
      json: {ready: text, unready: text}
      plain: {ready: '', unready: ''}
  kc-resolve:
    keeps a copy:
      exit: 0
      json: {kept: text, vms: text}
      plain: {kept: node1, vms: web1}
    lists:
      exit: 1
      json:
        web1: {crossed: true or false, mib: number, node: text, reached: true or false, running: true or false, since: text}
      plain: {}
    not confirmed:
      exit: 107
      json: {error: text}
      plain: {}
    nothing waits:
      exit: 0
      json: {}
      plain: {}
  kc-restore:
    lists:
      exit: 0
      json:
        backups:
          each: {age: number, backup: text, note: text, size: number, vm: text, where: text}
      plain: {}
    restores:
      exit: 0
      json:
        running: text
        vm: text
        warnings: {each: text}
      plain: {running: 'no', vm: web1}
  kc-rollback:
    rolls back:
      exit: 0
      json: {back_to: text, mib: number, vm: text}
      plain: {back_to: any, mib: number, vm: web1}
  kc-snapshot:
    deletes:
      exit: 0
      json:
        snapshot: text
        vm: text
        warnings: {each: text}
      plain: {snapshot: 'no', vm: web1}
    takes:
      exit: 0
      json:
        at_rest: true or false
        snapshot: text
        vm: text
        warnings: {each: text}
      plain: {at_rest: 'no', snapshot: 'yes', vm: web1}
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
        can_notify: true or false
        cluster: text
        decision: text
        drill: {node: text, passed: number, reason: text, seconds: number}
        healthy: true or false
        links: {ping: text, production: text, storage: text, trace: text}
        node: text
        peer: text
        peer_alive: true or false
        peer_dead: true or false
        peer_drilled: true or false
        peer_missing: true or false
        power: {}
        problems:
          each: {about: text, command: text, stops_upgrade: true or false, text: text, topic: text}
        reason: text
        resync: {}
        vms:
          each:
            ahead: true or false
            away: text
            backup: number
            booted: number
            compared: number
            connection: text
            differs: text
            disks: text
            frozen: true or false
            home: text
            hung: true or false
            may_run_on: text
            moving: text
            name: text
            older: true or false
            overwritten: true or false
            peer_snapshot: true or false
            resync: {}
            role: text
            runs_on: text
            snapshot: {}
            state: text
            stopped: true or false
            unproven: text
            wrong: {each: text}
        votes: number
      plain: {}
    a snapshot:
      exit: 1
      json:
        can_notify: true or false
        cluster: text
        decision: text
        drill: {node: text, passed: number, reason: text, seconds: number}
        healthy: true or false
        links: {ping: text, production: text, storage: text, trace: text}
        node: text
        peer: text
        peer_alive: true or false
        peer_dead: true or false
        peer_drilled: true or false
        peer_missing: true or false
        power: {}
        problems:
          each: {about: text, command: text, stops_upgrade: true or false, text: text, topic: text}
        reason: text
        resync: {}
        vms:
          each:
            ahead: true or false
            away: text
            backup: number
            booted: number
            compared: number
            connection: text
            differs: text
            disks: text
            frozen: true or false
            home: text
            hung: true or false
            may_run_on: text
            moving: text
            name: text
            older: true or false
            overwritten: true or false
            peer_snapshot: true or false
            resync: {}
            role: text
            runs_on: text
            snapshot: {mib: number, since: text, until: text, void: text}
            state: text
            stopped: true or false
            unproven: text
            wrong: {each: text}
        votes: number
      plain: {}
    healthy:
      exit: 0
      json:
        can_notify: true or false
        cluster: text
        decision: text
        drill: {node: text, passed: number, reason: text, seconds: number}
        healthy: true or false
        links: {ping: text, production: text, storage: text, trace: text}
        node: text
        peer: text
        peer_alive: true or false
        peer_dead: true or false
        peer_drilled: true or false
        peer_missing: true or false
        power: {}
        problems: {}
        reason: text
        resync: {}
        vms:
          each:
            ahead: true or false
            away: text
            backup: number
            booted: number
            compared: number
            connection: text
            differs: text
            disks: text
            frozen: true or false
            home: text
            hung: true or false
            may_run_on: text
            moving: text
            name: text
            older: true or false
            overwritten: true or false
            peer_snapshot: true or false
            resync: {}
            role: text
            runs_on: text
            snapshot: {}
            state: text
            stopped: true or false
            unproven: text
            wrong: {}
        votes: number
      plain: {}
    much to report:
      exit: 1
      json:
        can_notify: true or false
        cluster: text
        decision: text
        drill: {node: text, passed: number, reason: text, seconds: number}
        healthy: true or false
        links: {ping: text, production: text, storage: text, trace: text}
        node: text
        peer: text
        peer_alive: true or false
        peer_dead: true or false
        peer_drilled: true or false
        peer_missing: true or false
        power: {node1: text, node2: text}
        problems:
          each: {about: text, command: text, stops_upgrade: true or false, text: text, topic: text}
        reason: text
        resync: {bytes_left: number, bytes_per_second: number, guests: number, percent: 'null', seconds_left: number, state: text}
        vms:
          each:
            ahead: true or false
            away: text
            backup: number
            booted: number
            compared: number
            connection: text
            differs: text
            disks: text
            frozen: true or false
            home: text
            hung: true or false
            may_run_on: text
            moving: text
            name: text
            older: true or false
            overwritten: true or false
            peer_snapshot: true or false
            resync: {bytes_left: number, bytes_per_second: number, percent: number, seconds_left: number, state: text}
            role: text
            runs_on: text
            snapshot: {}
            state: text
            stopped: true or false
            unproven: text
            wrong: {each: text}
        votes: number
      plain: {}
  kc-vm-start:
    runs on the peer:
      exit: 0
      json:
        running: text
        vm: text
        warnings: {each: text}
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
parts:
  conffiles: {/etc/kisscluster/notify.d/mail: b7847b6f84c24194a304ded449f9a7c5, /etc/kisscluster/notify.d/picture: 5b64a52432ade2981f60cc4b1b9047ee,
    /etc/needrestart/conf.d/kisscluster.conf: bdf996e69f5e666779ed71d9c2cef64c}
  exits: {AGAIN: 75, BUG: 70, CANNOT_TELL: 112, CONFIG: 78, 'NO': 1, NO_QUORUM: 106, OK: 0, PERMISSION: 77, TIMEOUT: 124,
    UNAVAILABLE: 69, UNSAFE: 107, USAGE: 2}
  kc-adjust:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 75, 77, 78, 107]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --first-copy: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-backup:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: []
    options: {--all: false, --anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false,
      --json: false, --nightly: false, --pair: false, --prune: false, --quiet: false, --run-dir: /run/kisscluster, --scratch: /var/tmp,
      --speed: 0, --thaw: false, --timeout: 86400, --verbose: false, --version: false, -V: false, -h: false, -n: false,
      -q: false, -v: false}
    words:
      '1': [any]
      '2': [any]
  kc-check:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 3]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-compare:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --mend: false, --nightly: false, --quiet: false, --run-dir: /run/kisscluster, --share: 10, --timeout: 86400, --verbose: false,
      --version: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-configure:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: []
    options: {--check: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --message: null, --quiet: false, --run-dir: /run/kisscluster, --timeout: 3600, --verbose: false, --version: false,
      -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any, more]
  kc-console:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-demote:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --orphan: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-doctor:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 77, 78, 112]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-drill:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 112]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --direct: false, --dismiss: false, --dry-run: false, --ended: false,
      --help: false, --json: false, --no-wait: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 900, --verbose: false,
      --version: false, --wait: false, --yes: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words: {}
  kc-failover:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 75, 77, 78, 106, 124]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --leave: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-fence:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --confirm: false, --dry-run: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 60, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-fence-peer:
    environment: [DRBD_RESOURCE, JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR,
      KC_SYSRQ, KC_USERMODE_HELPER, KC_VM_USER, SUDO_USER]
    exits: [1, 2, 4, 5, 7, 69, 70, 75, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-heartbeat:
    environment: [CREDENTIALS_DIRECTORY, JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR,
      KC_SYSRQ, KC_USERMODE_HELPER, KC_VM_USER, NOTIFY_SOCKET, SUDO_USER]
    exits: [0, 2, 69, 70, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-import:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 77, 78]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-keygen:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 77, 107]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-list:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --here: false, --ids: false,
      --json: false, --long: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false,
      -V: false, -h: false, -l: false, -n: false, -q: false, -v: false}
    words: {}
  kc-log:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 77, 78, 124]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --since: yesterday, --timeout: 30, --until: tomorrow, --verbose: false, --version: false,
      -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any, more]
  kc-maintenance:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, --wait: false, -V: false, -h: false,
      -n: false, -q: false, -v: false, -w: false}
    words:
      '1': ['on', 'off', status]
  kc-metrics:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --output: null,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-migrate:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --direct: false, --dry-run: false, --help: false,
      --json: false, --no-wait: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 3600, --to: null, --verbose: false,
      --version: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-monitor:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78]
    needs: ['1', '2']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --force: false, --help: false,
      --json: false, --quiet: false, --run-dir: /run/kisscluster, --second: false, --timeout: 10, --verbose: false, --version: false,
      -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
      '2': [reset, insert, eject, boot, qmp]
      '3': [any, more]
  kc-night:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 75, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --exchange: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-notify:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 75, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --test: false, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words: {}
  kc-outdate:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 75, 77, 78, 107]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-power:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: []
    options: {--boot: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --leave: false, --low: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false,
      --watch: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words: {}
  kc-promote:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 106, 107, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-prove:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --scratch: /var/tmp, --timeout: 900, --verbose: false, --version: false, -V: false, -h: false,
      -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-quorum:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 2, 69, 70, 75, 77, 78, 106]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 10, --verbose: false, --version: false, --weigh: false, --what-if: null, -V: false,
      -h: false, -n: false, -q: false, -v: false}
    words: {}
  kc-rehearse:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words:
      '1': [any]
  kc-resolve:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --here: false, --json: false,
      --keep: null, --quiet: false, --run-dir: /run/kisscluster, --timeout: 300, --verbose: false, --version: false, --yes: false,
      -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any, more]
  kc-restore:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: []
    options: {--all: false, --as: null, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --scratch: /var/tmp, --timeout: 86400, --verbose: false, --version: false,
      --yes: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-rollback:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false,
      --quiet: false, --run-dir: /run/kisscluster, --timeout: 3600, --verbose: false, --version: false, --yes: false, -V: false,
      -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-snapshot:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --delete: false, --direct: false, --dry-run: false,
      --help: false, --json: false, --quiet: false, --run-dir: /run/kisscluster, --scratch: null, --timeout: 300, --verbose: false,
      --version: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-standby:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 3600, --verbose: false, --version: false, --wait: false, -V: false, -h: false,
      -n: false, -q: false, -v: false, -w: false}
    words:
      '1': ['on', 'off', status]
  kc-status:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, NO_COLOR, SUDO_USER, TERM]
    exits: [0, 1, 2, 69, 70, 77, 78]
    needs: []
    options: {--config: /etc/kisscluster/kisscluster.conf, --dry-run: false, --help: false, --json: false, --quiet: false,
      --run-dir: /run/kisscluster, --timeout: 30, --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false,
      -v: false}
    words: {}
  kc-vm-start:
    environment: [JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ, KC_USERMODE_HELPER,
      KC_VM_USER, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 107, 124]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --direct: false, --dry-run: false, --help: false,
      --json: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 30, --unfinished: false, --verbose: false,
      --version: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  kc-vm-stop:
    environment: [EXIT_CODE, JOURNAL_AS, KC_BY_RES, KC_KMSG, KC_MEMINFO, KC_NODE, KC_PROC_DRBD, KC_ROOT, KC_STATE_DIR, KC_SYSRQ,
      KC_USERMODE_HELPER, KC_VM_USER, SERVICE_RESULT, SUDO_USER]
    exits: [0, 1, 2, 69, 70, 75, 77, 78, 124]
    needs: ['1']
    options: {--anywhere: false, --config: /etc/kisscluster/kisscluster.conf, --direct: false, --dry-run: false, --ended: false,
      --failed: false, --help: false, --json: false, --now: false, --quiet: false, --run-dir: /run/kisscluster, --timeout: 140,
      --verbose: false, --version: false, -V: false, -h: false, -n: false, -q: false, -v: false}
    words:
      '1': [any]
  module settings:
    needs: [path]
    path: {any: true, type: path}
  playbooks:
    install: [kisscluster]
    inventory: [kisscluster, localhost]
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
        kisscluster_accept_overcommit: {any: true, default: false, type: bool}
        kisscluster_backup: {any: true, default: '', type: str}
        kisscluster_backup_at:
          any: true
          default: ['02:00']
          elements: str
          type: list
        kisscluster_backup_keep:
          any: true
          default: []
          elements: str
          type: list
        kisscluster_backup_password: {any: true, default: '', type: str}
        kisscluster_backups: {any: true, default: 14, type: int}
        kisscluster_battery_delay: {any: true, default: 120, type: float}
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
        kisscluster_fence_timeout: {any: true, default: '', type: str}
        kisscluster_gateway: {any: true, default: '', type: str}
        kisscluster_hang_timeout: {any: true, default: 120, type: float}
        kisscluster_hardware: {any: true, default: '', type: str}
        kisscluster_interval: {any: true, default: 0.5, type: float}
        kisscluster_manage_kernel: {any: true, default: true, type: bool}
        kisscluster_manage_lvm: {any: true, default: true, type: bool}
        kisscluster_manage_start: {any: true, default: true, type: bool}
        kisscluster_manage_time: {any: true, default: true, type: bool}
        kisscluster_missing: {any: true, default: false, type: bool}
        kisscluster_network:
          choices: [networkd, ifupdown, leave]
          default: leave
          type: str
        kisscluster_panic: {any: true, default: 10, type: int}
        kisscluster_passwords:
          any: true
          default: {}
          type: dict
        kisscluster_pause: {any: true, default: 0, type: float}
        kisscluster_ping: {any: true, type: str}
        kisscluster_port: {any: true, default: 5324, type: int}
        kisscluster_power_on: {any: true, default: '', type: str}
        kisscluster_production: {any: true, type: str}
        kisscluster_production_interface: {any: true, default: '', type: str}
        kisscluster_production_prefix: {any: true, default: 24, type: int}
        kisscluster_production_vlan: {any: true, default: 0, type: int}
        kisscluster_prove_every: {any: true, default: 7, type: int}
        kisscluster_repository: {any: true, default: '', type: str}
        kisscluster_repository_key: {any: true, default: '', type: str}
        kisscluster_reserve: {any: true, default: 256, type: int}
        kisscluster_restic_env: {any: true, default: '', type: str}
        kisscluster_resync_checksums:
          choices: [auto, always, never]
          default: auto
          type: str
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
        upgrade_drill: {any: true, type: bool}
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
        vms_only:
          any: true
          default: []
          elements: str
          type: list
        vms_pool: {any: true, default: '{{ kisscluster_volume_group | default(''vg0'') }}', type: str}
        vms_report: {any: true, default: '', type: str}
  state:
    /run/kisscluster: [alive, links, decision, local/fit, local/steady, local/standby, local/maintenance, local/stopped/VM,
      local/running/VM, local/failed/VM, local/off/VM, pending/VM, local/unready/VM, local/unmovable/VM, migration/VM, drbd/VM,
      peer/drbd/VM, peer/local/..., peer/decision, vm/VM/, lock/VM, wake/NAME, /var/lib/kisscluster/ahead/VM, /var/lib/kisscluster/split-brain/VM,
      /var/lib/kisscluster/past/KIND/VM, heartbeat/alive, heartbeat/links, heartbeat/failover, heartbeat/quorum, even/VM,
      yields/VM, claim/VM, peer/even/VM, peer/yields/VM, peer/claim/VM, peer/ahead/VM, peer/boot, peer/local/version, peer/local/deadtime,
      peer/local/lan, peer/local/age, peer/card/storage, peer/card/production, peer/duplicates, peer/local/duplicates, works_with,
      local/config, local/resources, local/definition/VM, local/conffile/VM, local/resfile/VM, understood, kept, exchanged,
      rehearsed, local/processor, local/kvm, local/qemu, processor, kvm, qemu, local/shown/VM, last/kc-quorum, last/kc-failover,
      last/kc-housekeeping, last/kc-notify, plan, begun/VM, turn, local/leaving, local/stopping/VM, unstarted/VM, local/halted/VM,
      silent/VM, watched/VM, local/outgoing/VM, local/incoming/VM, local/missed/VM, local/queues/VM, local/kept/VM, local/proven,
      local/confirmed, local/unreachable, rehearsing, rehearsal/, listens/VM, retried/VM, local/wired/BRIDGE, local/offline/VM,
      local/wrong/..., local/tells, local/told/TOPIC.NAME, told/TOPIC.NAME, news/TOPIC.NAME, series/TOPIC.NAME, local/unfinished/VM,
      local/generation/VM, local/freezing/VM, backup/VM, snapshot/VM, peer/local/snapshot/VM, local/comparing, proving,
      tried/KIND/VM, local/ups, lock/power, lock/power.told, lock/power.talk, local/drill, drill.asked, drill.joined, drill.outcome,
      drill/, local/drilled, peer/local/drills, inventory.json, refused, 'lock/VM:backup', 'lock/VM:freeze', 'lock/VM:restore',
      'lock/VM:rewrite', 'lock/VM:snapshot', lock/fence-VM, 'lock/asked:VM', lock/failover, lock/quorum, lock/housekeeping,
      lock/fence, lock/configure, lock/notify, lock/night, lock/compare, 'lock/compare:portion', lock/drill]
    /var/lib/kisscluster: [ahead/VM, split-brain/VM, past/KIND/VM, overcommit/guests/VM, overcommit/memory, pair.saved,
      pair.failed, store-mounts, restored/, words/standby, words/maintenance, words/stopped/VM, words/unfinished/VM, words/generation/VM,
      words/drilled, same/VM, card/storage, card/production, kvm, met, good/, power/hold, power/wake, snapshot/VM, told/TOPIC.NAME,
      import.VM, drill, register/, screen/, definitions.git]
    links: [storage=up, production=up, ping=up, trace=up, unbroken=yes, steady=yes, starting=no, storage_ip=up, production_ip=up,
      lan=steady, silence=0.000]
  units:
    kc-adjust@.service: []
    kc-awake.service: []
    kc-demote@.service: []
    kc-drill.service: []
    kc-failover.path: []
    kc-failover.service: []
    kc-failover.timer: []
    kc-fence.service: []
    kc-heartbeat.service: []
    kc-housekeeping.path: []
    kc-housekeeping.service: []
    kc-housekeeping.timer: []
    kc-leave-tick.service: []
    kc-leave.service: []
    kc-migrate@.service: []
    kc-night.service: []
    kc-night.timer: []
    kc-notify.service: []
    kc-notify.timer: []
    kc-outdate@.service: []
    kc-pause.service: []
    kc-power-boot.service: []
    kc-power-leave.service: []
    kc-power-watch.service: []
    kc-power.service: []
    kc-power.timer: []
    kc-promote@.service: []
    kc-quorum.path: []
    kc-quorum.service: []
    kc-quorum.timer: []
    kc-rehearse.service: []
    kc-snapshot@.service: []
    kc-thaw@.service: []
    kc-vm-failed@.service: []
    kc-vm@.service: []
    kc-weigh.service: []
    kisscluster.target: [can be enabled]
    run-kisscluster.mount: []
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
version: '0.10'
