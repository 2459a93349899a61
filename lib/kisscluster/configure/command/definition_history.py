"""The history of the definitions in git: a working copy and a bare repository on each node."""

import os
import shlex
from collections.abc import Sequence

from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.definition_text import NUMBERS
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed
from kisscluster.base.ssh import SSH, STREAM
from kisscluster.base.state import system_path
from kisscluster.base.state_names import Var
from kisscluster.configure.command.locked_peer import Peer
from kisscluster.configure.command.playbook import Outcome

HEAD = "refs/heads/main"
CLOSE = "chmod o="  # a history keeps a password that was taken out of a definition


class Git:
    """The working copy and the bare repositories."""

    def __init__(self, call: Call, config: Config, peer: Peer | None) -> None:
        self.call = call
        self.node = config.me.name
        self.work = config.definitions
        self.bare = call.state.path(Var.DEFINITIONS)
        self.peer = peer

    @property
    def remotes(self) -> dict[str, str]:
        """The bare repository of each node that can be reached."""
        return {self.node: self.bare, **({self.peer.name: self.url(self.peer.address)} if self.peer else {})}

    @property
    def peer_has_repository(self) -> bool:
        return self.peer is not None and self.peer.has_repository

    def url(self, address: str) -> str:
        return f"ssh://root@{address}{self.bare}"

    def argv(self, *args: str) -> list[str]:
        # with `simple`, git passes only a host and a command to this wrapper, and no ssh options
        transport = ["-c", f"core.sshCommand={shlex.join([*STREAM, *SSH])}", "-c", "ssh.variant=simple"]
        return ["git", "-C", self.work, *(transport if args[0] in ("fetch", "push") else []), *args]

    def query(self, *args: str) -> Completed:
        return self.call.runner.query(*self.argv(*args))

    def has(self, *args: str) -> bool:
        return self.query(*args).status == 0

    def do(self, *args: str) -> None:
        self.run(args[0], *self.argv(*args))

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

    def enable_fsync(self) -> str:
        """A shell command for either node. By default, a power loss can leave git with a branch of empty objects."""
        files, key = shlex.join([f"{self.work}/.git/config", f"{self.bare}/config"]), 'git config -f "$file" core.fsync'
        return f'for file in {files}; do test ! -e "$file" || {key} >/dev/null || {key} all; done'

    def sync(self, on_peer: bool = False) -> None:
        """Put both repositories on stable storage. Neither an editor nor git syncs a working copy."""
        folders = shlex.join([self.work, self.bare])
        line = f'for folder in {folders}; do test ! -e "$folder" || sync --file-system "$folder" || exit; done'
        self.run(self.node, "/bin/sh", "-c", line)
        if on_peer and self.peer:
            self.run(self.peer.name, *self.peer.ssh(line))

    def has_history(self) -> bool:
        return self.peer_has_repository or os.path.exists(self.bare) or os.path.exists(f"{self.work}/.git")

    def prepare(self, config: Config) -> None:
        """Create both repositories of this node, set up so that a manual `git push` also goes to both nodes."""
        for path, args in ((self.bare, ["--bare", self.bare]), (f"{self.work}/.git", [self.work])):
            if not os.path.exists(f"{path}/HEAD"):  # the folder alone may be left by a killed `git init`
                self.run("init", "git", "init", "--quiet", "--initial-branch=main", *args)
            self.run("chmod", *CLOSE.split(), path)
        self.run("config", "/bin/sh", "-c", self.enable_fsync())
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
        if there in found:
            return
        if found and not self.peer:  # the peer is down, so its address is only a guess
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
            if name == self.node or self.peer_has_repository:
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
            self.check_conflicts(other, [] if unborn else ["HEAD"])
            self.do("merge", "--quiet", "--ff-only", other)
        else:
            self.call.log(f"{other} has commits that are not here yet: a run without --check pulls them first")

    def check_conflicts(self, other: str, head: list[str]) -> None:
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
            create = f"test -e {self.bare}/HEAD || {init} && {CLOSE} {self.bare} || exit"
            self.run("ssh", *self.peer.ssh(f"{self.unlock()}; {create}; {self.enable_fsync()}"))
        for url in self.remotes.values():
            self.do("push", "--quiet", url, f"HEAD:{HEAD}")
        if self.peer:
            pull = f"git -c advice.diverging=no -C {self.work} pull -q --ff-only {self.bare} main"
            clone = f"git clone -q -c core.fsync=all {self.bare} {self.work} && {CLOSE} {self.work}/.git"
            done = self.call.runner.do(*self.peer.ssh(f"if test -d {self.work}/.git; then {pull}; else {clone}; fi"))
            if done.status:
                self.call.warn(f"{self.peer.name}: {self.work} was not updated; run kc-configure there: {done.message}")
