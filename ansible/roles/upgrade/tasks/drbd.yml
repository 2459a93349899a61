---
- name: Look at the disks of both nodes
  ansible.builtin.import_tasks: ../../kisscluster/tasks/ssds.yml

- name: Set DRBD's options for speed, except for the administrator's
  kisscluster.pair.drbd_speed:
    path: /etc/drbd.d/global_common.conf
    ssds: "{{ kisscluster_disk_kinds.results | map(attribute='ssds') is all }}"
  register: upgrade_speed

- name: Report why DRBD's options for speed were not added
  ansible.builtin.debug:
    msg: "{{ upgrade_speed.skipped_because }}. Set al-extents and max-buffers by hand: see /usr/share/doc/kisscluster/NEWS.Debian.gz."
  when: upgrade_speed.skipped_because | length > 0

# kc-adjust could disturb a migration, so only an emptied node runs it. The nodes need not agree on these options.
# After a failure kc-doctor reports the difference, and the next boot applies them.
- name: Apply DRBD's options # noqa: no-handler
  ansible.builtin.shell: |
    cd /etc/kisscluster/vm || exit 0
    for file in [A-Za-z0-9]*.conf; do
      test ! -e "$file" || {{ 'kc-adjust -q' if upgrade_has_work | bool else 'drbdadm disk-options' }} \
        "$(basename "$file" .conf)"
    done
  changed_when: true
  failed_when: false
  when: upgrade_speed is changed
