"""docs/restic.md, typed on two nodes and a third machine. That machine plays each of the page's servers."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.cli.stores import RESTIC
from tests.lab import container_root, package, setup
from tests.lab.build import CHECKOUT
from tests.lab.container import ContainerPair
from tests.lab.container_node import Node
from tests.lab.pair import NODES, PRODUCTION, STORAGE, wait
from tests.lab.site import Site

pytestmark = pytest.mark.hours  # CI has cli/test_restic
PAGE = (CHECKOUT / "docs/restic.md").read_text()
PASSWORD, SERVER = "correct horse battery staple\n", "192.0.2.20"
GUESTS = {"mail": "node1", "shop": "node2"}
DEFINITIONS = "/etc/kisscluster/definitions"
DEFAULTS = f"pool: {container_root.DISKS}\nbridge: br0\nmemory: 32\ncpus: 1\ndisk: ide\naccel: tcg\nstop_timeout: 1\n"
SECRET = b"a guest's own words "
# as a person answers the questions for a host key and an account's password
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

    def type(self, heading: str, first: int = 0, end: int | None = None) -> None:
        """The line above each block ends with the machine on which it is typed."""
        section = PAGE.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
        found = re.findall(r"[Oo]n ([\w ,-]+):\n\n((?: {4}.+\n)+)", section)[first:end]
        assert found
        for where, lines in found:
            nodes = NODES if where == "both nodes" else [node for node in NODES if node == where]
            for machine in [self.pair.nodes[node] for node in nodes] or [self.server]:
                machine.run(f"set -e; cd; export {ANSWERS}\n{lines}", timeout=300, stdin=PASSWORD)

    def let_in(self) -> None:
        for node, key in self.keys.items():
            (self.server.root / f"root/{node}.pub").write_text(key)

    def files(self) -> dict[str, bytes]:
        paths = (self.server.root / "home/restic/pair").rglob("*")
        return {str(path): path.read_bytes() for path in paths if path.is_file() and "locks" not in path.parts}

    def listed(self, node: str) -> list[str]:
        return [row["vm"] for row in json.loads(self.pair.run(node, "kc-restore --json", 120).stdout)["backups"]]

    def check_doctor(self) -> None:
        for node in NODES:
            assert "store for backups" not in self.pair.run(node, "kc-doctor", 120, check=False).stdout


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


def test_a_nas_and_a_second_site(place: Place) -> None:
    pair, server = place.pair, place.server
    place.new_server()
    server.run("useradd -m restic && echo restic:laboratory | chpasswd && mkdir -p /etc/cron.d")
    place.type("A NAS")
    place.check_doctor()
    pair.run("node2", "kc-backup shop", 300)
    assert place.listed("node1") == place.listed("node2") == ["mail", "shop"]
    server.run("cat > /root/backup.password", stdin=PASSWORD)
    place.type("A second site")
    server.run(server.run("cut -d' ' -f7- /etc/cron.d/copy-backups").stdout, 300)
    copied = server.run("restic -r /srv/pair -p /root/backup.password snapshots --json", 120).stdout
    assert sorted(one["paths"] for one in json.loads(copied)) == [["/mail.tar"], ["/shop.tar"]]
    server.run("echo 'export RESTIC_PASSWORD_FILE=/root/backup.password' > /root/typed")
    by_hand = PAGE.partition("\n## Without KISScluster\n")[2].split("\n\n")[1]
    server.run(f"set -e; cd; . ./typed\n{by_hand}\nqemu-img convert mail.qcow2 back.raw", 300)
    assert (server.root / "root/back.raw").read_bytes()[4096 : 4 << 20] == disk_of("mail")[4096:]


def test_a_server_that_only_adds_outlasts_root_and_the_loss_of_both_nodes(place: Place) -> None:
    pair, heading = place.pair, "A server that only adds"
    place.new_server()
    place.let_in()
    place.type(heading, 0, 3)
    place.check_doctor()
    pair.run("node2", "kc-backup shop", 300)
    before = place.files()
    assert not any(SECRET in data or b"memory" in data for data in before.values())
    restic = "restic -o rclone.program='ssh restic@vault' -r rclone: -p /etc/kisscluster/backup.password"
    for node in NODES:
        for line in (f"{restic} forget --prune latest", f"{restic} rewrite --forget --new-host other latest",
                     f"{restic} repair index --read-all-packs", "ssh -n restic@vault rm -r pair",
                     "echo rm pair/config | sftp -b - restic@vault", "scp /etc/hostname restic@vault:pair/config",
                     "ssh -n -oBatchMode=yes root@vault rm -r /home/restic"):
            pair.run(node, f"timeout 8 sh -c \"{line}\"", 120, check=False)
            if line.startswith(restic):  # the lock of one that was ended would stop the next
                pair.run(node, f"{restic} unlock --remove-all", 120)
    assert before.items() <= place.files().items()

    place.new_pair()
    place.let_in()
    place.server.run("rm /home/restic/.ssh/authorized_keys; cd; " + re.findall(r"sed 's/\^/restrict.*", PAGE)[0])
    place.type(heading, 1, 2)
    place.await_health()
    assert set(place.listed("node1")) == set(GUESTS)
    for vm in GUESTS:
        pair.run("node1", f"kc-restore {vm}", 600)
        for node in NODES:
            restored = (pair.nodes[node].root / f"{container_root.DISKS}/{vm}".lstrip("/")).read_bytes()
            assert restored[4096 : 4 << 20] == disk_of(vm)[4096:]
    place.server.run("restic -r /home/restic/pair --no-cache unlock --remove-all", 60, stdin=PASSWORD)
    place.type(heading, 3)


def test_the_playbook_demands_a_password_and_never_replaces_it(tmp_path: Path) -> None:
    settings = {f"kisscluster_manage_{part}": False for part in ("kernel", "lvm", "time")}
    with closing(ContainerPair(None, RESTIC)) as pair:
        site = Site(pair, tmp_path, {**settings, "kisscluster_backup": "restic:sftp:restic@nas:pair"})
        assert "Keep a copy outside the two nodes" in site.play(expect=2)
        variables = {"kisscluster_backup_password": PASSWORD.strip(), "kisscluster_backup_keep": ["8 weeks"]}
        assert PASSWORD.strip() not in site.play("--diff", variables=variables)
        assert "expected one password" in site.play(variables={"kisscluster_backup_password": "other"}, expect=2)
        for node in NODES:
            file = "/etc/kisscluster/backup.password"
            assert pair.run(node, f"stat -c %a {file}; cat {file}").stdout == f"600\n{PASSWORD}"
            assert "\nbackup_keep = 8 weeks\n" in pair.read(node, setup.CONFIG)
