"""kc-configure and its playbook `vms`: look at each node, plan once, and take the steps on each node."""
