---
- name: Add DRBD's options for speed, unless they are set
  kisscluster.pair.drbd_speed:
    path: /etc/drbd.d/global_common.conf
  register: upgrade_speed

- name: Report why DRBD's options for speed were not added
  ansible.builtin.debug:
    msg: "{{ upgrade_speed.skipped_because }}. Set al-extents and max-buffers by hand: see /usr/share/doc/kisscluster/drbd.md."
  when: upgrade_speed.skipped_because | length > 0

# The node is empty, so this disturbs no migration. The nodes need not agree on these options, and stay connected.
# After a failure kc-doctor reports the difference, and the next boot applies them.
- name: Apply DRBD's options # noqa: no-handler
  ansible.builtin.shell: |
    cd /etc/kisscluster/vm || exit 0
    for file in [A-Za-z0-9]*.conf; do
      test ! -e "$file" || kc-adjust -q "$(basename "$file" .conf)"
    done
  changed_when: true
  failed_when: false
  when: upgrade_speed is changed
