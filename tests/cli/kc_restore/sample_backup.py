"""The sizes and contents of the backup that conftest.py creates."""

from pathlib import Path

from tests.cli.qemu_guest import MIB

SIZES = {0: 4 * MIB, 1: 2 * MIB, 100: MIB}
# Like kc-configure, it creates the guest configuration and the disks from the definition
CONFIGURE_STUB = """\
#!/bin/sh -e
for vm; do :; done
cp {etc}/definitions/vm/$vm.yml {base}/configured
mkdir -p {base}/by-res/$vm
for volume in 0 1 100
do
    head -c 4194304 /dev/zero > {base}/drbd3$volume
    ln -sf {base}/drbd3$volume {base}/by-res/$vm/$volume
    printf '%s: cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----\\n' 3$volume >> {base}/proc
done
printf 'node = node1\\nmemory = 64\\ncpus = 1\\nbridge = br0\\nfirmware = uefi\\n' > {etc}/vm/$vm.conf
"""


def is_restored(volumes: dict[int, Path]) -> bool:
    """The disks hold the backup. No old data remains in its holes or behind its end."""
    first, second, firmware = (volumes[number].read_bytes() for number in SIZES)
    whole = bytes(MIB) + b"\7" * 65536
    return (first == whole.ljust(len(first), b"\0") and second == (b"\10" * (2 * MIB)).ljust(len(second), b"\0")
            and firmware == (b"vars" * 1024).ljust(len(firmware), b"\0"))
