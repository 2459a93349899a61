"""kc-configure: real git on both sides, an ssh that is a shell on the other side, an Ansible that only notes."""

from __future__ import annotations

import fcntl
import json
import subprocess
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kisscluster.base.config import load
from kisscluster.base.exits import Failure
from kisscluster.base.state import State
from kisscluster.guests.playbook import time_limit
from kisscluster.toolkit import peer_ssh
from tests.cli.node import DEAD, HEALTHY, STUB, FakeNode, put, until, within
from tests.lab.pair import slowness

SSH = """\
#!/bin/bash
for word; do case $word in root@*) address=${{word#root@}} ;; esac; done
if test -e "{base}/down.$address"; then echo "ssh: $address: no route" >&2; exit 255; fi
if test -e "{base}/strange.$address"; then echo "Host key verification failed." >&2; exit 255; fi
echo Welcome; printf 'to node2: '  # as its .bashrc has it
exec sh -c "$(printf %s "${{@: -1}}" | sed 's#{base}/#{base}/peer/#g')"
"""
NUMBERS = 'echo "web1: {{}}" > {etc}/definitions/numbers.yml'


class Pair(FakeNode):
    """node1 with a definition that nobody has committed yet, and node2's files below peer/."""

    def __init__(self, base: Path) -> None:
        super().__init__(base)
        for program, text in (("ssh", SSH), ("ansible-playbook", STUB)):
            stub = base / "bin" / program
            stub.write_text(text.format(base=base, log=self.log, answers=base / "answers"))
            stub.chmod(0o755)
        (base / "bin/setpriv").unlink()  # here it is to do what it does
        self.work, self.bare = self.etc / "definitions", self.lib / "definitions.git"
        for folder in ("etc", "lib", "run"):
            (base / "peer" / folder).mkdir(parents=True)
        self.there_work = base / "peer/etc/definitions"
        self.there_bare = base / "peer/lib/definitions.git"
        self.define("web1", "memory: 64\n")
        self.plays(NUMBERS.format(etc=self.etc))

    def define(self, vm: str, text: str) -> None:
        (self.work / "vm").mkdir(parents=True, exist_ok=True)
        (self.work / f"vm/{vm}.yml").write_text(text)

    def plays(self, script: str) -> None:
        self.answer("ansible-playbook", "-i", script)

    def down(self, *addresses: str) -> None:
        for file in self.base.glob("down.*"):
            file.unlink()
        for address in addresses:
            (self.base / f"down.{address}").touch()
        self.links(DEAD if len(addresses) == 2 else HEALTHY)

    def git(self, folder: Path, *words: str) -> str:
        who = ["-c", "user.name=t", "-c", "user.email=t@t"]
        done = subprocess.run(["git", "-C", str(folder), *who, *words], capture_output=True, text=True, check=True,
                              env={"PATH": "/usr/bin:/bin"})
        return done.stdout.strip()

    def heads(self) -> set[str]:
        """The commit of both repositories and of both working copies."""
        folders = [self.bare, self.there_bare, self.work, self.there_work]
        return {self.git(folder, "rev-parse", "HEAD") for folder in folders}

    def commit_there(self, vm: str, text: str = "memory: 128\n") -> None:
        (self.there_work / f"vm/{vm}.yml").write_text(text)
        self.git(self.there_work, "add", "-A")
        self.git(self.there_work, "commit", "-qm", "there")
        self.git(self.there_work, "push", "-q", str(self.there_bare), "HEAD:main")

    def played(self) -> list[str]:
        return [line for line in self.called() if line.startswith("ansible-playbook")]


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    return Pair(tmp_path)


def test_first_call_makes_everything_and_the_second_nothing(pair: Pair) -> None:
    done = pair.call("kc-configure")
    (head,) = pair.heads()
    assert (done.returncode, done.stdout) == (0, f"nodes='node1 node2' commit={head[:7]} check=no\n"), done.stderr
    assert pair.git(pair.there_work, "log", "--format=%s", "--name-only").split("\n") == [
        "web1.yml on node1", "", "numbers.yml", "vm/web1.yml"]
    inventory = json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]
    assert list(inventory) == ["node1", "node2"]
    assert (inventory["node1"]["ansible_connection"], inventory["node2"]["ansible_host"]) == ("local", "10.0.0.2")
    assert inventory["node2"]["ansible_ssh_transfer_method"] == "piped", "sftp fails after a Welcome"
    assert pair.played() == [f"ansible-playbook -i {pair.run}/inventory.json kisscluster.pair.vms"
                             f" -e vms_definitions={pair.work} -e vms_report={pair.run}/refused"]
    assert pair.call("kc-configure").returncode == 0
    assert pair.heads() == {head}


def test_a_person_s_push_goes_to_both(pair: Pair) -> None:
    """Also after one of them has got another address, and to where a person keeps them as well."""
    key = "remote.origin.pushurl"
    pair.call("kc-configure")
    urls = [str(pair.bare), f"ssh://root@10.0.0.2{pair.bare}"]
    assert pair.git(pair.work, "config", "--get-all", key).split("\n") == urls
    pair.git(pair.work, "config", "--unset-all", key)
    for url in ("nas:/srv/definitions.git", urls[0], f"ssh://root@10.9.0.2{pair.bare}"):
        pair.git(pair.work, "config", "--add", key, url)
    pair.call("kc-configure")
    assert pair.git(pair.work, "config", "--get-all", key).split("\n") == ["nas:/srv/definitions.git", *urls]


def test_a_node_that_ssh_knows_by_its_name_alone(pair: Pair) -> None:
    """On a pair made by hand a person has typed `ssh node2 true`, and never an address."""
    for address in ("10.0.0.2", "192.0.2.12"):
        (pair.base / f"strange.{address}").touch()
    done = pair.call("kc-configure")
    assert done.returncode == 0 and len(pair.heads()) == 1, done.stderr
    there = json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]["node2"]
    assert there["ansible_host"] == "node2"
    assert pair.git(pair.work, "config", "--get-all", "remote.origin.pushurl").endswith(f"//root@node2{pair.bare}")


def ends(pair: Pair, status: int, **outcome: object) -> None:
    """The playbook, and what it writes down at its end."""
    said = json.dumps({"done": True, "refused": [], "renamed": {}, "told": [], "notes": [], **outcome})
    (pair.base / "outcome").write_text(said)
    numbers = NUMBERS.format(etc=pair.etc)
    pair.plays(f"{numbers}; cp {pair.base}/outcome {pair.run}/refused; echo PLAY RECAP; exit {status}")


def test_what_was_refused_is_told_last_and_stays_here(pair: Pair) -> None:
    """Below all that Ansible says. The rest is done, committed and pushed, whatever was staged."""
    pair.call("kc-configure")
    pair.git(pair.work, "mv", "vm/web1.yml", "vm/shop.yml")
    for vm in ("größe", "web2"):
        pair.define(vm, "memory: 64\n")
    pair.git(pair.work, "add", "-A")
    told = ["vm/shop.yml: key was, value 'web1': web1 runs on node1", "vm/größe.yml: expected another name"]
    refused = {"refused": ["vm/shop.yml", "vm/größe.yml"], "renamed": {"vm/shop.yml": "vm/web1.yml"}}
    ends(pair, 2, told=told, notes=["a note"], **refused)
    done = pair.call("kc-configure")
    assert (done.returncode, done.stdout[:19]) == (1, "nodes='node1 node2'")
    assert done.stderr.splitlines()[-3:] == [f"kc-configure: {line}" for line in ["a note", *told]]
    assert len(pair.heads()) == 1
    assert sorted(path.name for path in (pair.there_work / "vm").iterdir()) == ["web1.yml", "web2.yml"]
    ends(pair, 0)
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1
    assert sorted(path.name for path in (pair.there_work / "vm").iterdir()) == ["größe.yml", "shop.yml", "web2.yml"]


def test_a_failed_push_hides_no_other_error(pair: Pair) -> None:
    pair.call("kc-configure")
    (pair.there_bare / "hooks/pre-receive").symlink_to("/bin/false")
    pair.define("web1", "memory: 65\n")
    ends(pair, 2, refused=["vm/shop.yml"], told=["vm/shop.yml: key cpus: missing"], notes=["a note"])
    done = pair.call("kc-configure")
    assert done.returncode == 69
    assert "a note\nvm/shop.yml: key cpus: missing\npush: " in done.stderr.replace("kc-configure: ", "")


@pytest.mark.parametrize(("version", "brief"), [("0.2", ""), ("0.3", "kisscluster.pair.brief")])
def test_the_playbook_of_an_older_peer_is_used(pair: Pair, version: str, brief: str) -> None:
    collection = pair.base / "peer/root/usr/share/ansible/collections/ansible_collections/kisscluster/pair"
    put(collection / ("plugins/callback/brief.py" if brief else "README.md"), "")
    put(collection / "galaxy.yml", version)
    pair.facts({"peer/local/version": version})
    pair.plays("cat $ANSIBLE_COLLECTIONS_PATH/*/*/pair/galaxy.yml; echo $ANSIBLE_STDOUT_CALLBACK")
    done = pair.call("kc-configure")
    assert done.returncode == 0
    assert done.stderr.endswith(f"node2 has KISScluster {version}, so its playbook is used\n{version}\n{brief}\n")


def test_a_file_that_is_gone_stays_so_here_until_nothing_is_refused(pair: Pair) -> None:
    """Who is refused may need it: a VM has got another name, and its file does not say so."""
    pair.define("web2", "memory: 64\n")
    pair.call("kc-configure")
    (pair.work / "vm/web2.yml").unlink()
    for refused in (["vm/shop.yml"], []):
        ends(pair, 2 if refused else 0, refused=refused)
        pair.call("kc-configure")
        assert (pair.there_work / "vm/web2.yml").exists() == bool(refused)


def test_a_deleted_definition_of_a_guest_is_told_last_with_the_way_back(pair: Pair) -> None:
    """It would get no second copy on a new disk; web2 never had a definition."""
    pair.call("kc-configure")
    for text in ("memory: 65\n", "memory: 66\n"):
        pair.define("web1", text)
        assert "web1" not in pair.call("kc-configure").stderr
    (pair.work / "vm/web1.yml").unlink()
    for option in (["--check"], [], []):
        done = pair.call("kc-configure", *option)
        (line,) = done.stderr.splitlines()
        assert done.returncode == 0 and line.startswith("kc-configure: web1: its definition was deleted: "), line
    back = line.partition("to restore the file: ")[2].removesuffix(" && kc-configure")
    subprocess.run(back, shell=True, check=True, capture_output=True)
    assert (pair.work / "vm/web1.yml").read_text() == "memory: 66\n"
    assert not pair.call("kc-configure").stderr


def test_a_file_that_was_renamed_without_was_is_not_called_deleted(pair: Pair) -> None:
    pair.call("kc-configure")
    pair.git(pair.work, "mv", "vm/web1.yml", "vm/shop.yml")
    for old_names in (["web1"], []):
        ends(pair, 2, refused=["vm/shop.yml"], told=["vm/shop.yml: key was, missing"], old_names=old_names)
        assert ("web1: its definition was deleted" in pair.call("kc-configure").stderr) == (not old_names)


def test_where_nothing_can_be_done_nothing_is_committed(pair: Pair) -> None:
    ends(pair, 2, done=False, refused=["defaults.yml"], told=["defaults.yml: expected lines `key: value`"])
    done = pair.call("kc-configure")
    assert done.returncode == 1 and done.stderr.endswith("defaults.yml: expected lines `key: value`\n")
    assert not pair.bare.exists() and not (pair.work / ".git").exists()


def test_one_vm_alone(pair: Pair) -> None:
    """What else a person has begun to write is his."""
    for vm in ("shop", "db"):
        pair.define(vm, "memory: 64\n")
    assert pair.call("kc-configure", "shop", "web1").returncode == 0
    assert pair.played()[0].endswith('-e {"vms_only": ["shop", "web1"]}')
    assert sorted(path.name for path in (pair.there_work / "vm").iterdir()) == ["shop.yml", "web1.yml"]
    assert pair.git(pair.work, "status", "--porcelain") == "?? vm/db.yml"
    done = pair.call("kc-configure", "shpo")
    assert done.returncode == 2 and "vm/shpo.yml: not found" in done.stderr and not pair.played()


def test_message_of_the_commit(pair: Pair) -> None:
    assert pair.call("kc-configure", "--message", "more memory").returncode == 0
    assert "more memory" in pair.git(pair.bare, "log", "--format=%s", "main")


def test_check_changes_nothing(pair: Pair) -> None:
    pair.plays("exit 0")
    assert pair.call("kc-configure", "--check").returncode == 0
    assert pair.played()[0].endswith("--check --diff")
    assert not pair.bare.exists() and not (pair.work / ".git").exists() and not list((pair.base / "peer/lib").iterdir())
    pair.call("kc-configure")
    (head,) = pair.heads()
    pair.define("web1", "memory: 65\n")
    assert pair.call("kc-configure", "--check").returncode == 0
    assert pair.heads() == {head} and pair.git(pair.work, "status", "--porcelain") == "M vm/web1.yml"


def test_dry_run_changes_nothing(pair: Pair) -> None:
    pair.call("kc-configure")
    (head,) = pair.heads()
    pair.define("web1", "memory: 65\n")
    pair.called()
    done = pair.call("kc-configure", "--dry-run")
    assert done.returncode == 0 and pair.heads() == {head} and not pair.played()
    assert pair.git(pair.work, "status", "--porcelain") == "M vm/web1.yml"
    assert [line.split("core")[0].split()[0] for line in done.stdout.splitlines() if "push" in line] == ["git", "git"]


def test_a_dry_run_does_not_repeat_the_errors_of_the_last_run(pair: Pair) -> None:
    ends(pair, 2, refused=["vm/web1.yml"], told=["vm/web1.yml: key cpus: missing"])
    assert pair.call("kc-configure").returncode == 1 and pair.call("kc-configure", "--dry-run").returncode == 0


def test_peer_down_and_back(pair: Pair) -> None:
    pair.call("kc-configure")
    pair.down("10.0.0.2", "192.0.2.12")
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 0 and done.stdout.startswith("nodes=node1 ") and "node2 is unreachable" in done.stderr
    assert list(json.loads((pair.run / "inventory.json").read_text())["kisscluster"]["hosts"]) == ["node1"]
    assert len(pair.heads()) == 2
    pair.down()
    assert pair.call("kc-configure").returncode == 0
    assert len(pair.heads()) == 1 and (pair.there_work / "vm/web1.yml").read_text() == "memory: 65\n"


def test_peer_down_from_the_beginning(pair: Pair) -> None:
    pair.down("10.0.0.2", "192.0.2.12")
    assert pair.call("kc-configure").returncode == 0
    pair.down()
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


def test_storage_cable_out(pair: Pair) -> None:
    pair.down("10.0.0.2")
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1
    assert "192.0.2.12" in (pair.run / "inventory.json").read_text()


def test_peer_that_speaks_but_lets_nobody_in(pair: Pair) -> None:
    pair.down("10.0.0.2", "192.0.2.12", "node2")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and not pair.played()
    assert "ssh: 10.0.0.2: no route; ssh: 192.0.2.12: no route" in done.stderr


def test_what_the_other_node_has_is_taken_first(pair: Pair) -> None:
    pair.call("kc-configure")
    pair.commit_there("web2")
    pair.define("web1", "memory: 65\n")
    assert "not here yet" in pair.call("kc-configure", "--check").stderr
    assert pair.call("kc-configure").returncode == 0
    assert len(pair.heads()) == 1 and (pair.work / "vm/web2.yml").exists()


def test_changed_on_both_nodes(pair: Pair) -> None:
    pair.call("kc-configure")
    pair.commit_there("web1")
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 1 and "vm/web1.yml: changed both here and in node2/main" in done.stderr
    assert (pair.work / "vm/web1.yml").read_text() == "memory: 65\n"
    command = done.stderr.splitlines()[-1].partition("discard your change: git -C ")[2].partition(", then")[0].split()
    pair.git(Path(command[0]), *command[1:])
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1
    assert (pair.work / "vm/web1.yml").read_text() == "memory: 128\n"


def test_diverged_is_refused_and_mended_as_it_says(pair: Pair) -> None:
    pair.call("kc-configure")
    pair.commit_there("web2")
    pair.down("10.0.0.2", "192.0.2.12")
    pair.define("web1", "memory: 65\n")
    pair.call("kc-configure")
    pair.down()
    pair.called()
    for option in ([], ["--check"]):
        done = pair.call("kc-configure", *option)
        assert done.returncode == 1 and "diverged" in done.stderr and not pair.played()
    assert f"git -C {pair.work} merge --no-edit node2/main, then kc-configure" in done.stderr
    pair.git(pair.work, "merge", "-q", "--no-edit", "node2/main")
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


def test_unfinished_merge(pair: Pair) -> None:
    pair.call("kc-configure")
    pair.commit_there("web1")
    pair.git(pair.work, "fetch", "-q", str(pair.there_bare), "main")
    pair.define("web1", "memory: 65\n")
    pair.git(pair.work, "commit", "-qam", "here")
    subprocess.run(["git", "-C", str(pair.work), "merge", "-q", "FETCH_HEAD"], capture_output=True)
    done = pair.call("kc-configure")
    assert done.returncode == 1 and "not finished" in done.stderr and "<<<<" not in pair.git(pair.work, "show", "HEAD")


def locks(pair: Pair) -> list[Path]:
    """What git locks here and there, as a git leaves it that is killed in the middle."""
    found = [pair.work / ".git/index.lock", pair.work / ".git/refs/heads/main.lock",
             pair.bare / "refs/heads/main.lock", pair.there_bare / "refs/heads/main.lock",
             pair.there_work / ".git/index.lock"]
    for path in found:
        path.touch()
    return found


def test_locks_of_a_git_that_was_killed_hold_nobody_up(pair: Pair) -> None:
    pair.call("kc-configure")
    left = locks(pair)
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 0 and not done.stderr, done.stderr
    assert len(pair.heads()) == 1 and not [path for path in left if path.exists()]


def test_the_lock_of_a_git_that_runs_is_left(pair: Pair) -> None:
    """A person has the editor open for his commit."""
    pair.call("kc-configure")
    left = locks(pair)
    comm = pair.base / "root/proc/77/comm"
    comm.parent.mkdir(parents=True)
    comm.write_text("git\n")
    pair.define("web1", "memory: 65\n")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and "index.lock" in done.stderr
    assert all(path.exists() for path in left)


def test_an_init_that_was_killed_is_done_again(pair: Pair) -> None:
    for folder in (pair.bare, pair.there_bare):
        (folder / "refs").mkdir(parents=True)
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


@pytest.mark.parametrize("where", ["run", "peer/run"])
def test_two_at_once(pair: Pair, where: str) -> None:
    lock = pair.base / where / "lock/configure"
    lock.parent.mkdir()
    with lock.open("w") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        assert pair.call("kc-configure").returncode == 75
    assert not pair.played()


def test_the_playbook_ends_with_who_has_the_lock(pair: Pair) -> None:
    """Two of them would give two guests the same port."""
    pid = pair.base / "pid"
    pair.plays(f"echo $$ > {pid}; exec sleep 600")
    with pair.started("kc-configure") as process:
        until(lambda: pid.exists() and pid.read_text())
        assert Path("/proc", pid.read_text().strip()).exists()
        process.kill()
        until(lambda: not Path("/proc", pid.read_text().strip()).exists())


@pytest.mark.long(minutes=1)
def test_a_lock_on_the_other_node_lasts_as_long_as_its_owner(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{pair.base}/bin:/usr/bin:/bin")
    monkeypatch.setattr(peer_ssh, "KEEPALIVE", 1)
    monkeypatch.setattr(peer_ssh, "LOCK_EXPIRY", round(3 * slowness()))
    lock, there = State(str(pair.run)).path("lock/configure"), State(str(pair.base / "peer/run"))
    with peer_ssh.peer_lock("10.0.0.2", lock, "kc-configure on node1") as (program, _):
        end = time.monotonic() + 2 * peer_ssh.LOCK_EXPIRY
        while time.monotonic() < end:
            assert there.locked("lock/configure") and program.status is None
            time.sleep(0.1)
        with pytest.raises(Failure, match="held by `kc-configure on node1`"), there.lock("lock/configure"):
            pass
    until(lambda: not there.locked("lock/configure"))


@pytest.mark.long(minutes=1)
def test_a_lock_on_the_other_node_ends_without_a_word_of_its_owner(pair: Pair) -> None:
    """As after a power loss: nothing comes any more, and nobody closes the connection."""
    begun, there = pair.base / "begun", State(str(pair.base / "peer/run"))
    pair.plays(f"touch {begun}; exec sleep 600")
    (pair.base / "bin/ssh").rename(pair.base / "bin/reach")
    (pair.base / "bin/ssh").write_text('#!/bin/sh\nsleep 100 | reach "$@"\n')
    (pair.base / "bin/ssh").chmod(0o755)
    with pair.started("kc-configure") as process:
        until(begun.exists)
        assert there.locked("lock/configure")
        process.kill()
        until(lambda: not there.locked("lock/configure"))


def test_the_other_node_lets_ssh_in_and_hangs(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    """As one whose system disk answers no more."""
    monkeypatch.setattr(peer_ssh, "PEER_TIMEOUT", 0.5)
    (pair.base / "bin/ssh").write_text("#!/bin/sh\nexec sleep 1000\n")
    done = pair.call("kc-configure")
    assert done.returncode == 69 and "node2 is alive, but ssh to it fails: ssh connects, but hangs\n" in done.stderr
    assert not pair.played()


@pytest.mark.parametrize("option", ["", "-v"])
def test_a_person_is_told_what_concerns_him(pair: Pair, option: str) -> None:
    """What changes; with -v all, and where Ansible itself fails why."""
    talk = "echo $ANSIBLE_STDOUT_CALLBACK changed; echo a warning >&2"
    pair.plays(f"{talk}; {NUMBERS.format(etc=pair.etc)}")
    done = pair.call("kc-configure", *option.split())
    assert done.returncode == 0 and ("a warning" in done.stderr) == bool(option)
    assert option or done.stderr == "kisscluster.pair.brief changed\n"
    pair.plays(f"{talk}; exit 2")
    done = pair.call("kc-configure", *option.split())
    assert done.returncode == 1 and "a warning\n" in done.stderr


QUORUM = """\
#!/bin/sh
case $3 in */peer/run) other={base}/run ;; *) other={base}/peer/run ;; esac
echo new > $3/local/config
setsid sh -c "sleep 0.5; echo new > $other/peer/local/config" >/dev/null 2>&1 &
"""


def test_it_ends_when_both_nodes_agree(pair: Pair) -> None:
    """Until a node has heard of the other's new files its kc-status complains."""
    facts = [pair.base / run / name for run in ("run", "peer/run") for name in ("local/config", "peer/local/config")]
    for fact in facts:
        fact.parent.mkdir(parents=True, exist_ok=True)
        fact.write_text("old\n")
    stub = pair.base / "bin/kc-quorum"  # with a heartbeat
    stub.write_text(QUORUM.format(base=pair.base))
    stub.chmod(0o755)
    done = pair.call("kc-configure")
    assert done.returncode == 0 and "differs" not in done.stderr
    assert [fact.read_text() for fact in facts] == ["new\n"] * 4


@pytest.mark.parametrize("script,status", [("exit 2", 1), ("exit 4", 69), ("exit 127", 69), ("exec sleep 600", 124)])
def test_what_a_playbook_did_not_take_is_in_no_history(pair: Pair, script: str, status: int) -> None:
    pair.plays(script)
    assert pair.call("kc-configure", *within(3)).returncode == status
    assert not pair.bare.exists() and not (pair.work / ".git").exists()
    pair.plays(NUMBERS.format(etc=pair.etc))
    assert pair.call("kc-configure").returncode == 0 and len(pair.heads()) == 1


@pytest.mark.parametrize(("vm", "timeout", "limit"), [("shop", 3600, 7 * 86400), ("shop", 60, 60), ("old", 3600, 3600)])
@pytest.mark.parametrize("text", ["import:\n  - /a.vmdk", "import : /a", '"import": /a', "  import: /a"])
def test_the_copy_of_an_image_may_take_more_than_an_hour(pair: Pair, vm: str, timeout: int, limit: int, text: str
                                                         ) -> None:
    pair.define(vm, text)
    (pair.etc / "vm/old.conf").touch()
    call: Any = SimpleNamespace(timeout=timeout)
    assert time_limit(call, load(str(pair.etc / "kisscluster.conf"), mine="node1")) == limit
