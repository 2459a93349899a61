---
- name: Check that the interfaces exist
  ansible.builtin.assert:
    that:
      - kisscluster_production_interface in kisscluster_interfaces
      - kisscluster_storage_interface in kisscluster_interfaces
    fail_msg: >-
      kisscluster_production_interface is "{{ kisscluster_production_interface }}", kisscluster_storage_interface is
      "{{ kisscluster_storage_interface }}"; this machine has {{ kisscluster_interfaces | join(', ') }}.
    quiet: true
  vars:
    kisscluster_interfaces: "{{ kisscluster_ip.stdout | from_json | map(attribute='ifname') | list }}"

# The role's files do not define a bond, a bridge or a VLAN that is named as the interface, so it would be gone after a
# reboot. The exception is ifupdown, which creates a VLAN from a name such as eno1.10.
- name: Check that the interfaces are network cards
  ansible.builtin.assert:
    that:
      - kisscluster_kind in kisscluster_cards or kisscluster_network == 'ifupdown' and kisscluster_this.ifname == kisscluster_dotted
      - kisscluster_above not in ['bond', 'team']
    fail_msg: >-
      kisscluster_{{ item }}_interface is {{ kisscluster_this.ifname }},
      {{ 'a port of a ' ~ kisscluster_above if kisscluster_kind in kisscluster_cards else 'of the kind ' ~ kisscluster_kind }}:
      expected a network card, because kisscluster_network: {{ kisscluster_network }} sets up no other kind.
      {% if kisscluster_dotted %}
      Set kisscluster_{{ item }}_interface: {{ kisscluster_this.link }} and
      kisscluster_{{ item }}_vlan: {{ kisscluster_this.linkinfo.info_data.id }}.
      {% else %}
      Set kisscluster_network: leave, and configure the bridge and the addresses yourself: docs/networks.md has an example.
      {% endif %}
    quiet: true
  loop: [production, storage]
  vars:
    # the kernel's link kinds; an Ethernet card has no kind
    kisscluster_cards: ["", dsa, ipoib, veth]
    kisscluster_all: "{{ kisscluster_ip.stdout | from_json }}"
    kisscluster_name: "{{ lookup('ansible.builtin.vars', 'kisscluster_' ~ item ~ '_interface') }}"
    kisscluster_this: "{{ kisscluster_all | selectattr('ifname', 'equalto', kisscluster_name) | first }}"
    kisscluster_kind: "{{ kisscluster_this.linkinfo.info_kind | default('') }}"
    kisscluster_above: "{{ kisscluster_this.linkinfo.info_slave_kind | default('') }}"
    kisscluster_below: >-
      {{ kisscluster_all | selectattr('ifname', 'equalto', kisscluster_this.link | default('')) | first | default({}) }}
    kisscluster_on_card: "{{ kisscluster_below.ifname is defined and kisscluster_below.linkinfo.info_kind | default('') in kisscluster_cards }}"
    # ifupdown's name for a VLAN on a card
    kisscluster_dotted: >-
      {{ kisscluster_this.link ~ '.' ~ kisscluster_this.linkinfo.info_data.id
         if kisscluster_kind == 'vlan' and kisscluster_on_card | bool else '' }}

# systemd-networkd sorts its files by name and uses the first match
- name: Check that no file of systemd-networkd takes precedence
  ansible.builtin.assert:
    that: (kisscluster_theirs | basename) >= kisscluster_ours
    fail_msg: >-
      systemd-networkd sets up {{ item }} from {{ kisscluster_theirs }}, and would ignore {{ kisscluster_ours }},
      which sorts later. Rename the first file to 50-{{ item }}.network, or remove it.
    quiet: true
  loop: "{{ [kisscluster_production_interface, kisscluster_storage_interface] }}"
  when:
    - kisscluster_network == 'networkd'
    - kisscluster_theirs | length > 0
  vars:
    kisscluster_ours: 10-kisscluster-{{ item }}.network
    kisscluster_index: >-
      {{ kisscluster_ip.stdout | from_json | selectattr('ifname', 'equalto', item) | map(attribute='ifindex') | first }}
    kisscluster_theirs: >-
      {{ kisscluster_networkd.stdout | regex_findall('(?m)/' ~ kisscluster_index ~ ':NETWORK_FILE=(.+)$') | first | default('') }}

- name: Check that the IPv6 addresses can be kept
  ansible.builtin.assert:
    that: not kisscluster_lan.leased or kisscluster_lan.interface == kisscluster_bridge
    fail_msg: >-
      {{ kisscluster_lan.interface }} has its only IPv6 address from DHCPv6, which kisscluster_network: ifupdown would lose.
      Set kisscluster_network: networkd, or give the interface a static IPv6 address or none.
    quiet: true
  when: kisscluster_network == 'ifupdown'

- name: Check that the IPv4 addresses can be kept
  ansible.builtin.assert:
    that: kisscluster_lan.leases | length == 0 or kisscluster_lan.interface == kisscluster_bridge
    fail_msg: >-
      {{ kisscluster_lan.interface }} has {{ kisscluster_lan.leases | join(', ') }} from DHCP besides the production address
      {{ kisscluster_production }}, and would lose it. Let Ansible connect to {{ kisscluster_production }}, and remove the DHCP
      address: ip address delete {{ kisscluster_lan.leases | first | default('') }} dev {{ kisscluster_lan.interface }}
    quiet: true

- name: Check that no other interface loses its addresses
  ansible.builtin.assert:
    that: kisscluster_lost | length == 0
    fail_msg: >-
      {{ kisscluster_lost | join(', ') }} would have no address after the next boot:
      {% if kisscluster_network == 'networkd' %}
      ifupdown, which sets it up, will be disabled. Write a file for it in /etc/systemd/network and run
      networkctl reload; or choose kisscluster_network: ifupdown.
      {% else %}
      /etc/network/interfaces will be replaced. Move the interface's lines into a file in /etc/network/interfaces.d.
      {% endif %}
    quiet: true
  vars:
    kisscluster_lost: "{{ lookup('ansible.builtin.template', 'lost.yml.j2') | from_yaml or [] }}"
