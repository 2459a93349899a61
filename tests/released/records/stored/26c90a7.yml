# What 26c90a7 made of stored data. Made by tests/released/record.py, and never edited.
parts:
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
  kept:
    ahead: [web2]
    decision: hold
    stopped: [web1]
samples: fa2b053f
version: '0.1'
