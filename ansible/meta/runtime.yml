---
requires_ansible: ">=2.14.0"
plugin_routing:
  modules:
    check: &deprecated
      deprecation:
        warning_text: Use kc-configure or the role kisscluster.pair.vms.
    disk: *deprecated
    grow: *deprecated
    look: *deprecated
    pieces: *deprecated
    plan: *deprecated
    resource: *deprecated
