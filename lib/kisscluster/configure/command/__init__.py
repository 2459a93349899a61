"""The command kc-configure: keep the definitions in git on both nodes, and run the playbook `vms`."""
