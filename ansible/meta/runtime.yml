---
requires_ansible: ">=2.14.0"
plugin_routing:
  modules:
    check: &removed
      tombstone:
        removal_version: 0.11.0
        warning_text: Use kc-configure or the role kisscluster.pair.vms.
    disk: *removed
    grow: *removed
    look: *removed
    pieces: *removed
    plan: *removed
    resource: *removed
