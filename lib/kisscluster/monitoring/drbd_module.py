"""Check the DRBD version of the running kernel, and of the kernel that boots next."""

import os
import re

from kisscluster.base.finding import Finding, finding
from kisscluster.base.run import Runner
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide.drbd_version import unfit_drbd, version_in
from kisscluster.cluster.observe import kernel

MODULES = "lib/modules/{}/modules.dep"


def _modules(release: str) -> str:
    return kernel.text_of(system_path(f"/{MODULES.format(release)}"))


def installed() -> list[str]:
    """The releases of the completely installed kernels. The last one boots by default."""
    root = State(system_path(""))
    found = [name.removeprefix("vmlinuz-") for name in root.names("boot") if name.startswith("vmlinuz-")]
    complete = [release for release in found if root.has(MODULES.format(release))]
    return sorted(complete, key=lambda release: ([int(number) for number in re.findall(r"\d+", release)], release))


def unfit() -> Finding:
    """Why DRBD cannot serve guests. Check this first: drbdadm then rejects valid files (docs/dev/drbd.md, "Tools")."""
    version, release = kernel.drbd_version(), os.uname().release
    if not (found := unfit_drbd(version)):
        return Finding()
    if not version and "/drbd.ko" in _modules(release):
        return finding("qemu:module")
    return finding("qemu:kernel" if set(installed()) - {release} else "qemu:only_kernel", release, found=found)


def unfit_next(runner: Runner) -> Finding:
    """Why DRBD could not serve guests after a reboot into another kernel."""
    release = (installed() or [""])[-1]
    if release in ("", os.uname().release):
        return Finding()
    modinfo = runner.query("modinfo", "-k", release, "drbd")
    version = version_in(modinfo.stdout + _modules(release))
    is_unknown = not version and "not found" not in modinfo.stderr
    if is_unknown or not (found := unfit_drbd(version)):
        return Finding()
    return finding("kernel:next", release, found=found)
