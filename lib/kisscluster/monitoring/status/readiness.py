"""Turn what either node has written into its state files into problems."""

from kisscluster.base.finding import DISK_REMEDIES, LATE, Finding, finding
from kisscluster.base.node_names import ME, PEER, from_peer
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import SILENT, TAKEN, UNTHAWED

# By QEMU's run state. In any other state the guest needs a reset
HALTED = {"paused": "halted:paused", "prelaunch": "halted:paused", "suspended": "halted:suspended"}
HALTED |= {"io-error": "halted:io_error", SILENT: "halted:hangs", TAKEN: "halted:taken", UNTHAWED: "halted:unthawed"}
OTHER_FILES = "all"  # in local/unready, in place of a guest's name: drbdadm's error in a file that is no guest's


def describe_unready(
    vm: str, file: str, nodes: tuple[str, str], mine: Finding, theirs: Finding, undelete: str = ""
) -> list[Problem]:
    """`nodes` names this node and the peer. `undelete` is the command that restores a deleted definition."""

    def describe(found: Finding, node: str, source: str) -> Problem:
        if vm == OTHER_FILES:
            out = problem("drbdadm:fails", node=node, reason=found.text)
        else:
            key = "unready:untried" if found.remedy == LATE else "unready:failed"
            out = problem(key, vm, node=node, reason=found.text)
        command = undelete if undelete and found.remedy == "volume" else found.command(file, source, vm)
        works_anywhere = command.endswith("kc-configure")
        there = PEER if node == PEER and not works_anywhere else ""
        topic = "disk" if found.remedy in DISK_REMEDIES else out.topic
        return out._replace(topic=topic, command=command, there=there, advice=found.advice)

    if mine and mine == theirs:
        both = describe(mine, "either node", "")  # what both lack cannot be copied from the peer
        twice = bool(both.command) and "kc-configure" not in both.command
        return [both._replace(advice="type this on both nodes" if twice else "")]
    sides = (mine, ME, nodes[1]), (theirs._replace(text=from_peer(theirs.text)), PEER, nodes[0])
    return [describe(*side) for side in sides if side[0]]


def no_guest(reason: Finding) -> Finding:
    """Report a reason that holds for every guest as a problem of the node."""
    return reason._replace(text=finding("qemu:no_guest", reason=reason.text).text) if reason else reason


def describe_halted(vm: str, state: str, there: str) -> Problem:
    return problem(HALTED.get(state, "halted:reset"), vm, there, state=state)


def node(findings: dict[str, Finding], file: str, name: str, other: str, here: bool) -> list[Problem]:
    """The findings of the node `name`, by topic. `here` is true if that is this node."""
    about = "pair" if here else name
    out = []
    for topic, found in findings.items():
        text, detail = found.text if here else from_peer(found.text), f"{found.remedy} {found.what}"
        is_for_both = (topic, found.remedy) == ("restless", "edit")  # its text names a setting for both nodes
        there = "" if here or is_for_both else PEER
        out.append(Problem(topic, about, text, found.command(file, other), there, found.advice, detail=detail))
    return out
