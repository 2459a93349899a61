---
# A user's playbook from the time of 0.3. node.sh sets up the node.
- hosts: localhost
  gather_facts: false
  tasks:
    - kisscluster.pair.look: {lib: "{{ playbook_dir }}/lib"}
      register: look
    - kisscluster.pair.plan:
        folder: "{{ playbook_dir }}/definitions"
        seen: {node1: "{{ look.resources }}", node2: "{{ look.resources }}"}
        machines: ["{{ look.machine }}"]
        there: "{{ look.definitions }}"
        pool: "{{ playbook_dir }}/disks"
        first_port: 7790
        first_minor: 10
      register: plan
    - kisscluster.pair.check:
        look: "{{ look }}"
        vms: "{{ plan.vms }}"
        absent: "{{ plan.absent }}"
        node: node1
        lib: "{{ playbook_dir }}/lib"
        refuse: false
      register: check
    - kisscluster.pair.disk: {path: "{{ plan.vms[0].disks[0].path }}", size: "{{ plan.vms[0].disks[0].whole }}"}
      register: disk
    - kisscluster.pair.resource: {name: new, volumes: [0]}
      register: resource
    - kisscluster.pair.pieces: {name: new, copies: "{{ plan.vms[0].copies }}"}
      register: pieces
    - kisscluster.pair.grow: {name: old, volume: 0, size: 8388608, home: true}
      register: grow
    - ansible.builtin.raw: >-
        printf %s {{ dict(look=look, plan=plan, check=check, disk=disk, resource=resource, pieces=pieces, grow=grow)
        | to_json | quote }} > {{ playbook_dir | quote }}/results
