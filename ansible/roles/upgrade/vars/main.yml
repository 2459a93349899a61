---
# These variables are derived. Do not set them in the inventory.
upgrade_nodes: "{{ groups['kisscluster'] }}"
upgrade_peer: "{{ upgrade_nodes | difference([inventory_hostname]) | first | default('') }}"
upgrade_pause: 5  # seconds between retries
upgrade_returning: "{{ upgrade_return_seconds | int // upgrade_pause }}"

# upgrade_report holds the lines of `kc-status; kc-status --json` on one node
upgrade_obstacles: >-
  {{ (upgrade_report | select('match', '[{]') | first | from_json).problems | selectattr('stops_upgrade') | map(attribute='topic') | list
     if upgrade_report | select('match', '[{]') | list else ['kc-status has printed no JSON'] }}

upgrade_repository: "{{ kisscluster_repository | default('') }}"
upgrade_repository_key: "{{ kisscluster_repository_key | default('') }}"
# The version of kisscluster that the node has after apt's upgrade, before a package file is installed
# With jinja2_native, Ansible would read 0.10 as the number 0.1
upgrade_version: "{{ upgrade_choice.version | default(upgrade_versions.installed, true) | string }}"
# A dry run has not updated apt's lists, so apt may not know the chosen version
upgrade_pinned: kisscluster={{ upgrade_versions.installed if ansible_check_mode else upgrade_version }}
upgrade_packages: >-
  {{ (upgrade_simulated.stdout | default('') | regex_findall('^Inst ([^ ]+)', multiline=True)
      + ([] if upgrade_version == upgrade_versions.installed else ['kisscluster'])) | unique | list }}
upgrade_kernels: "{{ upgrade_packages | select('match', 'linux-(image|modules)-[0-9]') | list }}"
upgrade_has_deb: "{{ (ansible_check_mode and upgrade_copied | default({}) is changed) or upgrade_newer.rc | default(1) == 0 }}"
upgrade_has_work: >-
  {{ upgrade_reboot | lower == 'always' or upgrade_packages | length > 0 or upgrade_has_deb | bool or upgrade_due.rc == 0 }}
upgrade_reboots: "{{ upgrade_reboot | lower == 'always' or upgrade_due.rc == 0 }}"

# The result of the kc-drill that knows the outcome
upgrade_drilled: "{{ upgrade_drill_ended if upgrade_drill_begun.rc == 0 else upgrade_drill_begun }}"
upgrade_drill_text: "{{ upgrade_drilled.stderr_lines | last | default('') }}"

# The node's output of kc-status --json before it is emptied.
upgrade_start: "{{ upgrade_before.stdout | from_json }}"
upgrade_vms: "{{ upgrade_start.vms | selectattr('runs_on', 'equalto', inventory_hostname) | map(attribute='name') | list }}"
# The guests with a usable snapshot on this node. That of a stopped guest would be lost, too, by the reboot.
upgrade_snapshots: "{{ upgrade_start.vms | selectattr('snapshot') | rejectattr('snapshot.void') | map(attribute='name') | list }}"
upgrade_drills: "{{ upgrade_start.drill.passed > 0 if upgrade_drill is none else upgrade_drill | bool }}"

upgrade_is_well: >-
  {{ upgrade_well.rc == 0 or (upgrade_well.rc == 1 and upgrade_well.stdout is search('(?m)^!') and upgrade_obstacles | length == 0) }}

# One node's output of kc-status --json
upgrade_view: "{{ upgrade_seen.stdout | default('{}', true) | from_json }}"
upgrade_disks: "{{ upgrade_view.vms | default([]) }}"
upgrade_whole: >-
  {{ upgrade_view.peer_alive | default(false)
     and upgrade_view.links | default({}) | dict2items | selectattr('value', 'equalto', 'up') | list | length == 4
     and upgrade_disks | selectattr('connection', 'equalto', 'Connected') | list | length == upgrade_disks | length
     and upgrade_disks | selectattr('disks', 'equalto', 'UpToDate/UpToDate') | list | length == upgrade_disks | length
     and upgrade_disks | selectattr('runs_on', 'in', [inventory_hostname, 'both']) | list | length == 0 }}
