---
- name: Get the speed of the storage link
  ansible.builtin.shell: |
    set -- $(ip -oneline address show to {{ kisscluster_storage }}/32)
    cat "/sys/class/net/$2/speed"
  register: kisscluster_speed
  changed_when: false
  failed_when: false
  check_mode: false

- name: Choose DRBD's secret
  ansible.builtin.import_tasks: drbd_secret.yml

- name: Write DRBD's global and common options
  kisscluster.pair.drbd_common:
    path: /etc/drbd.d/global_common.conf
    cable: "{{ kisscluster_cable }}"
    agreed: "{{ kisscluster_agreed }}"
  notify: Apply DRBD's options

- name: Adapt the resyncs to the hardware
  ansible.builtin.import_tasks: resyncs.yml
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
