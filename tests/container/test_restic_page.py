"""docs/restic.md, typed on two nodes and a third machine. That machine plays each of the page's servers."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.cli.stores import RESTIC
from tests.container.definitions import DEFAULTS, DEFINITIONS
from tests.lab import container_root, package, setup
from tests.lab.build import CHECKOUT
from tests.lab.container import ContainerPair
from tests.lab.container_node import Node
from tests.lab.control_machine import ControlMachine
from tests.lab.pair import NODES, PRODUCTION, STORAGE, wait

pytestmark = pytest.mark.hours  # CI has cli/kc_backup/test_restic
PAGE = (CHECKOUT / "docs/restic.md").read_text()
PASSWORD, SERVER = "correct horse battery staple\n", "192.0.2.20"
GUESTS = {"mail": "node1", "shop": "node2"}
ID = "6c986bae"  # the page's example
RESTRICTED = "restic -o rclone.program='ssh restic@vault' -r rclone: -p /etc/kisscluster/backup.password"
SECRET = b"a guest's own words "
# answers ssh's questions for a host key and an account's password
ANSWERS = "SSH_ASKPASS=/root/answer SSH_ASKPASS_REQUIRE=force"
ANSWER = '#!/bin/sh\ncase $1 in *yes/no*) echo yes ;; *) echo laboratory ;; esac\n'


def disk_of(vm: str) -> bytes:
    return (setup.guest().ljust(4096, b"\0") + (SECRET + vm.encode()) * 50_000).ljust(4 << 20, b"\0")


class Place:
    def __init__(self, pair: ContainerPair, server: Node) -> None:
        self.pair, self.server = pair, server

    def prepare(self, machine: Node) -> str:
        """Return root's public key."""
        machine.run(f"echo {SERVER} nas vault far >> /etc/hosts; rm -f /run/nologin")
        machine.run("install -m 755 /dev/stdin /root/answer", stdin=ANSWER)
        key = "/root/.ssh/id_ed25519"
        return machine.run(f"ssh-keygen -qt ed25519 -N '' -f {key}; cat {key}.pub").stdout

    def new_server(self) -> None:
        self.server.renew()
        self.server.boot()
        self.prepare(self.server)
        self.server.run("rm /root/.ssh/id_ed25519*")

    def new_pair(self) -> None:
        pair = self.pair
        pair.renew()
        setup.write_config(pair, {}, **setup.SETTINGS)
        self.keys = {node: self.prepare(pair.nodes[node]) for node in NODES}
        for node in NODES:
            pair.run(node, f"rm -f {container_root.DISKS}/*")
            pair.write(node, "/etc/environment", "".join(f"{k}={v}\n" for k, v in container_root.ENVIRONMENT.items()))
            pair.write(node, "/root/.ssh/authorized_keys", "".join(self.keys.values()), 0o600)
            pair.write(node, "/root/.ssh/config", "Host node* 192.0.2.1? 10.*\nStrictHostKeyChecking accept-new\n")
        setup.start(pair)
        self.await_health()
        pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
        self.type("The password")

    def await_health(self) -> None:
        run = self.pair.run
        wait(lambda: not any(run(node, "kc-status -q", check=False).returncode for node in NODES), 90, "healthy", 1)

    def add_guests(self) -> None:
        for vm, home in GUESTS.items():
            (self.pair.nodes[home].root / f"root/{vm}.raw").write_bytes(disk_of(vm))
            text = f"node: {home}\ndisks: [4M]\nimport: /root/{vm}.raw\n"
            self.pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", text)
        self.pair.run("node1", "kc-configure", timeout=600)
        self.await_health()

    def type(self, heading: str, first: int = 0, end: int | None = None, snapshot: str = "") -> None:
        """The line above each block ends with the machine on which it is typed.

        kc-doctor finds fault with containers, so only its lines about backups count.
        """
        section = PAGE.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
        found = re.findall(r"[Oo]n ([\w ,-]+):\n\n((?: {4}.+\n)+)", section)[first:end]
        assert found
        for where, lines in found:
            nodes = NODES if where == "both nodes" else [node for node in NODES if node == where]
            lines = lines.replace("kc-doctor", "kc-doctor || test $? = 1 -o $? = 112").replace(ID, snapshot)
            lines = lines.replace("kc-restore --all", "kc-restore --all --yes")  # there is no terminal
            for machine in [self.pair.nodes[node] for node in nodes] or [self.server]:
                done = machine.run(f"set -e; cd; export {ANSWERS}\n{lines}", timeout=600, stdin=PASSWORD)
                assert "[backup]" not in done.stdout

    def copy_public_keys(self) -> None:
        for node, key in self.keys.items():
            (self.server.root / f"root/{node}.pub").write_text(key)

    def files(self) -> dict[str, bytes]:
        paths = (self.server.root / "home/restic/pair").rglob("*")
        return {str(path): path.read_bytes() for path in paths if path.is_file() and "locks" not in path.parts}

    def listed(self, node: str) -> dict[str, str]:
        """The newest backup of each guest."""
        rows = json.loads(self.pair.run(node, "kc-restore --json", 120).stdout)["backups"]
        return {row["vm"]: row["backup"] for row in rows}

    def refusal(self, node: str, line: str) -> str:
        """Return the complaints of a restic that tries to delete. The server lets it remove only its locks."""
        done = self.pair.run(node, f"timeout -s INT 15 {RESTRICTED} {line} 2>&1", 120, check=False)
        self.pair.run(node, f"{RESTRICTED} unlock --remove-all", 120)
        return done.stdout


@pytest.fixture(scope="module")
def place() -> Iterator[Place]:
    with pytest.MonkeyPatch.context() as patch, closing(ContainerPair(package.deb(), RESTIC)) as pair:
        patch.setitem(PRODUCTION, "server", SERVER)
        patch.setitem(STORAGE, "server", "10.0.0.20")
        with closing(Node("server", pair.base / "server", container_root.layers(None, RESTIC), pair.net)) as server:
            place = Place(pair, server)
            place.new_pair()
            place.add_guests()
            yield place


def test_restic_backups_reach_a_nas_and_a_second_site_and_are_restored_from_there(place: Place) -> None:
    pair, server = place.pair, place.server
    place.new_server()
    server.run("useradd -m restic && echo restic:laboratory | chpasswd && mkdir -p /etc/cron.d")
    place.type("A NAS")
    pair.run("node2", "kc-backup shop", 300)
    first = place.listed("node1")
    assert first == place.listed("node2") and list(first) == ["mail", "shop"]
    place.type("In daily use", snapshot=first["mail"][-8:])
    name, _, snapshot = place.listed("node1")["mail"].partition(".")
    assert first["mail"].startswith(name) and not first["mail"].endswith(snapshot)
    server.run("cat > /root/backup.password", stdin=PASSWORD)
    place.type("A second site", 0, 1)
    server.run(server.run("cut -d' ' -f7- /etc/cron.d/copy-backups").stdout, 300)
    place.type("A second site", 1, 2)
    copied = server.run("restic -r /srv/pair -p /root/backup.password snapshots --json", 120).stdout
    assert sorted(one["paths"] for one in json.loads(copied)) == [["/mail.tar"], ["/shop.tar"]]
    server.run("cat >> /root/.ssh/authorized_keys", stdin=place.keys["node1"])
    pair.run("node1", f"{ANSWERS} ssh root@far true")
    pair.run("node1", re.findall(r"kc-restore restic:.*/", PAGE)[0] + f"{name} --yes", 300)
    server.run("echo 'export RESTIC_PASSWORD_FILE=/root/backup.password' > /root/typed")
    by_hand = PAGE.partition("\n## Without KISScluster\n")[2].split("\n\n")[1].replace(ID, snapshot)
    server.run(f"set -e; cd; . ./typed\n{by_hand}\nqemu-img convert mail.qcow2 back.raw", 300)
    assert (server.root / "root/back.raw").read_bytes()[4096 : 4 << 20] == disk_of("mail")[4096:]


def test_append_only_restic_backups_cannot_be_deleted_from_a_node_and_are_restored_onto_new_nodes(place: Place) -> None:
    pair, server, heading = place.pair, place.server, "A server that only adds"
    place.new_server()
    place.copy_public_keys()
    place.type(heading, 0, 5)
    pair.run("node2", "kc-backup shop && kc-backup --pair", 300)  # the second as kc-night does
    before, names = place.files(), place.listed("node1")
    assert sum("/snapshots/" in path for path in before) == len(GUESTS) + 1
    assert not any(SECRET in data or b"memory" in data for data in before.values())
    wrong = pair.run("node1", f"{RESTRICTED} -p /etc/hostname snapshots", 120, check=False)
    assert wrong.returncode and "wrong password" in wrong.stderr
    for vm, node in GUESTS.items():
        assert re.search(r"Remove\(<snapshot/.*403 Forbidden", place.refusal(node, f"forget {names[vm][-8:]}"))
        # the forced command runs instead
        pair.run(node, "ssh -n restic@vault rm -r pair", 60, check=False)
        for line in ("echo rm pair/config | sftp -b - restic@vault", "scp /etc/hostname restic@vault:pair/config"):
            assert pair.run(node, f"timeout 5 sh -c '{line}'", 60, check=False).returncode
        assert "Permission denied" in pair.run(node, "ssh -n -oBatchMode=yes root@vault true", 60, check=False).stderr
    assert "403 Forbidden" in place.refusal("node2", f"tag --add other {names['shop'][-8:]}")
    assert "403 Forbidden" in place.refusal("node1", "repair index --read-all-packs")
    assert before.items() <= place.files().items()

    old_keys = place.keys
    place.new_pair()
    place.copy_public_keys()
    place.type("After the loss of both nodes", 0, 2)
    allowed = server.run("cat /home/restic/.ssh/authorized_keys").stdout
    assert not any(key.split()[1] in allowed for key in old_keys.values())
    place.await_health()
    place.type("After the loss of both nodes", 2)
    for vm in GUESTS:
        for node in NODES:
            restored = (pair.nodes[node].root / f"{container_root.DISKS}/{vm}".lstrip("/")).read_bytes()
            assert restored[4096 : 4 << 20] == disk_of(vm)[4096:]

    on_vault = "runuser -u restic -- restic -r /home/restic/pair"
    for day, tag in (("01", "keep"), ("02", "other")):
        line = f"{on_vault} backup --host kisscluster --time '2020-01-{day} 02:00:00' --tag {tag} --stdin"
        server.run(f"RESTIC_PASSWORD='{PASSWORD.strip()}' {line} --stdin-filename mail.tar < /etc/hostname", 60)
    place.type(heading, 5)
    left = json.loads(server.run(f"{on_vault} snapshots --json", 60, stdin=PASSWORD).stdout)
    assert [one["tags"] for one in left if one["time"].startswith("2020")] == [["keep"]]
    assert set(place.listed("node1")) == set(GUESTS)


@pytest.mark.rare
def test_install_playbook_requires_a_restic_password_and_refuses_to_replace_it(tmp_path: Path) -> None:
    settings = {f"kisscluster_manage_{part}": False for part in ("kernel", "lvm", "time")}
    with closing(ContainerPair(None, RESTIC)) as pair:
        control = ControlMachine(pair, tmp_path, {**settings, "kisscluster_backup": "restic:sftp:restic@nas:pair"})
        assert "Keep a copy outside the two nodes" in control.play(expect=2)
        variables = {"kisscluster_backup_password": PASSWORD.strip(), "kisscluster_backup_keep": ["8 weeks"]}
        assert PASSWORD.strip() not in control.play("--diff", variables=variables)
        assert "expected one password" in control.play(variables={"kisscluster_backup_password": "other"}, expect=2)
        for node in NODES:
            file = "/etc/kisscluster/backup.password"
            assert pair.run(node, f"stat -c %a {file}; cat {file}").stdout == f"600\n{PASSWORD}"
            assert "\nbackup_keep = 8 weeks\n" in pair.read(node, setup.CONFIG)
