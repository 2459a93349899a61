"""The drill: a real failover of a tiny guest, while no real guest depends on the node."""
