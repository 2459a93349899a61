kisscluster:
  hosts:
    node1:                                # becomes its host name
      ansible_host: 192.0.2.11
      kisscluster_production: 192.0.2.11  # the address that it has on the LAN
      kisscluster_storage: 10.0.0.1       # a new address for the direct cable
      kisscluster_disks: [/dev/disk/by-id/EMPTY_DISK]
    node2:
      ansible_host: 192.0.2.12
      kisscluster_production: 192.0.2.12
      kisscluster_storage: 10.0.0.2
      kisscluster_disks: [/dev/disk/by-id/EMPTY_DISK]
  vars:
    kisscluster_cluster: demo             # the pair's name
    kisscluster_ping: 192.0.2.1           # the switch or the router
    kisscluster_network: ifupdown
    kisscluster_storage_interface: CARD   # the card with the direct cable, such as eno2
    kisscluster_deb: "{{ inventory_dir }}/build/deb/kisscluster.deb"
    ansible_user: root
    ansible_python_interpreter: /usr/bin/python3
