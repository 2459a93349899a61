"""kc-configure: apply the guest definitions to both nodes with Ansible, commit them, and push them to both."""

import argparse
import glob
import json
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import NamedTuple

from kisscluster.base.alarm_catalogue import ALARMS
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import Config, vm_names
from kisscluster.base.definition_text import DEFAULTS, NUMBERS
from kisscluster.base.definition_yaml import read_keys
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import WITH_US, Completed, Running
from kisscluster.base.ssh import SSH, STREAM
from kisscluster.base.state import system_path
from kisscluster.cluster.commands.common import load_node
from kisscluster.cluster.commands.peer_ssh import addresses, peer_lock
from kisscluster.cluster.decide.quorum import MISSING
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.rehearsal_inputs import expected_fingerprint
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.guests.deleted_definitions import deleted_definitions

PLAYBOOK = "kisscluster.pair.vms"
REPORT = "refused"  # the playbook writes its Outcome to this file
YAML_OUTPUT = "ANSIBLE_CALLBACK_RESULT_FORMAT=yaml"  # prints each error on its own line
# sftp and scp fail if root's .bashrc on the peer prints something
SSH_TRANSFER = {"ansible_ssh_transfer_method": "piped", "ansible_ssh_pipelining": "true"}
BRIEF = "ANSIBLE_STDOUT_CALLBACK=kisscluster.pair.brief"
COLLECTIONS = "/usr/share/ansible/collections"
WITHOUT_PLANNER = ("0.2", "0.3")  # our playbook cannot configure these releases, but theirs can configure ours
END_TIMEOUT = 10.0  # seconds for which Ansible may end its workers
LOG = "ansible.log"
LOG_LINES = 20
MAX_POLLS = 50  # 0.2 seconds apart
TIMEOUT, COPY_TIMEOUT = 3600, 7 * 86400  # seconds; the copy of a large image takes hours
HEAD = "refs/heads/main"


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("vms", metavar="VM", nargs="*", help="apply only these guests; default: all")
    parser.add_argument("--check", action="store_true", help="only show what would change on the nodes")
    parser.add_argument("--message", metavar="TEXT", help="commit message; default: the names of the changed files")


class Peer(NamedTuple):
    name: str
    address: str  # the one at which ssh reached it
    has_repository: bool = False

    def ssh(self, line: str) -> list[str]:
        return [*SSH, f"root@{self.address}", line]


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
        return file not in self.refused and (not vms or file in {NUMBERS, DEFAULTS, *(f"vm/{vm}.yml" for vm in vms)})


class Git:
    """The working copy and the bare repositories."""

    def __init__(self, call: Call, config: Config, peer: Peer | None) -> None:
        self.call = call
        self.node = config.me.name
        self.work = config.definitions
        self.bare = call.state.path("definitions.git")
        self.peer = peer

    @property
    def remotes(self) -> dict[str, str]:
        """The bare repository of each node that can be reached."""
        return {self.node: self.bare, **({self.peer.name: self.url(self.peer.address)} if self.peer else {})}

    def url(self, address: str) -> str:
        return f"ssh://root@{address}{self.bare}"

    def argv(self, *words: str) -> list[str]:
        # with `simple`, git passes only a host and a command to this wrapper, and no ssh options
        transport = ["-c", f"core.sshCommand={shlex.join([*STREAM, *SSH])}", "-c", "ssh.variant=simple"]
        return ["git", "-C", self.work, *(transport if words[0] in ("fetch", "push") else []), *words]

    def query(self, *words: str) -> Completed:
        return self.call.runner.query(*self.argv(*words))

    def has(self, *words: str) -> bool:
        return self.query(*words).status == 0

    def do(self, *words: str) -> None:
        self.run(words[0], *self.argv(*words))

    def run(self, what: str, *argv: str) -> None:
        self.call.runner.do(*argv).checked(what, on_timeout=Exit.TIMEOUT)

    def unlock(self) -> str:
        """A shell command for either node that removes the lock files of a killed git, as after a power loss.

        It lists the locks before it looks for a running git, so the owner of a listed lock is either found or dead.
        """
        folders = shlex.join([f"{self.work}/.git", self.bare])
        running = f"cat {system_path('/proc')}/[0-9]*/comm 2>/dev/null | grep -q ^git"
        free = "printf %s \"$locks\" | xargs -r -d '\\n' rm -f"
        found = f"locks=$(find {folders} -name '*.lock' 2>/dev/null)"
        return f'{found}; test -z "$locks" || {{ {running}; test $? -ne 1; }} || {free}'

    def has_history(self) -> bool:
        return bool(self.peer and self.peer.has_repository) or any(
            map(os.path.exists, (self.bare, f"{self.work}/.git"))
        )

    def prepare(self, config: Config) -> None:
        """Create both repositories of this node, set up so that a manual `git push` also goes to both nodes."""
        for path, words in ((self.bare, ["--bare", self.bare]), (f"{self.work}/.git", [self.work])):
            if not os.path.exists(f"{path}/HEAD"):  # the folder alone may be left by a killed `git init`
                self.run("init", "git", "init", "--quiet", "--initial-branch=main", *words)
        if not self.has("config", "user.email"):  # a manual merge needs it
            self.do("config", "user.name", "root")
            self.do("config", "user.email", f"root@{self.node}")
        if not self.has("config", "branch.main.merge"):
            self.do("config", "branch.main.remote", "origin")
            self.do("config", "branch.main.merge", HEAD)
        if not self.has("config", "remote.origin.url"):
            self.do("config", "remote.origin.url", self.bare)
            self.do("config", "remote.origin.fetch", "+refs/heads/*:refs/remotes/origin/*")
        self.set_push_url(self.url(self.peer.address if self.peer else config.peer.storage))

    def set_push_url(self, there: str) -> None:
        """Update the peer's push URL, since its address may have changed. Keep URLs that the administrator added."""
        key = "remote.origin.pushurl"
        found = self.query("config", "--get-all", key).stdout.splitlines()
        if there in found or found and not self.peer:
            return
        for url in found:
            if url.startswith("ssh://root@") and url.endswith(self.bare):
                self.do("config", "--fixed-value", "--unset-all", key, url)
        for url in [there] if found else [self.bare, there]:
            self.do("config", "--add", key, url)

    def pull(self, change: bool) -> None:
        """Fast-forward the working copy from both repositories; raises Failure NO if the histories have diverged."""
        if self.has("rev-parse", "-q", "--verify", "MERGE_HEAD") or not self.has("symbolic-ref", "-q", "HEAD"):
            raise Failure(Exit.NO, f"a merge or rebase is not finished: git -C {self.work} status")
        for name, url in self.remotes.items():
            if name == self.node or self.peer and self.peer.has_repository:
                self.do("fetch", "--quiet", url, f"+refs/heads/*:refs/remotes/{name}/*")
            if self.has("rev-parse", "-q", "--verify", f"{name}/main"):
                self.fast_forward(f"{name}/main", change)

    def fast_forward(self, other: str, change: bool) -> None:
        unborn = not self.has("rev-parse", "-q", "--verify", "HEAD")
        if not unborn and self.has("merge-base", "--is-ancestor", other, "HEAD"):
            return
        if not unborn and not self.has("merge-base", "--is-ancestor", "HEAD", other):
            raise Failure(
                Exit.NO,
                f"the definitions have diverged: {self.work} and {other} each have commits that the other lacks\n"
                f"to see them: git -C {self.work} log --left-right --patch main...{other}\n"
                f"to merge them: git -C {self.work} merge --no-edit {other}, then kc-configure",
            )
        if change:
            self.check_conflicts(other, *["HEAD"] * (not unborn))
            self.do("merge", "--quiet", "--ff-only", other)
        else:
            self.call.log(f"{other} has commits that are not here yet: a run without --check pulls them first")

    def check_conflicts(self, other: str, *head: str) -> None:
        """Raise Failure NO if a file was changed differently in the working copy and, since `head`, in `other`."""
        there = self.query("diff", "--name-only", "-z", *head, other).stdout.split("\0")
        if both := [name for name in self.changed() if name in there]:
            self.do("add", "--all", "--", *both)
            different = self.query("diff", "--cached", "--name-only", "-z", other, "--", *both).stdout
            if names := shlex.join(filter(None, different.split("\0"))):
                raise Failure(
                    Exit.NO,
                    f"{names}: changed both here and in {other}\n"
                    f"to compare: git -C {self.work} diff {other} -- {names}\n"
                    f"to discard your change: git -C {self.work} checkout {other} -- {names}, then kc-configure",
                )

    def changed(self) -> list[str]:
        """The files that differ from the last commit. Unstages everything first, for example after `git mv`."""
        self.do("reset", "--quiet")
        status = self.query("status", "--porcelain", "-z", "--untracked-files=all").stdout
        return [line[3:] for line in status.split("\0") if line]

    def commit(self, message: str | None, vms: Sequence[str], outcome: Outcome) -> None:
        """Commit the files that the nodes applied. Refused files stay uncommitted in the working copy."""
        changed = {name: not os.path.lexists(f"{self.work}/{name}") for name in self.changed()}
        names = [name for name, deleted in changed.items() if outcome.applied(name, deleted, vms)]
        if names:
            self.do("--literal-pathspecs", "add", "--all", "--", *names)
            user = os.environ.get("SUDO_USER") or "root"
            git = ["git", "-C", self.work, "-c", f"user.name={user}", "-c", f"user.email={user}@{self.node}"]
            files = [os.path.basename(name) for name in names if name != NUMBERS] or ["ports and minors"]
            text = message or f"{', '.join(files)} on {self.node}"
            self.run("commit", *git, "commit", "--quiet", f"--message={text}")

    def push(self) -> None:
        """Push to both nodes, and update the peer's working copy unless it has conflicting changes."""
        if self.peer:
            init = f"git init --quiet --bare --initial-branch=main {self.bare}"
            self.run("ssh", *self.peer.ssh(f"{self.unlock()}; test -e {self.bare}/HEAD || {init}"))
        for url in self.remotes.values():
            self.do("push", "--quiet", url, f"HEAD:{HEAD}")
        if self.peer:
            pull = f"git -c advice.diverging=no -C {self.work} pull -q --ff-only {self.bare} main"
            clone = f"git clone -q {self.bare} {self.work}"
            done = self.call.runner.do(*self.peer.ssh(f"if test -d {self.work}/.git; then {pull}; else {clone}; fi"))
            if done.status:
                self.call.log(f"{self.peer.name}: {self.work} was not updated; run kc-configure there: {done.message}")


@contextmanager
def connect_peer(call: Call, local: LocalNode) -> Iterator[Peer | None]:
    """Yield the peer with its lock held, or None if it is down; raises Failure if it is alive but ssh fails."""
    if state_files.node_facts(local).missing:
        call.log(local.config.names.put(MISSING))
        yield None
        return
    lock, other, errors = "" if call.dry else call.run.path("lock/configure"), local.config.peer, []
    owner = f"kc-configure on {local.config.me.name}"
    look = f"test -e {call.state.path('definitions.git')}/HEAD && echo stocked || echo empty"
    for peer in [Peer(other.name, address) for address in addresses(local)]:
        with peer_lock(peer.address, lock, owner, look=look) as (there, answer):
            if answer:
                yield peer._replace(has_repository=answer == "stocked")
                return
            errors.append("ssh connects, but hangs" if there.status is None else there.result().stderr)
        if there.status == Exit.AGAIN:
            raise Failure(Exit.AGAIN, f"kc-configure is running on {other.name}: try again later")
    why = "; ".join(dict.fromkeys(" ".join(error.split()) for error in errors))
    if state_files.node_facts(local).alive:
        raise Failure(Exit.UNAVAILABLE, f"{other.name} is alive, but ssh to it fails: {why}")
    call.log(f"{other.name} is unreachable ({why}): configuring only this node; run kc-configure again when it is back")
    yield None


def time_limit(call: Call, config: Config) -> float:
    """The seconds that the playbook may take. Unless --timeout sets another limit, it has time to copy images."""
    work = config.definitions
    new = set(glob.glob(f"{glob.escape(work)}/vm/*.yml")) - {f"{work}/vm/{vm}.yml" for vm in vm_names(config)}
    copies = new and any(read_keys(file).get("import") for file in [*new, f"{work}/{DEFAULTS}"])
    return COPY_TIMEOUT if copies and call.timeout == TIMEOUT else call.timeout


def borrow_collection(call: Call, local: LocalNode, peer: Peer | None, folder: str) -> list[str]:
    """Return the environment for Ansible. During an upgrade, it uses a copy of the older peer's collection."""
    version = local.run.read("peer/local/version")
    if not peer or version not in WITHOUT_PLANNER:
        return [BRIEF]
    call.log(f"{peer.name} has KISScluster {version}, so its playbook is used")
    pack = shlex.join([*STREAM, *peer.ssh(f"tar -c -C {system_path(COLLECTIONS)} ansible_collections/kisscluster")])
    copied = call.runner.do("bash", "-o", "pipefail", "-c", f'{pack} | tar -x -C "$0"', folder)
    copied.checked("ssh", on_timeout=Exit.TIMEOUT)
    brief = os.path.exists(f"{folder}/ansible_collections/kisscluster/pair/plugins/callback/brief.py")
    return [f"ANSIBLE_COLLECTIONS_PATH={folder}", *([BRIEF] if brief else [])]


def wait_for_ansible(argv: list[str], limit: float, out: int) -> int:
    """Return its status. Killed at once, it would leave workers behind that go on copying."""
    with Running([*WITH_US, *argv], group=False, out=out) as ansible:
        try:
            return ansible.result().status if ansible.ended(limit) else Exit.TIMEOUT
        finally:
            ansible.end()
            ansible.ended(END_TIMEOUT)


def run_playbook(call: Call, config: Config, git: Git, environment: list[str]) -> Outcome:
    """Run the playbook; raises Failure if it applied nothing, or failed without a report."""
    hosts: dict[str, dict[str, str]] = {config.me.name: {"ansible_connection": "local"}}
    if git.peer:
        common = shlex.join(SSH[1:])
        ssh = {"ansible_host": git.peer.address, "ansible_user": "root", "ansible_ssh_common_args": common}
        hosts[config.peer.name] = ssh | SSH_TRANSFER
    ordered = {node.name: hosts[node.name] for node in config.nodes if node.name in hosts}
    group = {"hosts": ordered, "vars": {"ansible_python_interpreter": "/usr/bin/python3"}}
    call.remove(call.run, REPORT)
    call.write(call.run, "inventory.json", json.dumps({"kisscluster": group}))
    settings = [YAML_OUTPUT, *(one for one in environment if one != BRIEF)] if call.options.verbose else environment
    argv = ["env", *settings, "ansible-playbook", "-i", call.run.path("inventory.json"), PLAYBOOK]
    argv += ["-e", f"vms_definitions={git.work}", "-e", f"vms_report={call.run.path(REPORT)}"]
    argv += ["-e", json.dumps({"vms_only": call.options.vms})] if call.options.vms else []
    argv += ["--check", "--diff"] if call.options.check else []
    if not call.options.verbose:
        argv = ["sh", "-c", 'exec "$@" 2>"$0"', call.run.path(LOG), *argv]
    out = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC) if call.options.quiet else 2
    status = wait_for_ansible(argv, time_limit(call, config), out) if call.runner.announce(shlex.join(argv)) else 0
    exits = {127: Exit.UNAVAILABLE, 4: Exit.UNAVAILABLE, 124: Exit.TIMEOUT}
    if call.run.has(REPORT) and not call.dry:
        with open(call.run.path(REPORT), encoding="utf-8") as stream:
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
    with suppress(OSError), open(call.run.path(LOG), encoding="utf-8", errors="replace") as stream:
        return "".join(line for line in stream.readlines()[-LOG_LINES:] if line.strip())
    return ""


def wait_for_same_config(call: Call, local: LocalNode, peer: Peer) -> None:
    """Make both nodes read their new files. Without this wait, they would report for some seconds that these differ."""
    run_dir = local.run
    # local/resources describes the old files until the next rehearsal rewrites it
    stale = f"rm -f {run_dir.path('local/resources')}; " * (run_dir.read("rehearsed") != expected_fingerprint(local))
    reload = f"{stale}kc-quorum -q --run-dir {run_dir.root} --config {local.config.file}"
    ours, theirs = run_dir.path("local/config"), run_dir.path("peer/local/config")
    same = f"test ! -e {ours} || test ! -e {theirs} || cmp -s {ours} {theirs}"
    wait = f"for poll in $(seq {MAX_POLLS}); do {same} && exit; sleep 0.2; done; exit 1"
    call.runner.do("/bin/sh", "-c", reload)
    if call.runner.do(*peer.ssh(f"{reload}; {wait}")).status == 1 or call.runner.do("/bin/sh", "-c", wait).status:
        call.log("the nodes' configuration still differs: kc-status shows in which file")


def record(call: Call, local: LocalNode, git: Git, outcome: Outcome) -> None:
    """Commit after the playbook, so that the history holds only what was applied. A failure hides no other error."""
    try:
        git.prepare(local.config)
        git.commit(call.options.message, call.options.vms, outcome)
        git.push()
    except Failure as failure:
        raise Failure(failure.status, "\n".join([*outcome.told, str(failure)])) from None
    if git.peer and state_files.node_facts(local).alive:
        wait_for_same_config(call, local, git.peer)


def work(call: Call) -> int:
    local = load_node(call)
    if local.config.mistake:
        raise Failure(Exit.CONFIG, local.config.mistake)
    check = call.options.check
    with call.locked("lock/configure", 0), connect_peer(call, local) as peer:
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
        with TemporaryDirectory(prefix="kc-configure.") as folder:
            outcome = run_playbook(call, local.config, git, borrow_collection(call, local, peer, folder))
        for note in outcome.notes:
            call.log(note)
        if not check:
            record(call, local, git, outcome)
        head = git.query("rev-parse", "--short", "HEAD").stdout.strip()
    call.answer(nodes=" ".join(git.remotes), commit=head or "none", check=check)
    for vm, command in deleted_definitions(local.config).items():
        if f"vm/{vm}.yml" not in outcome.renamed.values() and vm not in outcome.old_names:
            call.log(f"{vm}: {ALARMS['definition:deleted'].text}; to restore the file: {command}")
    if outcome.told:
        raise Failure(Exit.NO, "\n".join(outcome.told))
    return Exit.OK


main = Command("kc-configure", "Apply the guest definitions to both nodes.", work, arguments, timeout=TIMEOUT)
