---
argument_specs:
  main:
    short_description: Move a node's guests away, upgrade and reboot it, and wait until the pair is healthy
    description: Guests are migrated live, never stopped or started. The role stops at the first problem.
    options: &options
      upgrade_deb:
        type: str
        default: "{{ kisscluster_deb | default('') }}"
        description: The package file, on the machine where Ansible runs. If empty, the nodes' package sources are used.
      upgrade_reboot:
        type: str
        default: always
        description: >-
          Either always or needed. With needed, a node reboots only for a new kernel or /run/reboot-required, and is skipped
          if it has nothing to upgrade.
      upgrade_drill:
        type: bool
        description:
          - Reset the empty node in a drill instead of rebooting it, to test the failover. See kc-drill(8).
          - If not set, only a pair on which a drill has passed before is drilled.
      upgrade_empty_seconds:
        type: int
        default: 3600
        description: Seconds allowed for the live migration of one guest.
      upgrade_boot_seconds:
        type: int
        default: 900
        description: Seconds allowed for a node to shut down and boot.
      upgrade_return_seconds:
        type: int
        default: 3600
        description: Seconds allowed for the resync, and again for all problems in kc-status to clear.
  check:
    short_description: Check the requirements without changing anything
    options: *options
