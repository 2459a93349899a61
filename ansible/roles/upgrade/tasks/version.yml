---
# This runs once, for both nodes together. The second node gets this version even if a newer one appears meanwhile.
- name: Check that the package has one source
  ansible.builtin.assert:
    that: upgrade_deb | length == 0 or upgrade_repository | length == 0
    fail_msg: Both kisscluster_repository and a package file ({{ upgrade_deb }}) are set. Remove one of them.
    quiet: true

- name: Add the repository
  kisscluster.pair.package_source:
    url: "{{ upgrade_repository }}"
    key: "{{ lookup('ansible.builtin.file', upgrade_repository_key) if upgrade_repository_key else '' }}"
  register: upgrade_source
  when: upgrade_repository | length > 0

- name: Update the lists of the node's own package sources
  ansible.builtin.apt:
    update_cache: true
  changed_when: false
  when:
    - upgrade_source is skipped
    - not ansible_check_mode

- name: List the versions of the package kisscluster
  kisscluster.pair.package_source:
    update: "{{ upgrade_deb | length == 0 }}"
  register: upgrade_listed
  when: upgrade_source is skipped

- name: Record the versions
  ansible.builtin.set_fact:
    upgrade_versions: "{{ upgrade_listed if upgrade_source is skipped else upgrade_source }}"

# A package file may still make the nodes alike, so each then takes what its own package sources offer
- name: Choose the version
  ansible.builtin.set_fact:
    upgrade_choice: >-
      {{ dict(upgrade_alike | zip(upgrade_alike | map('extract', hostvars, 'upgrade_versions')))
         | kisscluster.pair.version_to_upgrade_to }}
  vars:
    upgrade_alike: "{{ [inventory_hostname] if upgrade_deb | length > 0 else ansible_play_batch }}"

- name: Check that both nodes get the same version
  ansible.builtin.assert:
    that: upgrade_choice.refusal | length == 0
    fail_msg: "{{ upgrade_choice.refusal }}"
    quiet: true

- name: Report the version
  ansible.builtin.debug:
    msg: "{{ upgrade_choice.note }}"
  when: upgrade_deb | length == 0 or upgrade_version != upgrade_versions.installed
