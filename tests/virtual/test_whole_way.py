"""From Debian as installed, along docs/install.md, to a database that survives. `pytest -s` shows the waits."""

from __future__ import annotations

import contextlib
import re
import shlex
import subprocess
import time
from collections.abc import Callable

import pytest

from tests.lab import database_clients, speed, stock_guest, virtual
from tests.lab.database_clients import Client
from tests.lab.manual_steps import CONTROL_MACHINE, section, steps
from tests.lab.pair import NODES, PRODUCTION, SWITCH, wait
from tests.lab.stock import StockPair
from tests.lab.stock_desk import Desk
from tests.lab.virtual import clock_factor

GUEST, ADDRESS = "shop", "192.0.2.30"
CLOCK_FACTOR = 4  # at least, because the pair has the default time limits
MAX_CLOCK_FACTOR = 8  # or a brief load at the start would stretch every wait of the whole run
PATIENCE = 1200.0
# These would take an emulated node ten minutes. The playbook installs all others, DRBD's among them.
PREINSTALLED = ("ansible-core", "git", "lvm2", "qemu-system-x86", "qemu-utils")
COMMITS = 10  # by each client after each act
PROGRAMS, DATABASE = "/usr/lib/postgresql/*/bin", f"-h {ADDRESS} -U postgres -d postgres"
AMCHECK = f"{PROGRAMS}/pg_amcheck {DATABASE} --install-missing --heapallindexed --parent-check"


class Way:
    """Each act begins where the one before has ended."""

    def __init__(self, pair: StockPair, desk: Desk) -> None:
        self.pair, self.desk = pair, desk
        self.definition, self.login = steps(section("install", "The first guest"))

    def run(self, node: str, command: str) -> str:
        return self.pair.run(node, command, PATIENCE).stdout

    def wait(self, condition: Callable[[], object], what: str) -> None:
        wait(condition, PATIENCE, what, every=5, factor=speed.slowdown)

    def wait_until_healthy(self) -> None:
        def is_healthy(node: str) -> bool:
            return self.pair.run(node, "kc-status -q", PATIENCE, check=False).returncode == 0

        self.wait(lambda: all(map(is_healthy, NODES)), "both nodes are healthy")

    def in_guest(self, command: str) -> str:
        """Log in as the page does, and type a command."""
        return self.desk.type(self.login.script, f"echo BEGIN\n{command}\n").partition("BEGIN\n")[2]

    def sql(self, query: str) -> list[str]:
        return self.in_guest(f"{PROGRAMS}/psql {DATABASE} -Atc '{query}'").split()

    def installation(self) -> None:
        for heading in ("The collection", "The inventory", "The installation"):
            (step,) = steps(section("install", heading))
            assert step.where == [CONTROL_MACHINE]
            self.desk.type(step.script)

    def reboot_of_both_nodes(self) -> None:
        self.pair.reboot(*NODES)
        for node in NODES:
            assert self.run(node, f"ip -4 -br address show to {PRODUCTION[node]}").split()[::3] == ["br0"]
            assert self.run(node, "ip route show default").startswith(f"default via {SWITCH} dev br0")
            resolver = self.pair.read(node, "/etc/resolv.conf").splitlines()
            assert "search example.org" in resolver and f"nameserver {SWITCH}" in resolver
            assert not self.run(node, "systemctl --failed --no-legend")
        self.wait_until_healthy()

    def first_guest(self) -> None:
        (node,), (url,) = self.definition.where, re.findall(r"https://\S+", self.definition.script)
        stock_guest.offer(self.pair, url)
        self.desk.type(f"ssh root@{PRODUCTION[node]} {shlex.quote(f'set -e; {self.definition.script}')}")

    def first_login(self) -> None:
        scan = self.pair.net.enter("ssh-keyscan", "-T", "30", "-t", "ed25519", ADDRESS)
        self.wait(lambda: subprocess.run(scan, capture_output=True).stdout, "the guest's sshd answers")
        self.desk.type(f"until {self.login.script} true; do sleep 5; done", timeout=PATIENCE)  # refused during the boot
        assert self.in_guest("systemctl is-system-running --wait; hostname; systemd-detect-virt").split() == [
            "running", GUEST, "kvm"]
        # cloud-init would be most of each later boot
        self.in_guest("sudo touch /etc/cloud/cloud-init.disabled && sync")
        self.sql(database_clients.TABLE)
        self.wait_until_healthy()

    def migration(self) -> None:
        print(self.run("node1", f"kc-migrate {GUEST}"), end="")

    def backup(self) -> None:
        print(self.run("node2", f"mkdir /srv/backup && kc-backup {GUEST} /srv/backup"), end="")
        assert "guest-fsfreeze called" in self.in_guest("sudo journalctl -b -u qemu-guest-agent")

    def reboot_of_its_node(self) -> None:
        self.pair.reboot("node2")
        self.wait(lambda: virtual.is_steady(self.pair, "node2"), "node2 is ready for guests")

    def power_loss_of_its_node(self) -> None:
        self.pair.power_off("node1")

    def return_of_that_node(self) -> None:
        self.pair.power_on("node1")

    def power_loss_of_both_nodes(self) -> None:
        for node in NODES:
            self.pair.power_off(node)
        for node in NODES:
            self.pair.switch_on(node)

    def watch(self, clients: list[Client], act: Callable[[], None], *places: str, planned: bool) -> None:
        """Play an act while the clients commit. Afterwards the guest runs on one of `places`."""
        began, known = time.monotonic(), [len(client.errors) for client in clients]
        act()
        if all(map(self.pair.is_on, NODES)):
            self.wait_for_commits(clients)  # first, because kc-status would slow the guest's boot
            for node in NODES:
                self.pair.booted(node)
            self.wait_until_healthy()
        self.wait_for_commits(clients)
        waits = sorted(client.longest_wait(began) for client in clients)
        print(f"{act.__name__}: each client's longest wait: {', '.join(f'{one:.1f}' for one in waits)} s", flush=True)
        errors = [client.errors[count:] for client, count in zip(clients, known, strict=True)]
        assert not any(errors) if planned else all(errors), errors
        (place,) = [node for node in NODES if self.pair.is_on(node) and self.run(node, f"pgrep -x kc-{GUEST} || true")]
        assert place in places

    def wait_for_commits(self, clients: list[Client]) -> None:
        now = time.monotonic()
        self.wait(lambda: all(client.commits_since(now) >= COMMITS for client in clients), "all clients commit")

    def database(self) -> None:
        with database_clients.committing(self.pair.net, ADDRESS) as clients:
            self.wait_for_commits(clients)
            self.watch(clients, self.migration, "node2", planned=True)
            self.watch(clients, self.backup, "node2", planned=True)
            self.watch(clients, self.reboot_of_its_node, "node1", planned=True)
            self.watch(clients, self.power_loss_of_its_node, "node2", planned=False)
            self.watch(clients, self.return_of_that_node, "node2", planned=True)
            self.watch(clients, self.power_loss_of_both_nodes, *NODES, planned=False)
        confirmed = {f"{client.number}|{row}" for client in clients for row in client.confirmed}
        assert not confirmed - set(self.sql("SELECT client, number FROM orders"))
        assert not self.in_guest(AMCHECK)
        print(f"all {len(confirmed)} confirmed rows are there, and amcheck finds no damage")


@pytest.mark.hours
def test_database_installed_by_the_manual_keeps_every_confirmed_row() -> None:
    stock_guest.image()  # its build would starve running nodes
    slower = min(max(CLOCK_FACTOR, clock_factor()), MAX_CLOCK_FACTOR)
    with contextlib.closing(StockPair(more=PREINSTALLED, slower=slower)) as pair:
        print(f"One second on the nodes lasts {pair.slower} of the clients' seconds.")
        way = Way(pair, Desk(pair, pair.directory / "desk"))
        for act in (way.installation, way.reboot_of_both_nodes, way.first_guest, way.first_login, way.database):
            began = time.monotonic()
            try:
                act()
            except (AssertionError, subprocess.TimeoutExpired):
                print(virtual.story(pair))
                raise
            print(f"{act.__name__}: passed in {time.monotonic() - began:.0f} s", flush=True)
