---
# DRBD sends these options to the peer's kernel, so both files change or neither. checksums.yml has looked at the disks.
- name: Adapt the queue of resyncs to the disks
  vars:
    kisscluster_ssds: "{{ kisscluster_hashing.results | map(attribute='ssds') is all }}"
  block:
    - name: Check the queue of resyncs
      kisscluster.pair.drbd_queue:
        ssds: "{{ kisscluster_ssds }}"
      delegate_to: "{{ item }}"
      loop: "{{ groups['kisscluster'] }}"
      register: kisscluster_queues
      check_mode: true
      changed_when: false

    - name: Set the queue of resyncs on both nodes
      kisscluster.pair.drbd_queue:
        ssds: "{{ kisscluster_ssds }}"
      delegate_to: "{{ item }}"
      loop: "{{ groups['kisscluster'] }}"
      when:
        - kisscluster_queues.results | map(attribute='ours') is all
        - kisscluster_queues.results | map(attribute='outdated') is any

    - name: Show the queue of resyncs
      ansible.builtin.debug:
        msg: >-
          Resyncs use {{ kisscluster_queues.results[0].choice if kisscluster_queues.results | map(attribute='ours') is all
          else 'your own settings for their queue' }}.
