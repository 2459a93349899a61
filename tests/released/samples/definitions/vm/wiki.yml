node: node1
disks: [40G]
hardware: 7
disk: pvscsi
nic: vmxnet3
slot: [192]
freeze: no
