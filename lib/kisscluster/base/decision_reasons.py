"""The sentences that the decision and the alarm catalogue share. A failover does not load the catalogue."""

STARTING = "the heartbeat is starting, or this node stood still a moment ago"
UNCONFIRMED = "the peer seems dead: it is not proven off"
MAY_BE_BACK = "the peer is dead, unless it was switched on again: this node has no LAN"
UNFENCED = "this node takes over without fencing; if the peer still runs, that is a split brain"
PEER_UNHEARD = "the peer is on, but its heartbeat is not heard"
ALONE = "the peer is silent, and this node is alone: the ping address does not answer either"
PINGS_LOST = "the peer is silent, and this node waits for more replies from the ping address"
STORAGE_DOWN = "the storage link is down"
LAN_DOWN = "the LAN between the nodes is down"
PING_DOWN = "the ping address does not answer: until it does, no node takes over"
DUPLICATE = "another machine holds this node's place: this one is a copy, or was replaced"
NO_IP = "no IP on the {network}: a firewall, or a wrong address, netmask or route"
CONFIG_DIFFERS = "the nodes' configuration differs"
UNSUPPORTED = (
    "the peer runs KISScluster {version}, and this version needs {oldest} or later: "
    "guests stay where they are; install {oldest} on the peer"
)
