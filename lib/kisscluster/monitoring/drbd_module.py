"""Check the DRBD version of the running kernel, and of the kernel that boots next."""

import os
import re

from kisscluster.base.finding import Finding, finding
from kisscluster.base.run import Runner
from kisscluster.base.state import State, system_path
from kisscluster.cluster.observe import kernel

NEEDED = "8.4."
MODULES = "lib/modules/{}/modules.dep"


def _drbd(version: str) -> str:
    return f"DRBD {version}" if version else "no DRBD"


def installed() -> list[str]:
    """The releases of the completely installed kernels. The last one boots by default."""
    root = State(system_path(""))
    found = [name.removeprefix("vmlinuz-") for name in root.names("boot") if name.startswith("vmlinuz-")]
    complete = [release for release in found if root.has(MODULES.format(release))]
    return sorted(complete, key=lambda release: ([int(number) for number in re.findall(r"\d+", release)], release))


def unfit() -> Finding:
    """Why DRBD cannot serve guests. Check this first: drbdadm then rejects correct files (docs/drbd.md, "Tools")."""
    version, release = kernel.drbd_version(), os.uname().release
    if version.startswith(NEEDED):
        return Finding()
    if not version and "/drbd.ko" in kernel.text_of(system_path(f"/{MODULES.format(release)}")):
        return finding("qemu:module")
    return finding("qemu:kernel" if set(installed()) - {release} else "qemu:only_kernel", release, found=_drbd(version))


def unfit_next(runner: Runner) -> Finding:
    """Why DRBD could not serve guests after a reboot into another kernel."""
    release = (installed() or [""])[-1]
    if release in ("", os.uname().release):
        return Finding()
    modinfo = runner.query("modinfo", "-k", release, "-F", "version", "drbd")
    version = modinfo.stdout.strip()
    is_unknown = not version and "not found" not in modinfo.stderr
    if version.startswith(NEEDED) or is_unknown:
        return Finding()
    return finding("kernel:next", release, found=_drbd(version))
