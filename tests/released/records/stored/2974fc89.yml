# What 2974fc89 made of stored data. Made by tests/released/record.py, and never edited.
parts:
  configuration highest:
    accept_overcommit: 'no'
    backup: backup@nas.example.com:/srv/backup
    backup_at: 00:00 12:30 23:59
    backup_keep: {}
    backups: 10000
    battery_delay: 120.0
    cluster: The_longest-name-of-a-pair_is_32
    deadtime: 60.0
    failback: manual
    failback_after: 86400.0
    fence_timeout: 3600.0
    hang_timeout: 120.0
    hardware: 5
    interval: 10.0
    missing: ''
    mistake: ''
    nodes:
      a-very-long-name-of-a-node-that-has-sixty-three-letters-in-all: {fence: 'ipmitool -H 192.0.2.22 -f /etc/ipmi -U kc
          power off, or ''so'' # not a remark', name: a-very-long-name-of-a-node-that-has-sixty-three-letters-in-all, power_on: '',
        production: 192.0.2.12, storage: 10.0.0.2}
      me: node1
      node1: {fence: echo "off", name: node1, power_on: '', production: 192.0.2.11, storage: 10.0.0.1}
    pause: 3600.0
    ping: 223.255.255.255
    port: 65535
    prove_every: 7
    reserve: 16777216
    settle: 3600.0
    vms:
      fifteen_letters:
        accel: tcg
        backup: /srv/mail
        backup_at: 03:15 15:15
        backup_keep: {}
        backup_skip: {}
        backups: 10000
        boxed: false
        bridge: br0 br1 lan.100-a_b0123
        clock: localtime
        cpu: x86-64-v2
        cpus: 1024
        disk: ide
        extra: -device usb-tablet -smbios 'type=1,serial=a b'
        firmware: secureboot
        freeze: 'yes'
        generation: ''
        hardware: 5
        identity: 4c4c4544-0042-4b10-8053-b4c04f4a3132
        mac: 02:00:c0:ff:ee:04 fe:ff:ff:ff:ff:ff 52:54:00:12:34:56
        memory: 16777216
        name: fifteen_letters
        nic: rtl8139
        node: node1
        order: 1000000
        shown: ''
        slot: {}
        stop_timeout: 86400.0
        tpm: 'yes'
        vnc: 127.0.0.1:1
        watchdog: 'yes'
      mail:
        accel: kvm
        backup: ''
        backup_at: {}
        backup_keep: {}
        backup_skip: {}
        backups: null
        boxed: false
        bridge: br0 br1
        clock: utc
        cpu: host
        cpus: 2
        disk: scsi
        extra: ''
        firmware: bios
        freeze: 'yes'
        generation: ''
        hardware: 5
        identity: ''
        mac: 02:51:26:ac:48:00 02:51:26:ac:48:01
        memory: 4096
        name: mail
        nic: virtio
        node: node1
        order: 10
        shown: ''
        slot: {}
        stop_timeout: 120.0
        tpm: 'no'
        vnc: ''
        watchdog: 'no'
  configuration lowest:
    accept_overcommit: 'no'
    backup: 'no'
    backup_at: 00:00
    backup_keep: {}
    backups: 1
    battery_delay: 120.0
    cluster: a
    deadtime: 1.0
    failback: restart
    failback_after: 0.0
    fence_timeout: 0.0
    hang_timeout: 120.0
    hardware: 1
    interval: 0.1
    missing: ''
    mistake: ''
    nodes:
      '2': {fence: '', name: '2', power_on: '', production: 1.0.0.3, storage: 1.0.0.4}
      me: node1
      node1: {fence: '', name: node1, power_on: '', production: 1.0.0.1, storage: 1.0.0.2}
    pause: 0.0
    ping: 1.0.0.0
    port: 1
    prove_every: 7
    reserve: 0
    settle: 0.0
    vms:
      a:
        accel: kvm
        backup: 'no'
        backup_at: 00:00
        backup_keep: {}
        backup_skip: {}
        backups: 1
        boxed: false
        bridge: '0'
        clock: utc
        cpu: host
        cpus: 1
        disk: scsi
        extra: ''
        firmware: bios
        freeze: 'yes'
        generation: ''
        hardware: 1
        identity: b
        mac: 00:00:00:00:00:01
        memory: 16
        name: a
        nic: e1000e
        node: '2'
        order: 0
        shown: ''
        slot: {}
        stop_timeout: 1.0
        tpm: 'no'
        vnc: ''
        watchdog: 'no'
      b:
        accel: kvm
        backup: ''
        backup_at: {}
        backup_keep: {}
        backup_skip: {}
        backups: null
        boxed: false
        bridge: br0
        clock: utc
        cpu: host
        cpus: 1
        disk: virtio
        extra: ''
        firmware: bios
        freeze: 'yes'
        generation: ''
        hardware: 1
        identity: ''
        mac: 02:71:be:ef:f9:00
        memory: 16
        name: b
        nic: virtio
        node: node1
        order: 50
        shown: ''
        slot: {}
        stop_timeout: 120.0
        tpm: 'no'
        vnc: ''
        watchdog: 'no'
  configuration moving:
    accept_overcommit: 'no'
    backup: ''
    backup_at: 02:00
    backup_keep: {}
    backups: 14
    battery_delay: 86400.0
    cluster: office
    deadtime: 3.0
    failback: migrate
    failback_after: 600.0
    fence_timeout: null
    hang_timeout: 120.0
    hardware: 7
    interval: 0.5
    missing: node2
    mistake: ''
    nodes:
      me: node1
      node1: {fence: '', name: node1, power_on: ipmitool -H 192.0.2.21 -f /etc/ipmi -U kc power on, production: 192.0.2.11,
        storage: 10.0.0.1}
      node2: {fence: '', name: node2, power_on: 'wakeonlan 02:00:c0:ff:ee:02', production: 192.0.2.12, storage: 10.0.0.2}
    pause: 0.0
    ping: 192.0.2.1
    port: 5324
    prove_every: 7
    reserve: 256
    settle: 30.0
    vms:
      erp:
        accel: kvm
        backup: ''
        backup_at: {}
        backup_keep: {}
        backup_skip: {}
        backups: null
        boxed: false
        bridge: br0 br1
        clock: utc
        cpu: host
        cpus: 4
        disk: pvscsi
        extra: ''
        firmware: bios
        freeze: 'no'
        generation: ''
        hardware: 7
        identity: ''
        mac: 02:fc:51:ba:91:00 02:fc:51:ba:91:01
        memory: 8192
        name: erp
        nic: vmxnet3
        node: node1
        order: 50
        shown: ''
        slot: 192 161
        stop_timeout: 120.0
        tpm: 'no'
        vnc: ''
        watchdog: 'no'
      windows:
        accel: kvm
        backup: ''
        backup_at: {}
        backup_keep: {}
        backup_skip: {}
        backups: null
        boxed: false
        bridge: br0
        clock: localtime
        cpu: x86-64-v2
        cpus: 2
        disk: scsi
        extra: ''
        firmware: secureboot
        freeze: 'yes'
        generation: ''
        hardware: 6
        identity: ''
        mac: 02:e3:e7:85:9b:00
        memory: 4096
        name: windows
        nic: virtio
        node: node2
        order: 50
        shown: ''
        slot: {}
        stop_timeout: 120.0
        tpm: 'yes'
        vnc: ''
        watchdog: 'no'
  configuration plain:
    accept_overcommit: 'no'
    backup: ''
    backup_at: 02:00
    backup_keep: {}
    backups: 14
    battery_delay: 120.0
    cluster: demo
    deadtime: 3.0
    failback: migrate
    failback_after: 600.0
    fence_timeout: null
    hang_timeout: 120.0
    hardware: 1
    interval: 0.5
    missing: ''
    mistake: ''
    nodes:
      me: node1
      node1: {fence: '', name: node1, power_on: '', production: 192.0.2.11, storage: 10.0.0.1}
      node2: {fence: '', name: node2, power_on: '', production: 192.0.2.12, storage: 10.0.0.2}
    pause: 0.0
    ping: 192.0.2.1
    port: 5324
    prove_every: 7
    reserve: 256
    settle: 30.0
    vms:
      web1:
        accel: kvm
        backup: ''
        backup_at: {}
        backup_keep: {}
        backup_skip: {}
        backups: null
        boxed: false
        bridge: br0
        clock: utc
        cpu: host
        cpus: 2
        disk: scsi
        extra: ''
        firmware: bios
        freeze: 'yes'
        generation: ''
        hardware: 1
        identity: ''
        mac: 02:9f:a5:47:ed:00
        memory: 2048
        name: web1
        nic: virtio
        node: node1
        order: 50
        shown: ''
        slot: {}
        stop_timeout: 120.0
        tpm: 'no'
        vnc: ''
        watchdog: 'no'
  definitions:
    conf:
      mail: [node = node2, memory = 16, cpus = 1, 'bridge = br0, br1', 'mac = 02:00:c0:ff:ee:04, 02:00:c0:ff:ee:05', order
          = 10, stop_timeout = 60, disk = virtio, accel = tcg, 'vnc = 127.0.0.1:1', clock = localtime, extra = -device usb-tablet,
        watchdog = yes]
      shop: [node = node1, memory = 2048, cpus = 2, bridge = br0, 'mac = 52:54:00:12:34:56', identity = 4c4c4544-0042-4b10-8053-b4c04f4a3132,
        nic = e1000e, hardware = 3, cpu = x86-64-v2, firmware = uefi, tpm = yes, backup = /srv/shop, 'backup_at = 03:00,
          15:00', backups = 30]
      web1: [node = node1, memory = 2048, cpus = 2, bridge = br0, hardware = 8]
      wiki: [node = node1, memory = 2048, cpus = 2, bridge = br0, disk = pvscsi, nic = vmxnet3, hardware = 7, freeze = no,
        'slot = 192,']
    numbers:
      mail: {/dev/vg0/mail: 12, port: 7795}
      old: {/dev/vg0/old: 11, port: 7791}
      shop: {/dev/vg0/shop: 10, /dev/vg0/shop.1: 13, port: 7790}
      web1: {/dev/vg0/web1: 16, /dev/vg0/web1.1: 17, port: 7792}
      wiki: {/dev/vg0/wiki: 18, port: 7793}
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
  machines: {highest fifteen_letters: '-machine pc-q35-10.0,accel=tcg,smm=on -cpu qemu64,enforce,aes=on,pclmulqdq=on,pni=on,ssse3=on,cx16=on,sse4.1=on,sse4.2=on,popcnt=on,lahf-lm=on
      -smp 1024 -m 16777216 -uuid 4c4c4544-0042-4b10-8053-b4c04f4a3132 -rtc base=localtime,driftfix=slew -boot strict=on
      -machine pflash0=firmware,pflash1=variables -device VGA,addr=0x1 -serial chardev:serial -device ide-hd,bus=ide.0,drive=disk0,bootindex=1
      -device ide-hd,bus=ide.1,drive=disk1,bootindex=2 -device ide-cd,bus=ide.5,id=cd0 -device ide-cd,bus=ide.4,id=cd1 -device
      rtl8139,netdev=net0,mac=02:00:c0:ff:ee:04,romfile=,addr=0x8 -device rtl8139,netdev=net1,mac=fe:ff:ff:ff:ff:ff,romfile=,addr=0x9
      -device rtl8139,netdev=net2,mac=52:54:00:12:34:56,romfile=,addr=0xa -device pvpanic -action panic=exit-failure -device
      i6300esb,addr=0x5 -action watchdog=reset -device qemu-xhci,id=usb,addr=0x2 -device usb-tablet,bus=usb.0 -device virtio-rng-pci,rng=entropy,addr=0x4
      -device virtio-serial-pci,id=ports,addr=0x3 -device virtserialport,bus=ports.0,chardev=agent,name=org.qemu.guest_agent.0
      -device tpm-tis,tpmdev=tpm -device usb-tablet', highest mail: '-machine pc-q35-10.0,accel=kvm -cpu host -smp 2 -m
      4096 -uuid 6d61696c-0000-8000-8000-000000000000 -rtc base=utc,driftfix=slew -boot strict=on -serial chardev:serial
      -device virtio-scsi-pci,id=scsi0,iothread=thread0,addr=0x10 -device scsi-hd,bus=scsi0.0,drive=disk0,bootindex=1 -device
      virtio-scsi-pci,id=scsi1,iothread=thread1,addr=0x11 -device scsi-hd,bus=scsi1.0,drive=disk1,bootindex=2 -device ide-cd,bus=ide.5,id=cd0
      -device ide-cd,bus=ide.4,id=cd1 -device virtio-net-pci,rx_queue_size=1024,mq=on,netdev=net0,mac=02:51:26:ac:48:00,romfile=,addr=0x8
      -device virtio-net-pci,rx_queue_size=1024,mq=on,netdev=net1,mac=02:51:26:ac:48:01,romfile=,addr=0x9 -device pvpanic
      -action panic=exit-failure -device virtio-rng-pci,rng=entropy,addr=0x4 -device virtio-serial-pci,id=ports,addr=0x3
      -device virtserialport,bus=ports.0,chardev=agent,name=org.qemu.guest_agent.0', lowest a: '-machine pc-q35-7.2,accel=kvm
      -cpu host -smp 1 -m 16 -uuid 62000000-0000-8000-8000-000000000000 -rtc base=utc,driftfix=slew -boot strict=on -serial
      chardev:serial -device virtio-scsi-pci,id=scsi -device scsi-hd,bus=scsi.0,drive=disk0,bootindex=1 -device scsi-hd,bus=scsi.0,drive=disk1,bootindex=2
      -device ide-cd,bus=ide.5,id=cd0 -device ide-cd,bus=ide.4,id=cd1 -device e1000e,netdev=net0,mac=00:00:00:00:00:01,romfile=
      -device pvpanic -action panic=exit-failure', lowest b: '-machine pc-q35-7.2,accel=kvm -cpu host -smp 1 -m 16 -uuid
      62000000-0000-8000-8000-000000000000 -rtc base=utc,driftfix=slew -boot strict=on -serial chardev:serial -device virtio-blk-pci,drive=disk0,bootindex=1
      -device virtio-blk-pci,drive=disk1,bootindex=2 -device ide-cd,bus=ide.5,id=cd0 -device ide-cd,bus=ide.4,id=cd1 -device
      virtio-net-pci,netdev=net0,mac=02:71:be:ef:f9:00,romfile= -device pvpanic -action panic=exit-failure', moving erp: '-machine
      pc-q35-10.0,accel=kvm -cpu host -smp 4 -m 8192 -uuid 65727000-0000-8000-8000-000000000000 -rtc base=utc,driftfix=slew
      -boot strict=on -serial chardev:serial -device pvscsi,id=scsi0,addr=0x10 -device scsi-hd,bus=scsi0.0,scsi-id=0,drive=disk0,bootindex=1
      -device scsi-hd,bus=scsi0.0,scsi-id=1,drive=disk1,bootindex=2 -device ide-cd,bus=ide.5,id=cd0 -device ide-cd,bus=ide.4,id=cd1
      -device pcie-root-port,id=port0,chassis=1,slot=192,addr=0x8 -device vmxnet3,netdev=net0,mac=02:fc:51:ba:91:00,romfile=,bus=port0
      -device pcie-root-port,id=port1,chassis=2,slot=161,addr=0x9 -device vmxnet3,netdev=net1,mac=02:fc:51:ba:91:01,romfile=,bus=port1
      -device pvpanic -action panic=exit-failure -device virtio-rng-pci,rng=entropy,addr=0x4 -device virtio-serial-pci,id=ports,addr=0x3
      -device virtserialport,bus=ports.0,chardev=agent,name=org.qemu.guest_agent.0 -device vmgenid,guid=65727000-0000-8000-8000-000000000000',
    moving windows: '-machine pc-q35-7.2,accel=kvm,hpet=off,smm=on -cpu qemu64,enforce,aes=on,pclmulqdq=on,pni=on,ssse3=on,cx16=on,sse4.1=on,sse4.2=on,popcnt=on,lahf-lm=on,hv-relaxed,hv-vapic,hv-spinlocks=0x1fff,hv-vpindex,hv-runtime,hv-synic,hv-stimer,hv-reset,hv-time,hv-ipi,hv-tlbflush
      -smp 2 -m 4096 -uuid 77696e64-6f77-8730-8000-000000000000 -rtc base=localtime,driftfix=slew -boot strict=on -machine
      pflash0=firmware,pflash1=variables -serial chardev:serial -device virtio-scsi-pci,id=scsi0,iothread=thread0,addr=0x10
      -device scsi-hd,bus=scsi0.0,drive=disk0,bootindex=1 -device virtio-scsi-pci,id=scsi1,iothread=thread1,addr=0x11 -device
      scsi-hd,bus=scsi1.0,drive=disk1,bootindex=2 -device ide-cd,bus=ide.5,id=cd0 -device ide-cd,bus=ide.4,id=cd1 -device
      virtio-net-pci,rx_queue_size=1024,mq=on,netdev=net0,mac=02:e3:e7:85:9b:00,romfile=,addr=0x8 -device pvpanic -action
      panic=exit-failure -device virtio-rng-pci,rng=entropy,addr=0x4 -device virtio-serial-pci,id=ports,addr=0x3 -device
      virtserialport,bus=ports.0,chardev=agent,name=org.qemu.guest_agent.0 -device tpm-tis,tpmdev=tpm -device vmgenid,guid=77696e64-6f77-8730-8000-000000000000',
    plain web1: '-machine pc-q35-7.2,accel=kvm -cpu host -smp 2 -m 2048 -uuid 77656231-0000-8000-8000-000000000000 -rtc
      base=utc,driftfix=slew -boot strict=on -serial chardev:serial -device virtio-scsi-pci,id=scsi -device scsi-hd,bus=scsi.0,drive=disk0,bootindex=1
      -device scsi-hd,bus=scsi.0,drive=disk1,bootindex=2 -device ide-cd,bus=ide.5,id=cd0 -device ide-cd,bus=ide.4,id=cd1
      -device virtio-net-pci,netdev=net0,mac=02:9f:a5:47:ed:00,romfile= -device pvpanic -action panic=exit-failure'}
samples: 2974fc89
version: '0.5'
