"""Run the playbook `vms` for kc-configure, and read its report."""

import json
import os
import shlex
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from types import MappingProxyType
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.definition_text import DEFAULTS, NUMBERS
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import WITH_US, Running
from kisscluster.base.signals import fail_by_signals, is_under_nohup
from kisscluster.base.ssh import SSH
from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run
from kisscluster.configure.command.locked_peer import Peer

PLAYBOOK = "kisscluster.pair.vms"
YAML_OUTPUT = "ANSIBLE_CALLBACK_RESULT_FORMAT=yaml"  # prints each error on its own line
# sftp and scp fail if root's .bashrc on the peer prints something
SSH_TRANSFER = {"ansible_ssh_transfer_method": "piped", "ansible_ssh_pipelining": "true"}
BRIEF = "ANSIBLE_STDOUT_CALLBACK=kisscluster.pair.brief"
UNBUFFERED = "PYTHONUNBUFFERED=1"  # Ansible does not flush its lines, so each step would be shown only after its end
COLLECTIONS = "/usr/share/ansible/collections"
END_TIMEOUT = 10.0  # seconds for which Ansible may end its workers
MAX_PIPE_SIZE = 1 << 20
PROGRESS_PREFIX = "%progress:"  # of the playbook's lines that name its current step
LOG_LINES = 20
TIMEOUT, PLAYBOOK_TIMEOUT = 3600, 7 * 86400  # seconds; zeroing a disk or copying an image takes hours


class Outcome(NamedTuple):
    """The playbook's report; the field names are the keys of its JSON."""

    done: bool = True  # everything is applied, except what `told` names
    refused: Sequence[str] = ()  # files
    renamed: Mapping[str, str] = MappingProxyType({})  # new file: old file
    told: Sequence[str] = ()  # error messages
    notes: Sequence[str] = ()
    old_names: Sequence[str] = ()  # of the guests whose file was probably renamed without `was`

    def applied(self, file: str, deleted: bool, vms: Sequence[str]) -> bool:
        """Did the nodes apply this file, at least in part? `vms`: the guests named on the command line."""
        if deleted:  # deleting changes nothing on the nodes, but a refused guest may need the file back
            new = next((new for new, old in self.renamed.items() if old == file), "")
            return self.applied(new, False, vms) if new else not (self.refused or vms)
        is_chosen = not vms or file in {NUMBERS, DEFAULTS, *(f"vm/{vm}.yml" for vm in vms)}
        return is_chosen and file not in self.refused


def time_limit(call: Call) -> float:
    """The seconds that the playbook may take. Each program that it runs on a node has a limit of its own."""
    return PLAYBOOK_TIMEOUT if call.timeout == TIMEOUT else call.timeout


@contextmanager
def relayed_output(call: Call) -> Iterator[tuple[int, Callable[[], None]]]:
    """Yield a pipe, and a function that shows its new lines. Direct output would run into the progress line."""
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    unfinished = b""

    def show(line: bytes) -> None:
        text = line.decode(errors="replace")
        if text.startswith(PROGRESS_PREFIX):
            call.progress(text.removeprefix(PROGRESS_PREFIX))
            return
        with suppress(OSError):
            print(text, file=sys.stderr, flush=True)

    def relay() -> None:
        nonlocal unfinished
        with suppress(BlockingIOError):
            *lines, unfinished = (unfinished + os.read(reader, MAX_PIPE_SIZE)).split(b"\n")
            for line in lines:
                show(line)

    try:
        yield writer, relay
    finally:
        relay()
        if unfinished:
            show(unfinished)
        os.close(reader)
        os.close(writer)


def wait_for_ansible(call: Call, argv: list[str], limit: float) -> int:
    """Return its status. Killed at once, it would leave workers behind that continue to copy."""
    end = clock.monotonic() + limit
    if is_under_nohup():  # a signal to our process group then misses the workers
        fail_by_signals()
    with (
        relayed_output(call) if call.progress_line else nullcontext((2, lambda: None)) as (out, relay),
        Running([*WITH_US, *argv], group=is_under_nohup(), out=out, errors=out) as ansible,
    ):
        try:
            while not ansible.ended(clock.POLL_INTERVAL):
                if clock.monotonic() > end:
                    return Exit.TIMEOUT
                relay()
            return ansible.result().status
        finally:
            ansible.end()
            ansible.ended(END_TIMEOUT)


def run_playbook(call: Call, config: Config, peer: Peer | None) -> Outcome:
    """Run the playbook; raises Failure if it applied nothing, or failed without a report."""
    hosts: dict[str, dict[str, str]] = {config.me.name: {"ansible_connection": "local"}}
    if peer:
        common = shlex.join(SSH[1:])
        ssh = {"ansible_host": peer.address, "ansible_user": "root", "ansible_ssh_common_args": common}
        hosts[config.peer.name] = ssh | SSH_TRANSFER
    ordered = {node.name: hosts[node.name] for node in config.nodes if node.name in hosts}
    group = {"hosts": ordered, "vars": {"ansible_python_interpreter": "/usr/bin/python3"}}
    call.remove(call.run, Run.PLAYBOOK_REPORT)
    call.write(call.run, Run.INVENTORY, json.dumps({"kisscluster": group}))
    collections = f"ANSIBLE_COLLECTIONS_PATH={system_path(COLLECTIONS)}"  # an ansible.cfg may name another
    settings = [YAML_OUTPUT, collections] if call.options.verbose else [collections, BRIEF]
    if not call.dry:
        settings = [*settings, UNBUFFERED]
    argv = ["env", *settings, "ansible-playbook", "-i", call.run.path(Run.INVENTORY), PLAYBOOK]
    argv += ["-e", f"vms_definitions={config.definitions}", "-e", f"vms_report={call.run.path(Run.PLAYBOOK_REPORT)}"]
    if call.options.vms:
        argv += ["-e", json.dumps({"vms_only": call.options.vms})]
    if call.progress_line and not call.dry:
        argv += ["-e", f"vms_progress_prefix={PROGRESS_PREFIX}"]
    if call.options.check:
        argv += ["--check", "--diff"]
    if not call.options.verbose:
        script = 'exec "$@" >"$0" 2>&1' if call.options.quiet else 'exec "$@" 2>"$0"'  # a failure shows the log's end
        argv = ["sh", "-c", script, call.run.path(Run.PLAYBOOK_LOG), *argv]
    status = 0
    if call.runner.announce(shlex.join(argv)):
        status = wait_for_ansible(call, argv, time_limit(call))
    exits = {127: Exit.UNAVAILABLE, 4: Exit.UNAVAILABLE, 124: Exit.TIMEOUT}
    if call.run.has(Run.PLAYBOOK_REPORT) and not call.dry:
        with open(call.run.path(Run.PLAYBOOK_REPORT), encoding="utf-8") as stream:
            outcome = Outcome(**json.load(stream))
        if not outcome.done:
            raise Failure(exits.get(status, Exit.NO), "\n".join(outcome.told))
        return outcome
    if status:
        log = "" if call.options.verbose else log_tail(call)
        why = f"{log}ansible-playbook exited with status {status}: fix the error above and try again"
        raise Failure(exits.get(status, Exit.NO), why)
    return Outcome()


def log_tail(call: Call) -> str:
    with suppress(OSError), open(call.run.path(Run.PLAYBOOK_LOG), encoding="utf-8", errors="replace") as stream:
        return "".join(line for line in stream.readlines()[-LOG_LINES:] if line.strip())
    return ""
