"""KISScluster: two Debian machines that back up each other's virtual machines.

This library is internal, and may change in any release. Scripts use the commands: see kisscluster(7).
"""

VERSION = "0.11"
