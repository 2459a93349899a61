---
# The role upgrade imports this file.
- name: Use checksums for resyncs where they are faster
  ansible.builtin.import_tasks: checksums.yml

- name: Keep the guests fast during resyncs
  ansible.builtin.import_tasks: queue.yml
