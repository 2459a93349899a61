---
- name: Get the speed of the storage link
  ansible.builtin.shell: |
    set -- $(ip -oneline address show to {{ kisscluster_storage }}/32)
    cat "/sys/class/net/$2/speed"
  register: kisscluster_speed
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the options of DRBD that an installation keeps
  kisscluster.pair.drbd_speed:
    path: /etc/drbd.d/global_common.conf
  register: kisscluster_common
  changed_when: false
  check_mode: true

- name: Choose DRBD's secret
  ansible.builtin.import_tasks: drbd_secret.yml

- name: Write DRBD's global and common options
  ansible.builtin.template:
    src: global_common.conf.j2
    dest: /etc/drbd.d/global_common.conf
    mode: "{{ '0600' if kisscluster_authentication else '0644' }}"
    # the tools of DRBD 8.4, whatever module is loaded
    validate: /lib/drbd/drbdadm-84 -c %s dump
  diff: false # it would show the secret
  notify: Apply DRBD's options

- name: Use checksums for resyncs where they are faster
  ansible.builtin.import_tasks: checksums.yml
  when:
    - kisscluster_absent | length == 0
    - inventory_hostname == ansible_play_batch | first

# drbd.service would bring up all disks by itself. It is not stopped, because that would take disks from running guests.
- name: Disable drbd.service
  ansible.builtin.systemd:
    name: drbd.service
    enabled: false
  register: kisscluster_drbd_service
  failed_when: kisscluster_drbd_service is failed and not ansible_check_mode
