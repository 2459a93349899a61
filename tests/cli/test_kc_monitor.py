"""kc-monitor, with a real QEMU and with fake ones. Also what it shares with kc-console."""

import json
import os
import shlex
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator

import pytest

from tests.cli import iso
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import DEAD, FakeNode
from tests.cli.serial_guest import TIMEOUT, VM, qemu_command, vm_folder
from tests.lab.host import require
from tests.lab.pair import wait
from tests.unit.hypervisor.fake_qemu import reply_to

pytestmark = pytest.mark.long

Answer = Callable[[str, subprocess.Popen[bytes]], list[dict[str, object]]]
DONE: dict[str, object] = {"return": {}}
RESET: dict[str, object] = {"event": "RESET"}


@pytest.fixture
def guest(node: FakeNode) -> Iterator[FakeNode]:
    """node1 with web1 in a real QEMU. Its disk prints D."""
    require("qemu-system-x86_64")
    disk = node.base / "disk"
    disk.write_bytes(iso.sector("D").ljust(1 << 20, b"\0"))
    vm_folder(node)
    node.facts({"local/running/web1": ""})
    process = subprocess.Popen(qemu_command(node, VM, disk), stdin=subprocess.DEVNULL)
    try:
        wait(lambda: node.call("kc-monitor", "web1", "qmp", "query-status").returncode == 0, TIMEOUT, "QEMU answers")
        yield node
    finally:
        process.kill()
        process.wait()


@pytest.fixture
def hung_qemu(node: FakeNode) -> Iterator[FakeNode]:
    """Sockets that can be connected to, but never accept."""
    listeners = []
    for name in ("monitor", "serial"):
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(str(vm_folder(node) / name))
        listener.listen(1)
        listeners.append(listener)
    node.facts({"local/running/web1": ""})
    yield node
    for listener in listeners:
        listener.close()


def last_serial_letter(node: FakeNode) -> str:
    """The letter that the guest prints on its serial port now."""
    with socket.socket(socket.AF_UNIX) as serial:
        serial.connect(str(vm_folder(node) / "serial"))
        serial.settimeout(60)
        return serial.recv(65536).decode("ascii", "replace")[-1:]


def ask(node: FakeNode, *args: str) -> object:
    done = node.call("kc-monitor", "web1", "qmp", *args)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def inserted(node: FakeNode) -> list[str]:
    blocks = ask(node, "query-block")
    assert isinstance(blocks, list)
    return [block["qdev"] for block in blocks if block.get("removable") and "inserted" in block]


def test_monitor_inserts_and_ejects_a_cd_image_that_only_root_may_read(guest: FakeNode) -> None:
    cd = guest.base / "a.iso"
    cd.write_bytes(iso.image("C"))
    cd.chmod(0o600)
    assert inserted(guest) == []
    done = guest.call("kc-monitor", "web1", "insert", str(cd))
    assert (done.returncode, done.stdout) == (0, "vm=web1 done=insert\n"), done.stderr
    assert guest.call("kc-monitor", "web1", "insert", str(cd), "--second").returncode == 0
    assert [name.rsplit("/", 1)[-1] for name in inserted(guest)] == ["cd0", "cd1"]
    assert guest.call("kc-monitor", "web1", "insert", str(cd)).returncode == 0, "inserting it again is harmless"
    assert guest.call("kc-monitor", "web1", "eject").returncode == 0
    assert guest.call("kc-monitor", "web1", "eject", "--second").returncode == 0
    assert (inserted(guest), ask(guest, "query-fdsets")) == ([], [])


def test_guest_boots_from_the_cd_once_and_from_its_disk_after_the_next_reset(guest: FakeNode) -> None:
    wait(lambda: last_serial_letter(guest) == "D", TIMEOUT, "the disk boots")
    cd = guest.base / "a.iso"
    cd.write_bytes(iso.image("C"))
    done = guest.call("kc-monitor", "--timeout", "120", "web1", "boot", str(cd))
    assert (done.returncode, done.stdout) == (0, "vm=web1 done=boot\n"), done.stderr
    wait(lambda: last_serial_letter(guest) == "C", TIMEOUT, "the CD boots")
    assert guest.call("kc-monitor", "web1", "reset").returncode == 0
    wait(lambda: last_serial_letter(guest) == "D", TIMEOUT, "the disk boots")


def test_boot_from_cd_repairs_a_boot_order_left_by_a_killed_kc_monitor(guest: FakeNode) -> None:
    """That call left the CD before all disks."""
    first = {"path": "/machine/peripheral/cd0", "property": "bootindex", "value": 0}
    ask(guest, "qom-set", json.dumps(first))
    cd = guest.base / "a.iso"
    cd.write_bytes(iso.image("C"))
    done = guest.call("kc-monitor", "--timeout", "120", "web1", "boot", str(cd))
    assert done.returncode == 0, done.stderr
    assert ask(guest, "qom-get", json.dumps({key: first[key] for key in ("path", "property")})) == -1


def boot_with(node: FakeNode, answer: Answer) -> tuple[int, list[object]]:
    """Run `kc-monitor web1 boot` against a QEMU that replies `answer(command, process)`.

    Return the exit status, and the boot indexes that were set.
    """
    cd = node.base / "a.iso"
    cd.write_bytes(iso.image("C"))
    node.facts({"local/running/web1": ""})
    orders: list[object] = []
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(vm_folder(node) / "monitor"))
        listener.listen(4)
        listener.settimeout(60)
        with node.started("kc-monitor", "web1", "boot", str(cd)) as process:
            while len(orders) < 3:
                connection, _ = listener.accept()
                with connection, connection.makefile("rw") as lines:
                    print('{"QMP": {}}', file=lines, flush=True)
                    for line in lines:
                        request = json.loads(line)
                        if request["execute"] == "qom-set":
                            orders.append(request["arguments"]["value"])
                        for message in answer(request["execute"], process):
                            line = json.dumps(message) + "\n" if "event" in message else reply_to(request, message)
                            print(line, end="", file=lines, flush=True)
            return process.wait(60), orders


def test_boot_order_is_restored_when_kc_monitor_is_terminated(node: FakeNode) -> None:
    """QEMU never reports the reset, and the signal arrives during the wait for it."""
    def answer(command: str, process: subprocess.Popen[bytes]) -> list[dict[str, object]]:
        if command == "system_reset":
            process.terminate()
        return [DONE]

    assert boot_with(node, answer) == (-signal.SIGTERM, [-1, 0, -1])


def test_cd_stays_first_in_the_boot_order_until_the_firmware_reads_it(node: FakeNode) -> None:
    """SeaBIOS resets the machine up to five more times, and reads the boot order each time."""
    reads: list[int] = []

    def answer(command: str, _: subprocess.Popen[bytes]) -> list[dict[str, object]]:
        if command == "system_reset":
            return [DONE, RESET, RESET]
        if command != "query-blockstats":
            return [DONE]
        reads.append(3 if len(reads) < 6 else 4)
        drives = [{"qdev": "disk0", "stats": {}}, {"qdev": "cd0", "stats": {"rd_operations": reads[-1]}}]
        return [RESET, {"return": drives}]

    assert boot_with(node, answer) == (0, [-1, 0, -1])
    assert reads[-1] == 4


def test_monitor_prints_the_error_of_a_refused_qmp_command(guest: FakeNode) -> None:
    done = guest.call("kc-monitor", "web1", "qmp", "eject", '{"id": "nothing"}')
    assert done.returncode == 1
    assert "nothing" in done.stderr


def test_dry_run_of_monitor_and_console_only_prints_a_command(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": ""})
    done = node.call("kc-monitor", "-n", "web1", "reset")
    assert done.returncode == 0
    assert "system_reset" in done.stdout and done.stdout.startswith("printf ")
    done = node.call("kc-console", "-n", "web1")
    assert (done.returncode, done.stdout.split()[0]) == (0, "socat")


@pytest.mark.parametrize("args", [["insert"], ["reset", "now"], ["qmp"], ["qmp", "stop", "[]"], ["qmp", "stop", "{"],
                                   ["qmp", "eject", '{"id": NaN}'], ["qmp", "eject", '{"id": "\\udce4"}'],
                                   ["reset", "--second"], ["boot", "/dev/null"]])
def test_monitor_rejects_wrong_arguments(node: FakeNode, args: list[str]) -> None:
    assert node.call("kc-monitor", "web1", *args).returncode == 2


def test_monitor_names_a_missing_cd_image(node: FakeNode) -> None:
    done = node.call("kc-monitor", "web1", "insert", "/nowhere.iso")
    assert done.returncode == 69
    assert "/nowhere.iso" in done.stderr


@pytest.mark.parametrize("args", [["kc-monitor", "web1", "reset"], ["kc-console", "web1"]])
def test_monitor_and_console_name_the_node_where_the_guest_runs(node: FakeNode, args: list[str]) -> None:
    done = node.call(*args)
    assert (done.returncode, "does not run" in done.stderr) == (1, True)
    node.facts({"peer/local/running/web1": ""})
    done = node.call(*args)
    assert done.returncode == 1
    assert done.stderr == f"{args[0]}: web1 runs on node2: ssh -t node2 {shlex.join(full_command(node, *args))}\n"
    node.links(DEAD)
    assert node.call(*args).stderr == f"{args[0]}: web1 ran on node2, which is silent\n"


def full_command(node: FakeNode, command: str, *args: str) -> list[str]:
    """The command line with the options that every test adds."""
    return [command, *node.argv(command, *args)[1:]]


def test_monitor_prints_an_ssh_command_that_is_quoted_for_the_local_and_the_remote_shell(node: FakeNode) -> None:
    """ssh joins its arguments with blanks, and gives them to another shell."""
    node.facts({"peer/local/running/web1": ""})
    args = ["web1", "qmp", "human-monitor-command", '{"command-line": "info $HOME \'a\'"}']
    line = node.call("kc-monitor", *args).stderr.partition("runs on node2: ")[2]
    ssh, terminal, there, *sent = shlex.split(line)
    assert (ssh, terminal, there) == ("ssh", "-t", "node2")
    assert shlex.split(" ".join(sent)) == full_command(node, "kc-monitor", *args)


@pytest.mark.parametrize(("command", "args", "name"),
                         [("kc-monitor", ["reset"], "monitor"), ("kc-console", [], "serial")])
def test_monitor_and_console_name_the_process_that_occupies_the_socket(
        guest: FakeNode, command: str, args: list[str], name: str) -> None:
    with socket.socket(socket.AF_UNIX) as other:
        other.connect(str(vm_folder(guest) / name))
        other.settimeout(TIMEOUT)
        assert other.recv(1)  # QEMU serves it
        done = guest.call(command, "--timeout", "1", "web1", *args)
    assert done.returncode == 75
    assert f"process {os.getpid()}" in done.stderr


@pytest.mark.parametrize("args", [["kc-monitor", "web1", "reset"], ["kc-console", "web1"]])
def test_hung_qemu_is_not_reported_as_occupied_by_another_client(hung_qemu: FakeNode, args: list[str]) -> None:
    done = hung_qemu.call(args[0], "--timeout", "0.5", *args[1:])
    assert done.returncode == 69
    assert "attached" not in done.stderr
