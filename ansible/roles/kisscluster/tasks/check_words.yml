---
# Ansible's `choices` would refuse capital letters. Each use of these variables converts them to lower case.
- name: Check the variables that take a word from a list
  ansible.builtin.fail:
    msg: "{{ item.key }} is {{ lookup('ansible.builtin.vars', item.key) }}: expected one of {{ item.value | join(', ') }}."
  loop: "{{ kisscluster_words | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
  when: lookup('ansible.builtin.vars', item.key, default=item.value[0]) | lower not in item.value
