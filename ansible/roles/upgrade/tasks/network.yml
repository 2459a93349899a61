---
# Releases before 0.5 left a card's old stanza in force. Only files change here.
- name: Leave one manager for each network card
  kisscluster.pair.network:
  register: upgrade_network

- name: Report the changed network files
  ansible.builtin.debug:
    msg: "{{ upgrade_network.notices }}"
  when: upgrade_network.notices | length > 0
