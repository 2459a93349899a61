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
    - upgrade_deb | length == 0
    - not ansible_check_mode

- name: List the versions of the package kisscluster
  kisscluster.pair.package_source:
    update: "{{ upgrade_deb | length == 0 }}"
  register: upgrade_listed
  when: upgrade_source is skipped

- name: Record the versions
  ansible.builtin.set_fact:
    upgrade_versions: "{{ upgrade_listed if upgrade_source is skipped else upgrade_source }}"

# A package file is installed by a task of its own, so apt keeps the installed version
- name: Choose the version
  ansible.builtin.set_fact:
    upgrade_choice: >-
      {{ {'version': upgrade_versions.installed, 'refusal': '', 'note': ''} if upgrade_deb | length > 0
         else dict(ansible_play_batch | zip(ansible_play_batch | map('extract', hostvars, 'upgrade_versions')))
              | kisscluster.pair.version_to_upgrade_to }}

- name: Check that both nodes get the same version
  ansible.builtin.assert:
    that: upgrade_choice.refusal | length == 0
    fail_msg: "{{ upgrade_choice.refusal }}"
    quiet: true

- name: Report the version
  ansible.builtin.debug:
    msg: "{{ upgrade_choice.note }}"
  when: upgrade_choice.note | length > 0
