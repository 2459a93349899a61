"""A guest whose boot sector prints a text on its serial port, for boot tests."""


# prints the text behind it on the first serial port, then halts
PRINT_CODE = bytes.fromhex("31c08ed8be167cfcbaf803ac84c07403eeebf8f4ebfd")
DEFINITION = """\
# mail, as it was at 2026-12-21 02:00:00 +0000. To have it back: kc-restore(8)
node: elsewhere
memory: 32
cpus: 1
bridge: [br0, br7]
accel: tcg
hardware: 4
extra: "-global kvm-pit.lost_tick_policy=discard"
disks: [3M]
import: [/srv/backup/disk0.qcow2]
"""


def printing_disk(text: str) -> bytes:
    """A disk whose guest prints that text."""
    return (PRINT_CODE + text.encode() + b"\0").ljust(510, b"\0") + b"\x55\xaa" + bytes(1 << 20)
