"""States of a DRBD disk as kc-heartbeat writes them: connection, roles, disks, and `s` if it is frozen."""

PRIMARY = "Connected Primary/Secondary UpToDate/UpToDate r"
SECONDARY = "Connected Secondary/Primary UpToDate/UpToDate r"
BOTH_PRIMARY = "Connected Primary/Primary UpToDate/UpToDate r"
BOTH_SECONDARY = "Connected Secondary/Secondary UpToDate/UpToDate r"
DISCONNECTED = "WFConnection Secondary/Unknown UpToDate/DUnknown r"
PRIMARY_ALONE = "WFConnection Primary/Unknown UpToDate/Outdated r"
FROZEN = "WFConnection Primary/Unknown UpToDate/DUnknown s"
FAILED_FROZEN = "WFConnection Primary/Unknown Diskless/DUnknown s"
# the state files of a peer that has continued with web1 alone
PEER_TOOK_OVER = {"peer/ahead/web1": "", "peer/drbd/web1": PRIMARY_ALONE}
