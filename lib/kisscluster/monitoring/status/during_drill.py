"""A drill causes problems on purpose. They are shown, but without a command or advice: the drill ends them itself."""

from kisscluster.base.problem import Problem, problem

# The standby, the disconnected disks, and the drill's guest, which each node defines at its own time
CAUSED = {"standby:on", "unfit:standby", "apart:standalone", "apart:unreachable", "config:differs", "resources:differ"}
# While the peer resets, and until it has booted
CAUSED_BY_RESET = {"storage:down", "production:down", "ip:blocked", "unfit:no_lan", "resource:down"}
PEER_IS_DOWN = {"peer:dead", "peer:unconfirmed", "peer:away", "peer:silent", "peer:card"}
RESET = problem("peer:drilled")


def explained(problems: list[Problem], peer_resets: bool) -> list[Problem]:
    """`peer_resets`: this node has agreed to the peer's reset. Before that, a silent peer is a real fault."""
    caused = CAUSED | CAUSED_BY_RESET if peer_resets else CAUSED
    found = [one._replace(command="", advice="") if one.key in caused else one for one in problems]
    if peer_resets and any(one.key in PEER_IS_DOWN for one in found):
        return [RESET, *(one for one in found if one.key not in PEER_IS_DOWN)]
    return found
