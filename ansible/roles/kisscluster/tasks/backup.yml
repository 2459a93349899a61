---
# The role never makes up a password. It has to come from outside, so that a copy survives the loss of both nodes.
- name: Read the password of the backups
  ansible.builtin.slurp:
    src: /etc/kisscluster/backup.password
  register: kisscluster_had_password
  failed_when: false
  no_log: true

- name: Set up restic
  when: kisscluster_restic_passwords | length > 0 or kisscluster_backup | string is match('restic:')
  vars:
    kisscluster_restic_passwords: >-
      {{ ([kisscluster_backup_password | string]
          + kisscluster_installed | map('extract', hostvars, 'kisscluster_had_password')
            | map(attribute='content', default='') | map('b64decode') | list)
         | map('trim') | select | unique(case_sensitive=true) | list }}
  block:
    # Up to release 0.3, restic:/FOLDER meant an ssh store on a host of that name. It still does without a password.
    - name: Require a password for the backups
      ansible.builtin.fail:
        msg: >-
          kisscluster_backup_password is missing: expected the password of the restic repository.
          Keep a copy outside the two nodes: without it, no backup can be restored.
      when:
        - kisscluster_restic_passwords | length == 0
        - not (kisscluster_backup is match('restic:/') and kisscluster_backup == kisscluster_current.backup | default(''))

    # YAML reads 0123 as 83, so the owner's copy would not open the backups
    - name: Refuse a new password that is not text
      ansible.builtin.fail:
        msg: "kisscluster_backup_password: YAML does not read the value as text: expected the password in quotes."
      when:
        - kisscluster_backup_password != kisscluster_backup_password | string
        - kisscluster_installed | map('extract', hostvars, 'kisscluster_had_password') | selectattr('content', 'defined') | list == []

    - name: Refuse to replace the password of the backups
      ansible.builtin.fail:
        msg: >-
          kisscluster_backup_password and the nodes' /etc/kisscluster/backup.password differ: expected one password.
          Only one of them may open the backups. Find out which, and move the wrong files away.
      when: kisscluster_restic_passwords | length > 1

    - name: Install the password of the backups
      ansible.builtin.copy:
        dest: /etc/kisscluster/backup.password
        content: "{{ kisscluster_restic_passwords[0] }}\n"
        mode: "0600"
      when: kisscluster_restic_passwords | length == 1
      no_log: true

    - name: Install restic
      ansible.builtin.apt:
        name: restic
        install_recommends: false
      when:
        - kisscluster_restic_passwords | length == 1
        - kisscluster_apt.stat.exists or not ansible_check_mode
