# Definitions, and the files and disks that the collection of 08077b03 makes of them on two empty nodes
definitions:
  erp:
    backup: false
    backup_at: ['03:00', '15:00']
    bridge: [br0]
    cpus: 2
    disk: pvscsi
    disks: [20G]
    extra: '-smbios ''type=1,serial=a "b" #1'''
    freeze: false
    import:
    - {file: /i/a.vmdk, format: vmdk}
    mac: ['00:50:56:81:00:09']
    memory: 2048
    nic: vmxnet3
    node: node1
    slot: [192]
    stop_timeout: 1.5
  old: {state: absent}
  shop:
    bridge: br0
    cpus: 2
    disks: [512M, 2T]
    memory: 2048
    node: node1
    was: web0
  slow:
    accel: tcg
    bridge: br0
    cpus: 2
    disks: [20G]
    extra: |-
      -device a,b=c
      -device d
    memory: 2048
    node: node1
    vnc: 127.0.0.1:1,password=on
  web1:
    bridge: br0
    cpus: 2
    disks: [20G]
    memory: 2048
    node: node1
  win.11:
    bridge: br0
    clock: localtime
    cpus: 2
    disks: [20G]
    firmware: secureboot
    iso: /srv/w.iso
    memory: 8G
    node: node2
    tpm: true
    vnc: socket
    watchdog: false
disks: {/dev/vg0/erp: 21475885056, /dev/vg0/shop.1: 2199091412992, /dev/vg0/slow: 21475885056, /dev/vg0/web0: 537919488,
  /dev/vg0/web1: 21475885056, /dev/vg0/win.11: 21475885056, /dev/vg0/win.11.firmware: 5242880, /dev/vg0/win.11.tpm: 5242880}
files:
  erp.conf: |
    node = node1
    memory = 2048
    cpus = 2
    bridge = br0,
    mac = 00:50:56:81:00:09,
    stop_timeout = 1.5
    disk = pvscsi
    extra = """-smbios 'type=1,serial=a "b" #1'"""
    nic = vmxnet3
    hardware = 7
    backup = no
    backup_at = 03:00, 15:00
    freeze = no
    slot = 192,
  erp.res: |
    # Written by kisscluster.pair.vms, again at its next run.
    resource erp {
      protocol C;
      disk { fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }
      options { on-no-data-accessible suspend-io; }
      net { ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
            after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect; }
      handlers {
        fence-peer "/usr/bin/kc-fence-peer";
        unfence-peer "touch /run/kisscluster/wake/failover";
        split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
        local-io-error "touch /run/kisscluster/wake/failover";
        before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
      }
      volume 0 { device minor 12; disk /dev/vg0/erp; meta-disk internal; }
      on node1 { address 10.0.0.1:7792; }
      on node2 { address 10.0.0.2:7792; }
    }
  numbers.yml: |
    # Written by kisscluster.pair.plan: the DRBD ports and minors of the VMs. Commit it; change nothing in it.
    erp:
      disks:
      - minor: 12
        path: /dev/vg0/erp
      hardware: 7
      import:
      - file: /i/a.vmdk
        format: vmdk
      port: 7792
    old:
      disks:
      - minor: 11
        path: /dev/vg0/old
      port: 7791
    shop:
      cpu: x86-64-v2
      disks:
      - minor: 10
        path: /dev/vg0/web0
      - minor: 13
        path: /dev/vg0/shop.1
      hardware: 4
      identity: web0
      port: 7790
      was: web0
    slow:
      cpu: x86-64-v3
      disks:
      - minor: 20
        path: /dev/vg0/slow
      hardware: 2
      port: 7795
    web1:
      disks:
      - minor: 14
        path: /dev/vg0/web1
      hardware: 7
      port: 7793
    win.11:
      disks:
      - minor: 15
        path: /dev/vg0/win.11
      firmware:
        minor: 16
        path: /dev/vg0/win.11.firmware
      hardware: 7
      port: 7794
      tpm:
        minor: 17
        path: /dev/vg0/win.11.tpm
  shop.conf: |
    node = node1
    memory = 2048
    cpus = 2
    bridge = br0
    identity = web0
    hardware = 4
    cpu = x86-64-v2
  shop.res: |
    # Written by kisscluster.pair.vms, again at its next run.
    resource shop {
      protocol C;
      disk { fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }
      options { on-no-data-accessible suspend-io; }
      net { ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
            after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect; }
      handlers {
        fence-peer "/usr/bin/kc-fence-peer";
        unfence-peer "touch /run/kisscluster/wake/failover";
        split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
        local-io-error "touch /run/kisscluster/wake/failover";
        before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
      }
      volume 0 { device minor 10; disk /dev/vg0/web0; meta-disk internal; }
      volume 1 { device minor 13; disk /dev/vg0/shop.1; meta-disk internal; }
      on node1 { address 10.0.0.1:7790; }
      on node2 { address 10.0.0.2:7790; }
    }
  slow.conf: |
    node = node1
    memory = 2048
    cpus = 2
    bridge = br0
    accel = tcg
    vnc = "127.0.0.1:1,password=on"
    extra = """-device a,b=c
    -device d"""
    hardware = 2
  slow.res: |
    # Written by kisscluster.pair.vms, again at its next run.
    resource slow {
      protocol C;
      disk { fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }
      options { on-no-data-accessible suspend-io; }
      net { ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
            after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect; }
      handlers {
        fence-peer "/usr/bin/kc-fence-peer";
        unfence-peer "touch /run/kisscluster/wake/failover";
        split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
        local-io-error "touch /run/kisscluster/wake/failover";
        before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
      }
      volume 0 { device minor 20; disk /dev/vg0/slow; meta-disk internal; }
      on node1 { address 10.0.0.1:7795; }
      on node2 { address 10.0.0.2:7795; }
    }
  web1.conf: |
    node = node1
    memory = 2048
    cpus = 2
    bridge = br0
    hardware = 7
  web1.res: |
    # Written by kisscluster.pair.vms, again at its next run.
    resource web1 {
      protocol C;
      disk { fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }
      options { on-no-data-accessible suspend-io; }
      net { ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
            after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect; }
      handlers {
        fence-peer "/usr/bin/kc-fence-peer";
        unfence-peer "touch /run/kisscluster/wake/failover";
        split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
        local-io-error "touch /run/kisscluster/wake/failover";
        before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
      }
      volume 0 { device minor 14; disk /dev/vg0/web1; meta-disk internal; }
      on node1 { address 10.0.0.1:7793; }
      on node2 { address 10.0.0.2:7793; }
    }
  win.11.conf: |
    node = node2
    memory = 8G
    cpus = 2
    bridge = br0
    vnc = socket
    clock = localtime
    watchdog = no
    hardware = 7
    firmware = secureboot
    tpm = yes
  win.11.res: |
    # Written by kisscluster.pair.vms, again at its next run.
    resource win.11 {
      protocol C;
      disk { fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }
      options { on-no-data-accessible suspend-io; }
      net { ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
            after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect; }
      handlers {
        fence-peer "/usr/bin/kc-fence-peer";
        unfence-peer "touch /run/kisscluster/wake/failover";
        split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
        local-io-error "touch /run/kisscluster/wake/failover";
        before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
      }
      volume 0 { device minor 15; disk /dev/vg0/win.11; meta-disk internal; }
      volume 100 { device minor 16; disk /dev/vg0/win.11.firmware; meta-disk internal; }
      volume 101 { device minor 17; disk /dev/vg0/win.11.tpm; meta-disk internal; }
      on node1 { address 10.0.0.1:7794; }
      on node2 { address 10.0.0.2:7794; }
    }
numbers before:
  old:
    disks:
    - {minor: 11, path: /dev/vg0/old}
    port: 7791
  slow:
    cpu: x86-64-v3
    disks:
    - {minor: 20, path: /dev/vg0/slow}
    hardware: 2
    port: 7795
  web0:
    cpu: x86-64-v2
    disks:
    - {minor: 10, path: /dev/vg0/web0}
    hardware: 4
    port: 7790
