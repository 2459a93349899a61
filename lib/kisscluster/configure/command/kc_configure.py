"""kc-configure: apply the guest definitions to both nodes with Ansible, commit them, and push them to both."""

import argparse
import os

from kisscluster.base.alarm_catalogue import ALARMS
from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.for_tools.rehearsal_inputs import expected_fingerprint
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.configure.command.definition_history import Git
from kisscluster.configure.command.locked_peer import Peer, connect_peer
from kisscluster.configure.command.playbook import TIMEOUT, Outcome, run_playbook
from kisscluster.toolkit.deleted_definitions import deleted_definitions

MAX_POLLS = 50  # 0.2 seconds apart


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("vms", metavar="VM", nargs="*", help="apply only these guests; default: all")
    parser.add_argument("--check", action="store_true", help="only show what would change on the nodes")
    parser.add_argument("--message", metavar="TEXT", help="commit message; default: the names of the changed files")


def wait_for_same_config(call: Call, local: LocalNode, peer: Peer) -> None:
    """Make both nodes read their new files. Without this wait, they would report for some seconds that these differ."""
    run_dir = local.run
    reload = f"kc-quorum -q --run-dir {run_dir.root} --config {local.config.file}"
    if run_dir.read(Run.REHEARSED) != expected_fingerprint(local):
        # local/resources describes the old files until the next rehearsal rewrites it
        reload = f"rm -f {run_dir.path(Run.RESOURCES)}; {reload}"
    ours, theirs = run_dir.path(Run.CONFIG), run_dir.path(Run.CONFIG.peer)
    same = f"test ! -e {ours} || test ! -e {theirs} || cmp -s {ours} {theirs}"
    wait = f"for poll in $(seq {MAX_POLLS}); do {same} && exit; sleep 0.2; done; exit 1"
    call.runner.do("/bin/sh", "-c", reload)
    if call.runner.do(*peer.ssh(f"{reload}; {wait}")).status == 1 or call.runner.do("/bin/sh", "-c", wait).status:
        call.warn("the nodes' configuration still differs: kc-status shows in which file")


def record(call: Call, local: LocalNode, git: Git, outcome: Outcome) -> None:
    """Commit after the playbook, so that the history holds only what was applied. A failure hides no other error."""
    try:
        git.prepare(local.config)
        git.commit(call.options.message, call.options.vms, outcome)
        git.push()
        git.sync(on_peer=True)
    except Failure as failure:
        raise Failure(failure.status, "\n".join([*outcome.told, str(failure)])) from None
    if git.peer and state_files.node_facts(local).alive:
        call.progress("waiting for both nodes to read their configuration")
        wait_for_same_config(call, local, git.peer)


def work(call: Call) -> int:
    local = load_node(call, shows_errors=True)
    if local.config.mistake:
        raise Failure(Exit.CONFIG, local.config.mistake)
    if why := state_files.node_facts(local).unsupported:
        raise Failure(Exit.UNAVAILABLE, why)
    check = call.options.check
    call.progress(f"connecting to {local.config.peer.name}")
    with call.locked(Lock.CONFIGURE, 0), connect_peer(call, local) as peer:
        call.progress("fetching the history of the definitions")
        git = Git(call, local.config, peer)
        call.runner.do("/bin/sh", "-c", git.unlock())
        if not check:
            call.note_typed()
            if git.has_history():
                git.prepare(local.config)
        if os.path.isdir(f"{git.work}/.git"):
            git.pull(not check)
        for file in [f"{git.work}/vm/{vm}.yml" for vm in call.options.vms]:
            if not os.path.exists(file):
                raise Failure(Exit.USAGE, f"{file}: not found: expected the definition of a guest")
        if not check:
            git.sync()  # or a power loss could leave a new guest without its definition
        call.progress(f"waiting for Ansible to {'check' if check else 'apply'} the definitions")
        outcome = run_playbook(call, local.config, peer)
        for note in outcome.notes:
            call.warn(note)
        if not check:
            call.progress("committing the definitions")
            record(call, local, git, outcome)
        head = git.query("rev-parse", "--short", "HEAD").stdout.strip()
    call.answer(nodes=" ".join(git.remotes), commit=head or "none", check=check)
    for vm, command in deleted_definitions(local.config).items():
        if f"vm/{vm}.yml" not in outcome.renamed.values() and vm not in outcome.old_names:
            call.log(f"{vm}: {ALARMS['definition:deleted'].text}; to restore the file: {command}")
    if outcome.told:
        raise Failure(Exit.NO, "\n".join(outcome.told))
    return Exit.OK


PURPOSE = "Apply the guest definitions to both nodes."
DANGER = "it deletes the disks of a guest with `state: absent` and `remove_disks`, without asking."
main = Command("kc-configure", PURPOSE, work, arguments, timeout=TIMEOUT, danger=DANGER)
