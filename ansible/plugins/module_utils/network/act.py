"""Carry out a plan. The node needs no connection to Ansible to finish it, or to put its old network back."""

from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import syslog
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

from . import name_servers, observe, tagged_frames, transaction
from .additions import Addition, tagging_guests
from .facts import RESOLVED, Interface, Refusal, Request
from .plan import Plan, changed, mend, plan
from .switch_over import Commands, differences

LOCK = "/run/lock/kisscluster-network"
LOG = "kisscluster-network"
KILLED = "The change was killed. Run the playbook again: it continues, or asks for a reboot."
COMMAND_SECONDS = 120  # dhclient gives up after 60
Report = dict[str, Any]


def configure(request: Request | None, seconds: float, dry_run: bool) -> Report:
    """The result of Ansible's module. Without a request, an installed node is only mended."""
    try:
        with open(LOCK, "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            undo_interrupted(dry_run)
            machine = observe.machine()
            made = plan(request, machine) if request else mend(machine)
            heard = tagged_frames.listen([addition.port.tag for addition in made.additions if addition.trunks])
            if reasons := tagging_guests(made.additions, heard):
                raise Refusal(*reasons)
            has_work = bool(made.files or made.enable or made.disable or made.switch_over or made.additions)
            errors = detached(lambda: apply(made, seconds)) if has_work and not dry_run else []
    except Refusal as refusal:
        return {"errors": ["The network was not changed.", *refusal.args], "notices": []}
    except (OSError, subprocess.SubprocessError) as error:
        return {"errors": [f"The network cannot be read: {reason(error)}"], "notices": []}
    diff = [{"before_header": path, "after_header": path, "before": machine.files.get(path, ""), "after": text or ""}
            for path, text in changed(machine, made.files).items()]
    return {"changed": has_work, "errors": errors, "notices": made.notices, "diff": diff,
            "lacks_ifupdown": not os.path.exists("/sbin/ifup")}


def undo_interrupted(dry_run: bool) -> None:
    script = transaction.interrupted()
    if script and script.name != transaction.UNDO_FILES:
        raise Refusal("A change of the network was interrupted. Reboot this node: it then puts its files back.")
    if script and not dry_run:
        transaction.undo(script)


def detached(work: Callable[[], list[str]]) -> list[str]:
    """Run it in a process that outlives Ansible's connection, and return its errors."""
    with tempfile.TemporaryFile("w+", dir="/run") as answer:
        if child := os.fork():
            status = os.waitpid(child, 0)[1]
            answer.seek(0)
            return answer.read().splitlines() or ([KILLED] if status else [])
        status = 1
        try:
            os.setsid()
            os.umask(0o022)  # systemd-networkd does not run as root
            signal.signal(signal.SIGHUP, lambda *_: None)
            syslog.openlog(LOG)
            for line in work():
                syslog.syslog(syslog.LOG_ERR, line)
                print(line, file=answer, flush=True)
            status = 0
        finally:
            os._exit(status)


def apply(made: Plan, seconds: float) -> list[str]:
    switch = made.switch_over
    reload = [["systemctl", "try-restart", RESOLVED]] if name_servers.FOR_RESOLVED in made.files else []
    try:
        script = transaction.begin(made)
    except (OSError, subprocess.SubprocessError) as error:
        return [f"The network was not changed, because its files cannot be saved: {reason(error)}"]
    try:
        run(switch.stop_old if switch else [])
        transaction.change(made)
        add_links(made.additions)
        run(switch.start_new + reload if switch else reload)
        problems = wait_for(switch.expected, switch.ping, seconds) if switch else []
        if not problems:
            transaction.commit()
            return []
    except Exception as error:  # whatever it is, the node needs its old network
        problems = [reason(error)]
    run(switch.stop_new if switch else [command for addition in made.additions for command in addition.remove])
    transaction.undo(script)
    if not switch:
        return [f"The network cannot be changed, so it has its old files and links: {problems[0]}"]
    run(switch.start_old + reload)
    if switch.was_managed:  # a manager would leave a card alone that has an address already
        wait_for([], switch.ping, seconds)
    if differences(switch.before, observe.interfaces()):
        run(switch.replay)
    missing = wait_for(switch.before, switch.ping, seconds)
    return [f"The new network did not work: {'; '.join(problems)}.",
            f"The old files are back, but {'; '.join(missing)}. Reboot this node." if missing
            else "The old network is back.", f"The steps are in: journalctl -t {LOG}"]


def add_links(additions: Sequence[Addition]) -> None:
    for addition in additions:
        for command in addition.add:
            syslog.syslog(" ".join(command))
            observe.output(*command, check=True)


def run(commands: Commands) -> None:
    for command in commands:
        with tempfile.TemporaryFile(dir="/run") as log:  # a daemon would keep a pipe open
            subprocess.run(["timeout", "--kill-after=5", str(COMMAND_SECONDS), *command], env=observe.ENVIRONMENT,
                           stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd="/", check=False)
            log.seek(0)
            syslog.syslog(f"{' '.join(command)}\n{log.read().decode(errors='replace')}".replace("\0", "").strip())


def wait_for(wanted: Sequence[Interface], ping: str, seconds: float) -> list[str]:
    """Return what is still wrong at the end."""
    deadline = time.monotonic() + seconds
    while True:
        answers = " 1 received" in observe.output("ping", "-n", "-q", "-c", "1", "-W", "1", ping)
        problems = differences(wanted, observe.interfaces())
        if not answers:
            problems.append(f"{ping} (kisscluster_ping) does not answer")
        if not problems or time.monotonic() > deadline:
            return problems
        time.sleep(0.5)


def reason(error: Exception) -> str:
    if isinstance(error, subprocess.CalledProcessError):
        return f"{' '.join(error.cmd)}: {error.stderr.strip()}"
    return str(error)
