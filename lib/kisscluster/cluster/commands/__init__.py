"""The core's commands, one kc_*.py each."""
