"""Only for ansible-doc. plugins/action/check_variables.py does the work."""

DOCUMENTATION = r"""
module: check_variables
short_description: Check the inventory's variables (internal)
description:
  - Internal to the roles of this collection. Do not use it in your own playbooks.
author: KISScluster maintainers
"""
