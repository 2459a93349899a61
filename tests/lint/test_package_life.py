"""The Debian package through its life in a fresh Debian 12 and 13: installed, upgraded, removed, purged."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import build, package
from tests.lab.host import require, tool
from tests.lab.progress import run_logged
from tests.lint.project import ROOT, text

pytestmark = pytest.mark.hours

RELEASES = ["bookworm", "trixie"]
OPTIONS = [
    "--variant=minbase",
    "--dpkgopt=force-unsafe-io",  # every copy of the root is thrown away
    "--aptopt=Apt::Install-Recommends false",
    "--dpkgopt=path-exclude=/usr/share/doc/*",
    "--dpkgopt=path-exclude=/usr/share/locale/*",
]
# what a purge must restore; users stay (policy 9.2.2), dpkg keeps its own books
SKIPPED = ["proc", "sys", "dev", "tmp", "mnt", "var/lib/dpkg", "var/log"]
BOOKS = re.compile(r"/etc/(passwd|group|g?shadow|subuid|subgid|\.pwd\.lock)-?|/var/cache/ldconfig.*")


@pytest.fixture(scope="module")
def deb() -> Path:
    tool("dpkg-buildpackage")
    return package.deb()


def dependencies(deb: Path) -> list[str]:
    """The first alternative of everything that it depends on, without versions."""
    field = subprocess.run(["dpkg", "-f", deb, "Depends"], capture_output=True, text=True, check=True).stdout
    return sorted(re.split(r"[ :(|]", item.strip())[0] for item in field.split(","))


def root(release: str, deb: Path) -> Path:
    """A Debian of that release with what the package depends on, without the package."""
    wanted = dependencies(deb)

    def make(work: Path) -> None:
        command = ["mmdebstrap", *OPTIONS, f"--include={','.join(wanted)}", release, str(work / "root")]
        run_logged(command, work / "log", f"Debian {release} for the package")

    return build.cached(f"package-{release}", build.digest(release, *wanted, *OPTIONS), make) / "root"


class Machine:
    """A throw-away copy of a root in which commands run; it is gone when its shell is."""

    def __init__(self, base: Path, deb: Path, old: Path | None = None) -> None:
        layers = f"lowerdir={base},upperdir=/mnt/upper,workdir=/mnt/work"
        setup = (
            "mount -t tmpfs none /mnt && mkdir /mnt/upper /mnt/work /mnt/root && "
            f"mount -t overlay overlay -o {layers} /mnt/root && mount -t proc proc /mnt/root/proc && "
            "mount --bind /dev /mnt/root/dev && "
            f"cp -r {ROOT}/debian/tests /mnt/root/tmp && cp {old or deb} /mnt/root/tmp/old.deb && "
            f"cp {deb} /mnt/root/tmp/new.deb && exec chroot /mnt/root /bin/sh"
        )
        environment = {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "LC_ALL": "C.UTF-8",
            "DEBIAN_FRONTEND": "noninteractive",
        }
        self.shell = subprocess.Popen(
            ["unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", setup],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=environment,
        )

    def run(self, command: str, *, expect: int | None = 0) -> str:
        """What a shell command prints; asserts its exit status unless expect is None."""
        assert self.shell.stdin and self.shell.stdout
        self.shell.stdin.write(f"( {command}\n) </dev/null; status=$?; echo; echo END-OF-COMMAND $status\n")
        self.shell.stdin.flush()
        lines: list[str] = []
        for line in self.shell.stdout:
            if line.startswith("END-OF-COMMAND"):
                printed = "".join(lines).removesuffix("\n")
                assert expect in (None, int(line.split()[1])), f"{command}: {line}{printed}"
                return printed
            lines.append(line)
        raise AssertionError(f"{command}: the shell ended\n{''.join(lines)}")

    def files(self) -> set[str]:
        """Everything that a purge has to restore."""
        skipped = " -o ".join(f"-path /{path}" for path in SKIPPED)
        listed = self.run(f"find / -xdev \\( {skipped} \\) -prune -o -print")
        return {name for name in listed.splitlines() if not BOOKS.fullmatch(name)}

    def close(self) -> None:
        self.shell.kill()
        self.shell.communicate()


@pytest.fixture(params=RELEASES)
def machine(request: pytest.FixtureRequest, deb: Path) -> Iterator[Machine]:
    require("namespaces")
    tool("mmdebstrap")
    new = Machine(root(request.param, deb), deb)
    yield new
    new.close()


def on_a_node_that_runs(machine: Machine, command: str) -> list[str]:
    """The calls of the package's scripts to a systemctl that only records them."""
    machine.run("mkdir -p /run/systemd/system /tmp/bin && cd /tmp/bin && : > /tmp/called && "
                "printf '#!/bin/sh\\necho \"$*\" >> /tmp/called\\n' > systemctl && chmod +x systemctl")
    machine.run(f"PATH=/tmp/bin:$PATH {command}")
    return machine.run("cat /tmp/called").splitlines()


def upgrade_and_remove(machine: Machine) -> None:
    """No guest's unit is touched, and only the heartbeat is restarted."""
    upgraded = on_a_node_that_runs(machine, "dpkg -i /tmp/new.deb")
    assert [call for call in upgraded if "restart" in call] == ["try-restart kc-heartbeat.service"]
    # the version before may end its own tick, which the next one begins anew
    stopped = {unit for call in upgraded if call.startswith("stop ") for unit in call.split()[1:]}
    assert stopped <= {"kc-quorum.service", "kc-failover.service", "kc-housekeeping.service"}
    changes = [call for call in upgraded if not call.startswith("list-units ")]
    assert not re.search("kc-(vm|promote|leave)", " ".join(changes))
    removed = " ".join(on_a_node_that_runs(machine, "dpkg -r kisscluster"))
    assert "stop kisscluster.target" in removed and not re.search("kc-(vm|promote|leave)", removed)


def test_package_upgrade_stops_no_service_and_restarts_only_the_heartbeat(machine: Machine) -> None:
    machine.run("dpkg -i /tmp/new.deb")
    upgrade_and_remove(machine)


def test_fresh_install_passes_autopkgtests_sets_permissions_and_stays_inactive_until_configured(
        machine: Machine) -> None:
    assert "warn" not in machine.run("dpkg -i /tmp/new.deb").lower()
    names = re.findall("^Tests: (.*)", text("debian/tests/control"), re.M)
    for name in " ".join(names).split():  # as autopkgtest(1) runs them
        machine.run(f"mkdir /tmp/{name}; AUTOPKGTEST_TMP=/tmp/{name} /tmp/tests/{name} 2>&1")
    assert names
    assert machine.run("find /etc/systemd -name 'k*c*'") == ""
    assert "_kisscluster-vm" in machine.run("getent group kvm")
    assert machine.run("stat -c '%a %U %G' /run/kisscluster") == "755 root root\n"
    assert machine.run("stat -c '%a %U %G' /etc/kisscluster/kisscluster.conf") == "644 root root\n"
    assert "kisscluster.conf" in machine.run("kc-status 2>&1", expect=78)


@pytest.fixture(scope="module")
def released() -> Path:
    return package.released()


@pytest.mark.parametrize("release", RELEASES)
def test_package_upgrade_and_removal_keep_local_files_and_a_purge_keeps_only_guest_configurations(
        release: str, deb: Path, released: Path) -> None:
    """What people wrote and what the node knows outlives it, and no guest's unit is touched."""
    machine = Machine(root(release, deb), deb, released)
    own = "/etc/kisscluster/vm/web1.conf"
    try:
        before = machine.files()
        machine.run("dpkg -i /tmp/old.deb && kc-keygen && touch /var/lib/kisscluster/ahead/web1")
        machine.run(f"echo 'node = node1' > {own} && echo '# mine' >> /etc/kisscluster/kisscluster.conf")
        kept = f"cd /etc/kisscluster; cat {own} secret; tail -n1 kisscluster.conf; ls /var/lib/kisscluster/ahead"
        known = machine.run(kept)
        upgrade_and_remove(machine)
        assert machine.run(kept) == known
        machine.run("dpkg -P kisscluster && rmdir -p --ignore-fail-on-non-empty /run/systemd/system")
        assert machine.files() - before == {"/etc/kisscluster", "/etc/kisscluster/vm", own}
    finally:
        machine.close()


CONF = "/etc/kisscluster/kisscluster.conf"


@pytest.mark.parametrize("commit", [package.RELEASED[0], package.RELEASED[-1]])
def test_an_upgrade_keeps_an_edited_configuration_without_asking(commit: str, deb: Path) -> None:
    """An edited file stays the same to the byte, also when apt has no terminal."""
    machine = Machine(root("trixie", deb), deb, package.released(commit))
    see = f"test -e {CONF} && find /etc/kisscluster /etc/needrestart -type f -exec cksum {{}} + | sort; true"
    edit = "for file in $(find /etc/kisscluster /etc/needrestart -type f); do echo '# mine' >> $file; done"
    upgrade = "env -u DEBIAN_FRONTEND apt-get install /tmp/new.deb && dpkg -s kisscluster | grep 'ok installed'"
    try:
        for done in (edit, "true", f"rm {CONF}"):
            machine.run(f"dpkg -i /tmp/old.deb && {done}")
            mine = set(machine.run(see).splitlines())
            again = "dpkg -i /tmp/new.deb && dpkg -r kisscluster && dpkg -i /tmp/new.deb"
            back_and_forth = ["dpkg -i /tmp/old.deb", upgrade] if mine and commit == package.RELEASED[-1] else []
            for step in (upgrade, again, *back_and_forth):
                machine.run(step)
                now = set(machine.run(see).splitlines())
                assert now >= mine and bool(now) is bool(mine), step
            machine.run("dpkg -P kisscluster && test ! -e /etc/kisscluster")
        machine.run(f"dpkg -i /tmp/new.deb && cmp {CONF} /usr/share/kisscluster/kisscluster.conf && echo mine > {CONF}")
        machine.run("dpkg -i /tmp/new.deb")
        assert machine.run(f"cat {CONF}") == "mine\n"
    finally:
        machine.close()


def test_upgrade_from_0_9_removes_the_markers_serving_and_keeps_ahead(deb: Path, tmp_path: Path) -> None:
    machine = Machine(root("trixie", deb), deb, package.newer(tmp_path, "0.9"))
    try:
        machine.run("dpkg -i /tmp/old.deb && cd /var/lib/kisscluster && mkdir -p serving ahead && "
                    "touch serving/web1 ahead/web1")
        machine.run("dpkg -i /tmp/new.deb && cd /var/lib/kisscluster && test -e ahead/web1 && test ! -e serving")
    finally:
        machine.close()


def test_purging_the_package_leaves_no_file(machine: Machine) -> None:
    before = machine.files()
    machine.run("dpkg -i /tmp/new.deb && dpkg -i /tmp/new.deb")
    machine.run("kc-keygen && kc-status --version && touch /var/lib/kisscluster/ahead/web1")
    machine.run("dpkg -r kisscluster && test -e /etc/kisscluster/secret && test -e /var/lib/kisscluster/ahead/web1")
    machine.run("dpkg -P kisscluster")
    assert machine.files() == before


def test_package_removal_resets_drbds_usermode_helper_only_if_it_is_our_program(machine: Machine) -> None:
    """It would take that for an answer of 0; another program than ours is somebody's own."""
    remove = "KC_USERMODE_HELPER=/tmp/helper dpkg -r kisscluster >/dev/null 2>&1; cat /tmp/helper"
    for program, left in (("/usr/libexec/kisscluster/drbdadm", "/sbin/drbdadm"), ("/opt/own", "/opt/own")):
        machine.run(f"dpkg -i /tmp/new.deb && test -x /usr/libexec/kisscluster/drbdadm && echo {program} > /tmp/helper")
        assert machine.run(remove).strip() == left


PRIMARY = "version: 8.4.11\n\n10: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----\n"


def disk(machine: Machine, resource: str) -> None:
    """A resource with minor 10 that is primary here, and where the package looks for it."""
    folder = f"/tmp/by-res/{resource}"
    machine.run(f"printf '{PRIMARY}' > /tmp/drbd; mkdir -p {folder} && ln -s /dev/drbd10 {folder}/0")


SEE = "export KC_PROC_DRBD=/tmp/drbd KC_BY_RES=/tmp/by-res"
REMOVE = f"{SEE}; dpkg -r kisscluster 2>&1"


def test_package_removal_is_refused_while_a_guests_disk_is_primary(machine: Machine) -> None:
    machine.run("dpkg -i /tmp/new.deb && touch /etc/kisscluster/vm/web1.conf")
    disk(machine, "web1")
    output = machine.run(REMOVE, expect=1)
    assert "primary on this node: web1" in output and "kc-standby on" in output
    assert "installed" in machine.run("dpkg-query -W -f '${Status}' kisscluster")
    machine.run(f"{SEE}; dpkg -i /tmp/new.deb && kc-status --version")
    machine.run(f"sed -i s,Primary/Secondary,Secondary/Primary, /tmp/drbd; {REMOVE}")


def test_package_removal_is_not_blocked_by_drbd_resources_that_are_not_ours(machine: Machine) -> None:
    machine.run("dpkg -i /tmp/new.deb")
    disk(machine, "backup")
    machine.run(REMOVE)
