"""The situations in which the manual's examples run. Each changes the healthy node of a Shell."""

import shutil
import socket
import threading
from collections.abc import Callable
from contextlib import suppress

from tests.cli.configure_pair import ConfigurePair, set_outcome
from tests.cli.doctor_node import DoctorNode
from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, FROZEN, PEER_TOOK_OVER
from tests.cli.kc_power.ups import with_ups
from tests.cli.kc_prove.bootable_backup import Backup
from tests.cli.night import Night
from tests.cli.node import DEAD, LOG_IN, put
from tests.cli.pages.shell import Shell
from tests.cli.serial_guest import vm_folder
from tests.cli.small_pair import SmallPair
from tests.lab.host import require
from tests.lint.project import ROOT
from tests.unit.hypervisor.fake_agent import card, reply, serving, with_sync

Scene = Callable[[Shell], object]
SAMPLES = ROOT / "tests/samples"


def as_root(_: Shell) -> None:
    require("root")


def fails(program: str, verb: str, status: int = 1) -> Scene:
    return lambda shell: shell.node.answer(program, verb, f"echo refused >&2; exit {status}")


def stub(program: str) -> Scene:
    return lambda shell: shell.program(program)


def peer_accepts_commands(shell: Shell) -> None:
    shell.program("ssh", f"#!/bin/sh\n{LOG_IN}")


def fact(name: str, value: str = "") -> Scene:
    return lambda shell: shell.node.facts({name: value})


def ups(status: str) -> Scene:
    return lambda shell: with_ups(shell.node, status)


def stuck(vm: str) -> Scene:
    return lambda shell: shell.stuck.add(vm)


def unconfigured(shell: Shell) -> None:
    (shell.node.etc / "kisscluster.conf").unlink()


def down(shell: Shell) -> None:
    shell.node.drbd("web1", BOTH_SECONDARY)
    shell.node.facts({"local/running/web1": None})


def stopped(shell: Shell) -> None:
    down(shell)
    shell.node.facts({"local/stopped/web1": "yes 1"})


def store(shell: Shell) -> None:
    as_root(shell)
    shell.use_store()


def qemu(shell: Shell) -> None:
    as_root(shell)
    shell.start_qemu()


def snapshot(shell: Shell) -> None:
    qemu(shell)
    assert shell.node.call("kc-snapshot", "web1").returncode == 0


def starts(shell: Shell) -> None:
    shell.enter_context(shell.node.qemu())


def away(shell: Shell) -> None:
    shell.send("web1")


def visitors(shell: Shell) -> None:
    shell.add_visitor("web2")
    shell.add_visitor("web3")


def peer_dead(shell: Shell) -> None:
    shell.node.links(DEAD)
    shell.node.drbd("web2", DISCONNECTED)
    shell.node.facts({"even/web1": "", "even/web2": ""})


def frozen(shell: Shell) -> None:
    peer_dead(shell)
    shell.node.drbd("web1", FROZEN)


def bad_fence(shell: Shell) -> None:
    peer_dead(shell)
    shell.node.configure(fence="echo wrong password; false")


def yielded(shell: Shell) -> None:
    shell.node.drbd("web1", DISCONNECTED)
    shell.node.facts({**PEER_TOOK_OVER, "yields/web1": "", "local/running/web1": None})


def split_brain(shell: Shell) -> None:
    for vm in ("web1", "web2"):
        shell.node.drbd(vm, "StandAlone Secondary/Unknown UpToDate/DUnknown r", oos=2048)
        for marker in ("ahead", "split-brain"):
            put(shell.node.lib / marker / vm, "")


def drbd_connects(shell: Shell) -> None:
    shell.node.answer("drbdadm", "connect", f"sed -i s/StandAlone/SyncSource/ {shell.node.base}/proc")


def secret(shell: Shell) -> None:
    shell.node.call("kc-keygen")


def hooks(shell: Shell) -> None:
    (shell.node.etc / "notify.d").mkdir()


def foreign_guest(shell: Shell) -> None:
    shutil.copy(SAMPLES / "libvirt.xml", shell.node.base / "guest.xml")


def journal(shell: Shell) -> None:
    file = SAMPLES / "journal"
    script = f'case "$*" in *list-boots*) head -n 1 {file} ;; *) tail -n +2 {file} | tac ;; esac'
    shell.node.answer("journalctl", "-q", script)


def comparable(shell: Shell) -> None:
    node, log = shell.node, shell.node.base / "kmsg"
    shell.use_store()
    peer_accepts_commands(shell)
    log.touch()
    shell.variables["KC_KMSG"] = str(log)
    node.answer("drbdadm", "--", f"echo '6,1,1,-;drbd web1/0 drbd11: Online verify done (total 1 sec)' >> {log}")


def console(shell: Shell) -> None:
    """The guest answers a key with its prompt."""
    def serve() -> None:
        with suppress(OSError), listener.accept()[0] as client:
            while client.recv(1):
                client.sendall(b"web1 login: ")

    listener = shell.enter_context(socket.create_server(str(vm_folder(shell.node) / "serial"), family=socket.AF_UNIX))
    shell.callback(listener.shutdown, socket.SHUT_RDWR)
    threading.Thread(target=serve, daemon=True).start()


def doctor(shell: Shell) -> None:
    shell.node = DoctorNode(shell.base / "d")


def definitions(shell: Shell) -> None:
    """Two commits: web1 had 64 MiB, and has 128."""
    shell.node = pair = ConfigurePair(shell.base / "c")
    shell.program("kc-quorum")
    for memory in (64, 128):
        pair.define("web1", f"memory: {memory}\n")
        assert pair.call("kc-configure").returncode == 0


def refused(shell: Shell) -> None:
    assert isinstance(shell.node, ConfigurePair)
    set_outcome(shell.node, 2, refused=["vm/web1.yml"], told=["vm/web1.yml: too large"])


def two_backups(shell: Shell) -> None:
    """web1's disk held `1st ` and `2nd ` at its backups."""
    as_root(shell)
    pair = SmallPair(shell.base / "p", shell.base / "store")
    shell.node = pair.node
    pair.create("web1")
    for word in ("1st ", "2nd "):
        pair.write("web1", word)
        pair.must("kc-backup", "web1")
    pair.write("web1", "lost")


def full_store(shell: Shell) -> None:
    Night(shell.node).full("web1")


def bootable(shell: Shell) -> None:
    require("namespaces")
    Backup(shell.node)


def damaged(shell: Shell) -> None:
    (Backup(shell.node).folder / "disk0.qcow2").write_text("no image")


def monitor(shell: Shell) -> None:
    shell.enter_context(shell.node.qemu("monitor"))


def screen(shell: Shell) -> None:
    conf = shell.node.etc / "vm/web1.conf"
    conf.write_text(f"{conf.read_text()}vnc = socket\n")
    qemu(shell)


def own_user(shell: Shell) -> None:
    as_root(shell)
    shutil.chown(vm_folder(shell.node), 60042)


def agent(shell: Shell) -> None:
    conf, mac = shell.node.etc / "vm/web1.conf", "52:54:00:12:34:56"
    conf.write_text(f"{conf.read_text()}mac = {mac}\n")
    answer = with_sync(lambda *_: reply([card(mac, "192.0.2.50")]))
    shell.enter_context(shell.node.qemu(query_chardev=[{"label": "agent", "frontend-open": True}]))
    shell.enter_context(serving(vm_folder(shell.node) / "agent", answer))


def patient_sleep(shell: Shell) -> None:
    """A busy machine may need more than the example's two seconds to start kc-console."""
    shell.program("sleep", "#!/bin/sh\nuntil grep -qs login: console.log; do /bin/sleep 0.1; done")
