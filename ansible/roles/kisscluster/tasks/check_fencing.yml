---
# A value in the file of a pair without fence commands does not count: earlier releases wrote 30 there unasked.
- name: Check that the pair already has fence commands
  when:
    - kisscluster_fence | default('', true) | string | length > 0
    - kisscluster_fence_timeout | string | length == 0
  block:
    - name: Read the node's fence commands
      kisscluster.pair.settings:
        path: /etc/kisscluster/kisscluster.conf
      register: kisscluster_had

    - name: Refuse the first fence commands without a timeout
      ansible.builtin.assert:
        that: >-
          kisscluster_installed | map('extract', hostvars, 'kisscluster_had') | map(attribute='fences', default={})
          | select | list | length > 0
        fail_msg: >-
          The inventory gives this pair its first fence commands, so it must set kisscluster_fence_timeout. Nothing was changed.
          The value decides what happens while a fence command keeps failing.
          With 0, a node that loses power together with its management board stops all guests, until the power returns or
          you type kc-fence --confirm.
          With 30, the failover continues after 30 seconds; but if both networks fail and neither node reaches the other's
          board, both nodes run all guests, and the writes of one are lost.
          See /usr/share/doc/kisscluster/fencing.md.
        quiet: true
