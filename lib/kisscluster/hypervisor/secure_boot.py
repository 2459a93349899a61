"""Microsoft's Secure Boot keys of 2023, which Debian's variables lack (docs/dev/platform.md, "Secure Boot keys")."""

import os

from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Runner
from kisscluster.base.state import system_path
from kisscluster.hypervisor.hardware import VARIABLES

# Variables hold the names of their certificates as plain text.
OLD_KEY = b"Microsoft Windows Production PCA 2011"
NEW_NAMES = (b"Windows UEFI CA 2023", b"Microsoft UEFI CA 2023", b"Microsoft Corporation KEK 2K CA 2023")
CERTIFICATES = "/usr/lib/python3/dist-packages/virt/firmware/certs"  # of python3-virt-firmware
NEW_KEYS = {
    "WindowsUEFICA2023.pem": "--add-db",
    "MicrosoftUEFICA2023.pem": "--add-db",  # signs the boot loaders of Linux
    "MicrosoftCorporationKEK2KCA2023.pem": "--add-kek",  # signs later updates of the keys
}
MICROSOFT = "77fa9abd-0359-4d32-bd60-28f4e78f784b"  # the owner of these keys
TIMEOUT = 60.0  # seconds; a node that starts all its guests is slow


def lacks_new_keys(variables: bytes) -> bool:
    """Variables without any key of Microsoft's are the administrator's choice."""
    return OLD_KEY in variables and not all(name in variables for name in NEW_NAMES)


def with_new_keys(runner: Runner, vm: Vm, template: str) -> bytes | None:
    """Return the template with the keys of 2023, or None if this node does not have them. Raises Failure."""
    files = {system_path(f"{CERTIFICATES}/{name}"): option for name, option in NEW_KEYS.items()}
    if not all(map(os.path.exists, files)):
        return None
    keys = [word for file, option in files.items() for word in (option, MICROSOFT, file)]
    with open(os.memfd_create("variables"), "rb") as result:  # works on a full disk, and leaves no file
        output = f"/proc/{os.getpid()}/fd/{result.fileno()}"
        ended = runner.do("virt-fw-vars", "-l", "error", "-i", template, *keys, "-o", output, timeout=TIMEOUT)
        variables = result.read()
    if ended.status or len(variables) != VARIABLES:
        why = ended.message or f"status {ended.status}, {len(variables)} bytes"
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: virt-fw-vars could not add Microsoft's keys of 2023: {why}")
    return variables
