"""What the core does only for the tools.

hooks.py and drill_hooks.py have the calls from the core's commands. The other modules hold what the core and one tool
must agree on.
"""
