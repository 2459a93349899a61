node: node1
disks: [20G, 100G]
import: [none, /srv/images/files.qcow2]
