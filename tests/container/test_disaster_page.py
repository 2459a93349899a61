"""docs/disaster.md: a site of ten guests with a history loses both nodes, and comes back from its store."""

from __future__ import annotations

import re
import shutil
from itertools import product
from pathlib import Path

import pytest

from tests.container.definitions import DEFAULTS, DEFINITIONS
from tests.container.nights import RUN_NIGHT, Calendar, install_shifted_clock, stored_backups
from tests.container.preparation import STORE, renew_without_guests
from tests.lab import container_root, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, wait

pytestmark = pytest.mark.hours  # CI has cli/kc_restore

FIRST_GUESTS = {
    "dns": "node: node2\norder: 1\n",
    "post": "node: node1\n",  # is renamed to mail
    "wiki": "node: node2\n",  # is replaced by a new guest of that name
    "fax": "node: node1\n",  # is retired
    "spare": "node: node2\n",  # is stopped
    "shop": "node: node1\nimport: /root/shop.raw\n",
    "desk": "node: node1\niso: /root/desk.iso\n",
    "gate": "node: node2\nbridge: [br0, br1]\n",
    "erp": "node: node1\nextra: -smbios type=1,serial=licence\n",
    "books": "node: node2\nbackup_keep: [9 days]\n",
}
CURRENT = sorted({*FIRST_GUESTS, "mail"} - {"post", "fax"})
RUNNING = set(CURRENT) - {"spare"}
# The days of each name's backups. The pair keeps two nights, and those of day 0 are made by hand
AT_THE_LOSS = [*product(("fax", "wiki", "books"), [-3]), *product(FIRST_GUESTS, [-2]), *product(CURRENT, (-1, 0))]
LASTING = [*product(("fax", "wiki", "books"), (-3, -2)), ("spare", -2), *product(("books", "spare"), (-1, 0))]
HALTS = b"\xfa\xf4".ljust(510, b"\0") + b"\x55\xaa"  # a boot sector
SIZE, PATIENCE = 1 << 20, 900


class Site:
    def __init__(self, pair: ContainerPair) -> None:
        self.pair, self.calendar = pair, Calendar(pair)

    def file(self, node: str, path: str) -> Path:
        return self.pair.nodes[node].root / path.lstrip("/")

    def install(self) -> None:
        renew_without_guests(self.pair, backup=f"root@node1:{STORE}", backups=2)
        install_shifted_clock(self.pair)
        self.calendar.at(0, 12, "test -e /sys/class/net/br1 || ip link add br1 up type bridge")
        for node in NODES:  # boot tests and comparisons would take most of the time
            self.pair.run(node, "cd /usr/local/bin && ln -sf /bin/true kc-prove && ln -sf /bin/true kc-compare")

    def type(self, line: str, keys: str = "true", succeeds: bool = True) -> str:
        """Run a line on a terminal of node1, with the true clock. `keys`: a command that prints what is typed then."""
        for node in NODES:
            self.pair.write(node, "/run/later", "+0")
        self.pair.write("node1", "/root/line", line)
        done = self.pair.run("node1", f'({keys}) | script -qec "$(cat /root/line)" /dev/null', PATIENCE, check=False)
        print(f"# {line}\n{done.stdout}", flush=True)
        assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
        return re.sub(r"\[\d+:\d\d\] [^\r\n]*", "", done.stdout)  # without the progress line

    def define(self, vm: str, text: str) -> None:
        self.pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", text)

    def disks(self, node: str) -> dict[str, Path]:
        """The backing file of each guest that the node knows."""
        names = [path.stem for path in self.file(node, "/etc/kisscluster/vm").glob("*.conf")]
        texts = {vm: self.file(node, f"/etc/drbd.d/{vm}.res").read_text() for vm in names}
        return {vm: self.file(node, re.findall(rf"{container_root.DISKS}/[\w.-]+", texts[vm])[0]) for vm in names}

    def data(self) -> dict[tuple[str, str], bytes]:
        return {(node, vm): disk.read_bytes()[:SIZE] for node in NODES for vm, disk in self.disks(node).items()}

    def machines(self) -> dict[str, list[str]]:
        """Of each running QEMU: its node, and the guest's UUID, MAC addresses and licence."""
        each = "cd /run/kisscluster/vm && for vm in *; do echo $vm $(tr '\\0' ' ' < /proc/$(cat $vm/pid)/cmdline); done"
        lines = [(node, line) for node in NODES for line in self.pair.run(node, each, check=False).stdout.splitlines()]
        traits = re.compile(r"-uuid \S+|(?:\w\w:){5}\w\w|serial=licence")
        return {line.split()[0]: [node, *traits.findall(line)] for node, line in lines if "-uuid" in line}

    def await_running(self, guests: set[str]) -> None:
        wait(lambda: set(self.machines()) == guests, 120, f"exactly these run: {sorted(guests)}", 1)

    def work(self, day: int) -> None:
        """The guests are idle, so their data of that day is written for them, to both copies."""
        running = self.machines()
        for node in NODES:
            for vm in running:
                with self.disks(node)[vm].open("r+b") as disk:
                    disk.seek(SIZE + (day - 1) * 4096)
                    disk.write(f"{vm} on day {day}".encode())

    def night(self, day: int) -> None:
        self.calendar.at(day, 2.1, RUN_NIGHT)

    def assert_stored(self, expected: list[tuple[str, int]]) -> None:
        assert stored_backups(self.pair, STORE) == sorted((vm, self.calendar.name(day)) for vm, day in expected)


def live(site: Site) -> dict[str, list[str]]:
    """Three nights and a backup by hand. Return the current guests' machines, as they last ran."""
    site.file("node1", "/root/shop.raw").write_bytes(HALTS.ljust(SIZE, b"!"))
    site.file("node1", "/root/desk.iso").write_bytes(bytes(SIZE))
    site.pair.write("node1", f"{DEFINITIONS}/defaults.yml", f"{DEFAULTS}disks: [1M]\n")
    for vm, text in FIRST_GUESTS.items():
        site.define(vm, text)
    site.type("kc-configure")
    site.await_running(set(FIRST_GUESTS))
    first = site.machines()
    for day in (-3, -2):
        site.work(day)
        site.night(day)

    site.work(-1)
    site.type("kc-vm-stop post && kc-vm-stop wiki && kc-vm-stop fax && kc-vm-stop spare && kc-backup spare /root")
    site.define("fax", "state: absent\n")
    site.define("wiki", "state: absent\nremove_disks: true\n")
    site.type(f"cd {DEFINITIONS}/vm && git mv post.yml mail.yml && echo 'was: post' >> mail.yml && kc-configure")
    site.type("kc-vm-start mail")
    site.define("wiki", "node: node1\n")
    site.type("kc-configure")
    site.await_running(RUNNING)
    site.night(-1)
    site.work(0)
    site.calendar.at(0, 0.001, "true")  # node2 needs that clock too
    site.calendar.at(0, 0.001, "kc-backup --all", ["node1"])
    return site.machines() | {"spare": first["spare"]}


def bring_back(site: Site) -> None:
    """Five typed lines. Ctrl-C ends the first restore while it creates the third guest."""
    site.type(f"mkdir -p {DEFINITIONS} && echo 'pool: {container_root.DISKS}' > {DEFINITIONS}/defaults.yml")
    third = "until test $(ls /etc/drbd.d/*.res | wc -l) -ge 3; do sleep 0.2; done"
    keys = f"echo yes; timeout {PATIENCE} sh -c '{third}'; printf '\\3'"
    first = site.type("kc-restore --all", keys, succeeds=False)
    assert re.findall(r"(\w+): from .* left stopped", first) == ["erp", "spare"]
    assert "the same command again" in first and "not accepted" not in first
    assert "dns" in site.machines() and len(site.machines()) == 2
    assert site.type("kc-restore --all", "echo yes").rstrip().endswith("kc-configure && kc-vm-start erp")
    site.await_running(RUNNING - {"erp"})
    site.type(f"sed -i 's/^# *extra/extra/' {DEFINITIONS}/vm/erp.yml")
    site.type("kc-configure && kc-vm-start erp")


def test_five_commands_bring_back_exactly_the_current_guests_and_the_next_night_keeps_their_backups(
        containers: ContainerPair, tmp_path: Path) -> None:
    site = Site(containers)
    site.install()
    machines = live(site)
    site.assert_stored(AT_THE_LOSS)
    data, secret = site.data(), containers.read("node1", setup.SECRET)
    assert len(set(data.values())) == len(CURRENT) and sum(":" in trait for trait in machines["gate"]) == 2
    shutil.copytree(site.file("node1", STORE), tmp_path / "store")

    site.install()
    assert containers.read("node1", setup.SECRET) != secret and not site.data()
    shutil.copytree(tmp_path / "store", site.file("node1", STORE), dirs_exist_ok=True)
    bring_back(site)
    assert site.machines() == {vm: traits for vm, traits in machines.items() if vm != "spare"}
    assert len(containers.run("node2", "ip -o link show master br1").stdout.splitlines()) == 1
    restored = site.data()
    assert restored.keys() == data.keys() and not [copy for copy in data if restored[copy] != data[copy]]

    site.night(1)
    site.assert_stored([*AT_THE_LOSS, *product(RUNNING, [1])])
    site.night(2)  # from now on the old pair counts as gone, and its surplus may be deleted
    site.calendar.at(2, 9, "kc-backup --prune --all", ["node1"])
    site.assert_stored([*LASTING, *product(RUNNING, (1, 2))])
    assert all(site.file("node1", f"{STORE}/{saved.name}").exists() for saved in tmp_path.glob("store/_pair-*"))
    site.type("kc-vm-start spare")
    assert site.machines() == machines
