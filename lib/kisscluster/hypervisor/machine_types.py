"""The machine type of each hardware version, and which ones a QEMU offers (docs/dev/platform.md, "Machine types")."""

# Never use the alias q35: it means a different machine in each QEMU release.
PORTABLE = "pc-q35-7.2"  # every supported Debian has it
MACHINES = dict.fromkeys((1, 2, 4, 6, 8, 9, 11), PORTABLE) | dict.fromkeys((3, 5, 7, 10, 12), "pc-q35-10.0")
LIST = ("qemu-system-x86_64", "-machine", "help")


def supported(listing: str) -> list[int]:
    """Return the hardware versions that a QEMU can run, given the output of LIST."""
    offered = {line.partition(" ")[0] for line in listing.splitlines()}
    return sorted(number for number, machine in MACHINES.items() if machine in offered)


def deprecated(listing: str) -> list[int]:
    """Return those of them that a later QEMU will drop."""
    return supported("\n".join(line for line in listing.splitlines() if "(deprecated)" in line))
