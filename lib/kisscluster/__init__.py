"""KISScluster: two Debian machines that back up each other's virtual machines.

This library is internal, and may change in any release. Scripts use the commands: see kisscluster(7).
"""

VERSION = "0.11"
OLDEST_PEER = "0.10"  # a pair spans at most one release
