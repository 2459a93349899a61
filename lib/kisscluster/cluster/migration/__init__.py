"""Carry out live migrations, and empty a node. The rules are in decide/migration."""
