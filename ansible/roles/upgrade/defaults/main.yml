---
upgrade_deb: "{{ kisscluster_deb | default('') }}"
upgrade_reboot: always
upgrade_drill: null
upgrade_empty_seconds: 3600
upgrade_boot_seconds: 900
upgrade_return_seconds: 3600
