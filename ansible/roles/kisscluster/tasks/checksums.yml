---
# The nodes must agree on checksums, so one host changes both, also with --limit.
- name: Find out whether checksums would shorten resyncs
  kisscluster.pair.drbd_checksums:
    volume_group: "{{ hostvars[item].kisscluster_volume_group | default('vg0') }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups['kisscluster'] }}"
  register: kisscluster_hashing

- name: Change the checksums of resyncs
  vars:
    kisscluster_obstacles: "{{ kisscluster_hashing.results | map(attribute='obstacle') | select | unique | list }}"
    kisscluster_hashed: "{{ kisscluster_hashing.results | map(attribute='enabled') | list }}"
    kisscluster_hash: >-
      {{ {'always': true, 'never': false,
          'auto': kisscluster_hashed is any or kisscluster_hashing.results | map(attribute='faster') is all}
         [kisscluster_resync_checksums | default('auto') | lower] }}
  when: kisscluster_hashed != [kisscluster_hash | bool] * 2
  block:
    - name: Set the checksums of resyncs on both nodes
      kisscluster.pair.drbd_checksums:
        enabled: "{{ kisscluster_hash | bool }}"
      delegate_to: "{{ item }}"
      loop: "{{ groups['kisscluster'] }}"
      when: kisscluster_obstacles | length == 0

    - name: Report why the checksums of resyncs stay as they are
      ansible.builtin.debug:
        msg: "The checksums of resyncs stay as they are for now: {{ kisscluster_obstacles | join('; ') }}."
      when: kisscluster_obstacles | length > 0
