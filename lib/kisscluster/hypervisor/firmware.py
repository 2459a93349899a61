"""A guest's UEFI variables (Secure Boot keys, boot entries) and TPM state, on volumes mirrored with its disks."""

import os
import shlex

from kisscluster.base.config import SECURE, Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Runner
from kisscluster.base.state_names import Lock
from kisscluster.hypervisor import qemu, secure_boot
from kisscluster.hypervisor.hardware import FIRMWARE, VARIABLES, Volumes

HEAD = 4096  # bytes; written last
SIGNATURE_AT = slice(40, 44)  # position of the signature in every variable store
SIGNATURE = b"_FVH"
BEGUN = b"KISScluster: unfinished variables"  # in the head while the rest is written; it ends before the signature
TPM = b"nilmptws"  # swtpm's magic number


def first_variables(runner: Runner, vm: Vm, device: str) -> None:
    """Initialise an empty variable volume, with the Secure Boot keys if needed. Refuse other data: it may be a disk.

    Existing variables never get new keys, because BitLocker would then ask for its recovery key.
    """
    template = f"{FIRMWARE}VARS_4M{'.ms' if vm.firmware == SECURE else ''}.fd"
    with open(device, "r+b", buffering=0) as stream:
        found = stream.read(VARIABLES)
        if found[SIGNATURE_AT] == SIGNATURE:
            return
        with open(template, "rb") as source:
            text = source.read()
        if len(found) < VARIABLES or not _is_unused(found, text):
            raise _foreign_data(vm, device, "a firmware's variables")
        runner.announce(shlex.join(["cp", template, device]))
        if secure_boot.lacks_new_keys(text):
            text = secure_boot.with_new_keys(runner, vm, template) or text
        for start, part in ((0, BEGUN.ljust(HEAD, b"\0")), (HEAD, text[HEAD:]), (0, text[:HEAD])):
            stream.seek(start)
            stream.write(part)
            os.fsync(stream.fileno())


def _is_unused(found: bytes, template: bytes) -> bool:
    """Is the volume empty, or left by an interrupted start? The peer may have begun it, with other keys."""
    # Older releases write no BEGUN, and only blocks of the template.
    blocks = [(found[at : at + HEAD], template[at : at + HEAD]) for at in range(0, VARIABLES, HEAD)]
    return found.startswith(BEGUN) or all(there == ours or not there.strip(b"\0") for there, ours in blocks)


def _foreign_data(vm: Vm, device: str, use: str) -> Failure:
    empty = f"dd if=/dev/zero of={device} bs=1M count=1 conv=notrunc,fsync"
    # Without the lock the cluster would demote the disk in the meantime.
    alone = shlex.quote(f"drbdadm primary {vm.name} && {empty}; drbdadm secondary {vm.name}")
    clear = f"flock /run/kisscluster/{Lock.GUEST.of(vm.name)} sh -c {alone}"
    return Failure(Exit.UNSAFE, f"{device}: expected {use}, or an empty volume; if its data is not needed: {clear}")


def check_tpm_volume(vm: Vm, device: str) -> None:
    """Raise Failure if the volume holds foreign data, which swtpm would overwrite."""
    with open(device, "rb", buffering=0) as stream:
        found = stream.read(1 << 16)
    if not found.startswith(TPM) and found.strip(b"\0"):
        raise _foreign_data(vm, device, "the state of a TPM")


def tpm(vm: Vm, where: str, state: str) -> list[str]:
    """Return the swtpm(8) command. It daemonises once it listens, and exits with its QEMU."""
    control = ["--ctrl", f"type=unixio,path={where}/tpm", "--terminate", "--daemon"]
    return [*qemu.drop_privileges(vm), "swtpm", "socket", "--tpm2", "--tpmstate", state, *control]


def has_old_keys(device: str) -> bool:
    with open(device, "rb", buffering=0) as stream:
        return secure_boot.lacks_new_keys(stream.read(VARIABLES))


def place_files(runner: Runner, vm: Vm, run_dir: str, volumes: Volumes, arrives: bool) -> None:
    """Prepare the volumes and start swtpm. A migrating guest (`arrives`) brings its variables and TPM state along."""
    try:
        if volumes.variables and not (arrives or runner.dry):  # only a primary can read the volume
            first_variables(runner, vm, volumes.variables)
        if volumes.tpm and not runner.dry:
            check_tpm_volume(vm, volumes.tpm)
    except OSError as error:
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: {error.filename}: {error.strerror}") from None
    if volumes.tpm:
        ended = runner.do(*tpm(vm, qemu.folder(run_dir, vm.name), f"backend-uri=file://{volumes.tpm}"))
        if ended.status:
            raise Failure(Exit.UNAVAILABLE, f"{vm.name}: swtpm: {ended.message or ended.status}")
