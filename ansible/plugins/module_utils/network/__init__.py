"""The networks of a node: observe.py reads the machine, plan.py decides, and act.py changes it."""
