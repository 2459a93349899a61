"""Name the files that a disk image needs and this machine lacks: data files, and the older files of a snapshot.

kc-configure finds the files in the same way, and also checks whether their data is whole.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from kisscluster.images.api import File, Flaw, Kind, Request, layers, raw_device
from kisscluster.importing.text import some


def gaps(image: str, kind: str) -> Iterator[str]:
    """One sentence for each gap. `kind`: the image's format, or empty if it has to be detected."""
    chain = list(layers(Request(image, kind), tables=False))
    for file, parts in chain:
        if file.kind == Kind.UNREADABLE:
            yield f"{file.path} cannot be read: {file.error}"
        if file.layout.flaw == Flaw.RAW_DEVICE:
            yield f"{file.path} {raw_device(file)}"
        yield from _lacking(file, parts, "lacks data")
    for child, parent in pairwise(chain):
        yield from _lacking(child.file, [parent.file], "holds only the changes since a snapshot")


def _lacking(file: File, needed: Sequence[File], why: str) -> Iterator[str]:
    if outside := [one.path for one in needed if one.kind == Kind.OUTSIDE]:
        tool = "vmkfstools -i" if file.path.lower().endswith(".vmdk") else "qemu-img convert"
        remedy = f"make one image of them on the old host with `{tool}`, and import that"
        yield f"{file.path} needs {some(outside)} from another folder: {remedy}"
    elif missing := [one.wanted.name for one in needed if one.kind == Kind.MISSING]:
        yield f"{file.path} {why}: copy {some(missing)} into its folder, and run kc-import again"
