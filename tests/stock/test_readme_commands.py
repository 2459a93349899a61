"""The README's commands on a Debian of standard packages. CI's own machine has Debian 12, and much else."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.lab import build, history
from tests.lab.progress import run_logged
from tests.lint.project import ROOT, files

pytestmark = [pytest.mark.hours, pytest.mark.needs("namespaces", "mmdebstrap")]

BOOTSTRAP = ["mmdebstrap", "--variant=standard", "--include=make", "--dpkgopt=force-unsafe-io"]
# With these, apt and pip reach their registries as this machine does
NETWORK_FILES = ["etc/hosts", "etc/resolv.conf", "etc/pip.conf", "etc/ssl/certs/ca-certificates.crt"]
INHERITED = ["CI", "http_proxy", "https_proxy", "no_proxy", "PIP_CERT", "PIP_DEFAULT_TIMEOUT", "PIP_INDEX_URL"]
# After a mere chroot, the kernel would refuse user namespaces. The shell stays, and reaps the orphans.
ENTER = """
mount --bind "$0" "$0"
cd "$0"
mount -t proc proc proc
mount --rbind /sys sys
mount --rbind /dev dev
mount -t tmpfs tmpfs run
mount -t tmpfs tmpfs tmp
pivot_root . mnt
umount --lazy /mnt
cd /src
eval "$1"
exit
"""


@pytest.fixture
def debian(release: str, tmp_path: Path):
    """A new root, with this checkout and its uncommitted changes in /src."""
    def bootstrap(work: Path) -> None:
        run_logged([*BOOTSTRAP, release, str(work / "root")], work / "log", f"Debian {release} of standard packages")

    root = tmp_path / "root"
    history.git("clone", "--quiet", "--no-checkout", ".", str(root / "src"))
    system = build.cached("standard", build.digest(*BOOTSTRAP, release), bootstrap)
    subprocess.run(["cp", "-aT", system / "root", root], check=True)
    names = [file.relative_to(ROOT) for file in files()]
    subprocess.run(["cp", "-d", "--parents", *names, root / "src"], cwd=ROOT, check=True)
    for name in NETWORK_FILES:
        if Path("/", name).exists():
            (root / name).unlink(missing_ok=True)
            shutil.copy(Path("/", name), root / name)
    no_daemons = root / "usr/sbin/policy-rc.d"
    no_daemons.write_text("#!/bin/sh\nexit 101\n")
    no_daemons.chmod(0o755)
    yield root
    shutil.rmtree(root)


def type_in(debian: Path, commands: str) -> None:
    environment = {name: os.environ[name] for name in INHERITED if name in os.environ}
    environment |= {"HOME": "/root", "LANG": "C.UTF-8", "PATH": "/usr/sbin:/usr/bin"}
    command = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "bash", "-ec", ENTER, debian, commands]
    subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, check=True)


@pytest.mark.parametrize("release", [pytest.param("bookworm", marks=pytest.mark.rare), "trixie"])
def test_make_demo_make_test_and_make_deb_pass_on_a_new_debian(debian: Path) -> None:
    type_in(debian, "set -o pipefail; make demo | tee /demo.txt; make test; "
                    "make deb; dpkg --info build/deb/kisscluster.deb")
    demo = (debian / "demo.txt").read_text()
    assert "Booting both nodes" in demo and "no write lost" in demo
