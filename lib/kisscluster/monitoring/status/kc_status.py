"""kc-status: show the pair, its guests and its problems."""

from kisscluster.backup.api import UNTESTED
from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit
from kisscluster.base.terminal import clean, paint, print_table
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.observe import resync
from kisscluster.drill.api import ago
from kisscluster.monitoring.notify.alarms import names
from kisscluster.monitoring.status.cluster_status import gather
from kisscluster.monitoring.status.guest_row import Facts
from kisscluster.monitoring.status.problem_list import show_problems


def peer_state(facts: Facts) -> str:
    if facts["peer_drilled"]:
        return "rebooting"
    if facts["peer_alive"]:
        return "alive"
    return "dead" if facts["peer_dead"] else "silent"


def print_screen(facts: Facts) -> None:
    facts = clean(facts)
    reason = f"a drill has reset {facts['peer']}" if facts["peer_drilled"] else facts["reason"]
    dot = paint("●", 32) if facts["healthy"] else paint("×", 31)
    whole = not facts["peer_missing"]  # otherwise the decision explains it
    peer = f", its peer {facts['peer']} is {peer_state(facts)}" if whole else ""
    print(f"{dot} {facts['cluster']}: this is {facts['node']}{peer}")
    print(f"  decision  {facts['decision']}: {reason}")
    ways = " ".join(f"{name}={value}" for name, value in facts["links"].items())
    if whole:
        print(f"  links     {ways or 'not known'}; {facts['votes']} of 3 votes")
    if facts["can_notify"] is False:  # without a "!", at which the released upgrade roles would stop
        print(f"  notify    {facts['node']} cannot send alarms: see /usr/share/doc/kisscluster/monitoring.md")
    if facts["power"]:
        print("  power    ", *(f"{name}={state}" for name, state in facts["power"].items()))
    if facts["resync"]:
        print(f"  resync    {resync.whole_text(facts['resync'])}")
    if (drill := facts["drill"])["passed"]:
        print(f"  drill     last failover: {ago(clock.wall() - drill['passed'])}, {drill['seconds']:.1f} s")
    if line := longest_ago(facts["vms"], "backup"):
        print(f"  backups   of {line}")
    if line := longest_ago(facts["vms"], "compared"):
        print(f"  compared  the copies of {line}")
    if line := longest_ago(facts["vms"], "booted"):
        print(f"  booted    the backups of {line}")
    for why in dict.fromkeys(row["unproven"] for row in facts["vms"] if row["unproven"]):
        vms = tuple(row["name"] for row in facts["vms"] if row["unproven"] == why)
        result = "has had a boot test yet" if why == UNTESTED else f"has passed a boot test; the last try: {why}"
        print(f"  unproven  {names(vms)}: no backup {result}")
    columns = ("name", "home", "runs_on", "connection", "role", "disks")
    table = [("VM", "HOME", "RUNS ON", "DRBD", "ROLE", "DISKS", "")]
    table += [tuple(row[key] for key in columns) + (_remark(row),) for row in facts["vms"]]
    print_table(table)
    show_problems(facts["problems"])


def longest_ago(rows: list[Facts], what: str) -> str:
    """For how many guests a job has succeeded, and the oldest success. Empty if there is none."""
    done = [row for row in rows if row[what]]
    if not done:
        return ""
    oldest = min(done, key=lambda row: int(row[what]))
    return f"{len(done)} of {len(rows)} guests; oldest: {oldest['name']}, {clock.format_time(oldest[what], '%Y-%m-%d')}"


def _remark(row: Facts) -> str:
    snapshot = _snapshot(**row["snapshot"])
    if row["stopped"]:
        stop = "stopped" if row["runs_on"] == "-" else "being stopped"
        return ", ".join(filter(None, (f"{stop} by the administrator", resync.guest_text(row["resync"]), snapshot)))
    if row["overwritten"]:
        return "its disks are being overwritten" if not row["wrong"] else "its disks are half written"
    if row["hung"]:
        return "waits for a disk that hangs"
    if row["frozen"]:
        return "writes frozen"
    if row["moving"]:
        return str(row["moving"])
    away = f"away from home: {row['away']}" if row["away"] else ""
    differs = resync.guest_text(row["resync"]) or (f"not mirrored ({row['differs']})" if row["differs"] else "")
    restart = f"kc-vm-stop {row['name']} && kc-vm-start {row['name']}"
    older = f"runs with an older definition until {restart}" if row["older"] else ""
    return ", ".join(filter(None, (differs, away, older, snapshot)))


def _snapshot(since: str = "", until: str = "", mib: int = 0, void: str = "") -> str:
    return f"snapshot of {since}, {mib} MiB, until {until}" if since and not void else ""


def work(call: Call) -> int:
    facts = gather(load_node(call, shows_errors=True))
    if call.options.json:
        call.result = facts
    elif not call.options.quiet:
        print_screen(facts)
    return Exit.OK if facts["healthy"] else Exit.NO


main = Command(
    "kc-status", "Show the pair, its guests and its problems; exit 0 if there are none.", work, answers=(Exit.NO,)
)
