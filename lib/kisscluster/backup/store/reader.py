"""Read a backup: a folder that kc-backup made, or an archive of one, local or remote.

Only the images that its definition lists are read, and their sizes are checked first.
"""

import os
import re
import shlex
import shutil
import tarfile
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from typing import IO, NamedTuple

from kisscluster.backup.scratch_folder import usable_folder
from kisscluster.backup.store import checksums
from kisscluster.backup.store.disk_image import Image, Progress
from kisscluster.backup.store.untrusted import BadFile, Directory, NoRoom, members, open_file
from kisscluster.backup.store.write_image import BLOCK, ZEROES, copy_to_disk, zero_range
from kisscluster.backup.store.writer import DEFAULTS, PAIR_FILES, SMALL
from kisscluster.base.config_text import LARGEST, as_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import MAX_OUTPUT, WITH_US, Running, cause_first, environment
from kisscluster.base.scratch import leaves_room, own_folder
from kisscluster.base.ssh import SSH, STREAM, ask, in_sh
from kisscluster.images.api import RAW, max_file_size

DISK = re.compile(r"disk([0-9]{1,2})\.(qcow2|raw)")
MAX_FOREIGN_SIZE = 8 << 20  # limit in bytes for an unrelated file in an archive
END_TIMEOUT = 60.0  # seconds for the command to exit after the archive's end
MAX_ERRORS = 4000  # bytes
XZ = "xz --memlimit=256MiB"
UNPACK = {"zst": "zstd", "tzst": "zstd", "gz": "gzip", "tgz": "gzip", "xz": XZ, "txz": XZ, "bz2": "bzip2"}
# the messages that follow from a damaged archive; they help nobody
UNPACKER = re.compile(r".*\*stdin\*.*|(zstd|gzip|xz|bzip2): .*|.*Broken pipe")
# small files first, so that head() does not wait for the disks
PACK = (
    f"set --; for one in *.yml {checksums.FILE} {PAIR_FILES} {' '.join(SMALL)} disk*.qcow2 disk*.raw; "
    'do case " {left_out} " in *" $one "*) continue ;; esac; '
    'test ! -e "$one" || set -- "$@" "./$one"; done; exec tar -cf - "$@"'
)
Sizes = Mapping[int, int]  # bytes by volume number
Visit = Callable[[str, int, IO[bytes]], bool | None]


class Found(NamedTuple):
    sizes: dict[int, int]
    defaults: str = ""


class Source(ABC):
    """A backup. `vm`: the guest that its name promises; `images`: those that are available as files."""

    checks_itself = False  # the program that delivers it notices all damage
    is_archive = False  # its images become files only in the scratch folder

    def __init__(self, name: str, vm: str) -> None:
        self.name, self.vm = name, vm
        self.in_store = False  # written by kc-backup, so its definition comes first
        self.images: dict[int, Image] = {}
        self.opened = ExitStack()
        self.may_be_edited = False  # accept a disk image that was changed after the backup
        self.may_unpack = True  # False: only check an archive's images, whatever their format
        self.data_size = 0  # the bytes that the images would take that were read, but not unpacked
        self.promises_checksums = False
        self.sums: dict[str, str] = {}  # of the files that were read, by name
        self.warnings: list[str] = []
        self.left_out: Sizes = {}

    def __str__(self) -> str:
        return self.name

    @abstractmethod
    def head(self) -> tuple[str, str]:
        """Return the guest's name and the text of its definition."""

    @abstractmethod
    def open(self, limits: Sizes, progress: Progress, unpack: bool) -> Found:
        """Open the images of these volumes. `unpack`: make every image available as a file."""

    @abstractmethod
    def files(self, names: Collection[str], limit: int) -> dict[str, bytes]:
        """Return those of these files that it has. None may have more than `limit` bytes."""

    def leave_out(self, limits: Sizes) -> None:
        """The images of these volumes are not wanted, so they may be missing or damaged."""
        self.left_out = limits

    def read(self, limits: Sizes, progress: Progress, unpack: bool = False) -> Found:
        """Read these images completely, so that a damaged one is refused before any disk is overwritten."""
        found = self.open(limits, progress, unpack)
        before = sum(size for volume, size in found.sizes.items() if volume not in self.images)
        for image in self.images.values():
            image.convert("", _with_offset(before, progress))
            before += image.size
        return found

    def write(self, found: Found, devices: Mapping[int, str], progress: Progress) -> None:
        """Write each image to its device, and zero the rest of a disk. The image of a removed disk has none."""
        before = 0
        for volume, image in [item for item in self.images.items() if item[0] in devices]:
            with open(devices[volume], "r+b", buffering=0) as device:
                if volume in SMALL.values():
                    image.file.seek(0)
                    copy_to_disk(image.file, image.size, device.fileno())
                    continue
                image.convert(devices[volume], _with_offset(before, progress))
                zero_range(device.fileno(), image.size, device.seek(0, os.SEEK_END))
                os.fsync(device.fileno())
            before += image.size

    def close(self) -> None:
        self.opened.close()

    def _definition(self, name: str, stream: IO[bytes]) -> tuple[str, str]:
        if self.vm and name != f"{self.vm}.yml":
            raise Failure(Exit.CONFIG, f"{self.name}: it holds {name[:100]}: expected {self.vm}.yml")
        text = self._text(name, stream)
        self.promises_checksums = checksums.PROMISE in text
        return name.removesuffix(".yml"), text

    def _text(self, name: str, stream: IO[bytes]) -> str:
        found = stream.read(LARGEST + 1)
        if len(found) > LARGEST:
            raise Failure(Exit.CONFIG, f"{self.name}/{name}: more than {LARGEST >> 10} KiB: expected a definition")
        if name != checksums.FILE:
            self._note_sum(name, checksums.of_bytes(found))
        return as_text(found)

    def _note_sum(self, name: str, digest: str) -> None:
        if self.sums.setdefault(name, digest) != digest:
            raise BadFile(f"{self.name}/{name}: it has changed since it was first read")

    def _verify(self, listing: str | None, present: Collection[str]) -> None:
        """`listing`: the text of the backup's checksums, if it has any."""
        if listing is not None or self.promises_checksums:
            checksums.verify(self.name, listing or "", self.sums, {*present, *_image_names(self.left_out)})
        elif not self.checks_itself:
            self.warnings.append(f"{self.name} has no checksums: changed data in it would go unnoticed")

    def _add_image(self, file: IO[bytes], name: str, limits: Sizes) -> None:
        volume, kind = volume_of(name)
        image = Image(self.opened.enter_context(file), f"{self.name}/{name}", kind)
        if volume in self.images:
            raise BadFile(f"{image.name}: expected one image of each disk")
        self._check_size(name, image.size, limits[volume])
        image.check()
        self.images[volume] = image

    def _check_size(self, name: str, size: int, limits: int) -> None:
        if size > limits:
            raise BadFile(f"{self.name}/{name[:100]}: it has {-(-size >> 20)} MiB: expected at most {limits >> 20}")


class Folder(Source):
    def __init__(self, path: str, vm: str) -> None:
        super().__init__(path, vm)
        self.folder = self.opened.enter_context(closing(Directory(path)))
        self.modified: dict[Image, int] = {}  # when each image was last changed before it was verified

    def head(self) -> tuple[str, str]:
        os.stat(self.name)  # kc-backup may have deleted it meanwhile
        names = list(filter(_is_definition, self.folder.names()))
        if len(names) != 1:
            raise Failure(Exit.CONFIG, f"{self.name}: expected a backup: a folder with one guest's .yml and its disks")
        with self.folder.open(names[0]) as stream:
            return self._definition(names[0], stream)

    def open(self, limits: Sizes, progress: Progress, unpack: bool) -> Found:
        names, texts = self.folder.names(), dict[str, str]()
        for name in names:
            if volume_of(name)[0] in limits:
                self._add_image(self.folder.open(name), name, limits)
            elif name in (DEFAULTS, checksums.FILE):
                with self.folder.open(name) as stream:
                    texts[name] = self._text(name, stream)
        if checksums.FILE in texts:
            self._sum_images(progress)
        self._verify(texts.get(checksums.FILE), names)
        return Found({volume: image.size for volume, image in self.images.items()}, texts.get(DEFAULTS, ""))

    def files(self, names: Collection[str], limit: int) -> dict[str, bytes]:
        out = {}
        for name in set(names).intersection(self.folder.names()):
            with self.folder.open(name) as stream:
                self._check_size(name, size := os.fstat(stream.fileno()).st_size, limit)
                out[name] = stream.read(size)
        return out

    def _sum_images(self, progress: Progress) -> None:
        with self.folder.open(checksums.FILE) as file:
            made = _modified(file)
        for image in self.images.values():
            if self.may_be_edited and _modified(image.file) > made:
                self.warnings.append(f"{image.name} was changed after the backup: its checksum is ignored")
            else:
                self.modified[image] = _modified(image.file)
                self._note_sum(os.path.basename(image.name), checksums.of_file(image.file, progress))

    def write(self, found: Found, devices: Mapping[int, str], progress: Progress) -> None:
        self.head()  # a mounted store may have vanished with the guest
        super().write(found, devices, progress)
        for image, before in self.modified.items():
            if _modified(image.file) != before:
                self._note_sum(os.path.basename(image.name), checksums.of_file(image.file))


class Archive(Source):
    """A tar archive that `command` prints. `scratch`: the value of --scratch, for images that have to be unpacked."""

    is_archive = True
    needs_sums = True  # the archive may have checksums

    def __init__(self, name: str, vm: str, command: list[str], scratch: str, ending: str = "") -> None:
        super().__init__(name, vm)
        self.scratch, self.unpacked = scratch, ""
        self.early_sums: str | None = None  # its checksums, if they are known before its end
        program = UNPACK.get((ending or name).rpartition(".")[2])
        self.checks_itself = bool(program)
        self.environment = environment()
        line = f'set -o pipefail; "$@" | {program} -dcq' if program else 'exec "$@"'
        # ulimit bounds what the other machine can print on stderr
        self.shell, self.command = [*WITH_US, "bash", "-c", f"ulimit -f 1024; {line}", "bash"], command

    def _visit(self, visit: Visit) -> None:
        """Call `visit` with the base name, size and content of each file, until it returns True."""
        ours, theirs = os.pipe()
        with open(ours, "rb") as archive:
            with open(theirs, "wb"):
                program = Running([*self.shell, *self.command], facts=self.environment, out=theirs, session=True)
            with program:
                try:
                    if any(visit(*member) for member in members(archive.fileno(), self.name)):
                        return
                    why = "" if program.ended(END_TIMEOUT) else "expected a complete tar archive: it does not end"
                except tarfile.TarError as error:
                    why = f"expected a complete tar archive: {error}"
                if program.status or why:
                    stderr = program.printed(2, MAX_OUTPUT)[-MAX_ERRORS:]  # a login banner comes first
                    raise self._failure(stderr, why or f"exit status {program.status}")

    def _failure(self, stderr: str, why: str) -> Failure:
        lines = [line.strip() for line in stderr.splitlines() if line.strip()]
        if others := [line for line in lines if not UNPACKER.fullmatch(line)]:
            return Failure(Exit.UNAVAILABLE, f"{self.name}: it cannot be read: {cause_first('; '.join(others))}")
        return BadFile(f"{self.name}: it is damaged or truncated" if lines else f"{self.name}: {why}")

    @contextmanager
    def _summed(self, name: str, stream: IO[bytes]) -> Iterator[IO[bytes]]:
        if not self.needs_sums:
            yield stream
            return
        summing = checksums.Summing(stream)
        yield summing
        self._note_sum(name, summing.digest.hexdigest())

    def _unread_limit(self, volume: int, otherwise: int) -> int:
        return max_file_size(self.left_out[volume]) if volume in self.left_out else otherwise

    def head(self) -> tuple[str, str]:
        found: list[tuple[str, str]] = []

        def visit(name: str, size: int, stream: IO[bytes]) -> bool:
            if _is_definition(name):
                found.append(self._definition(name, stream))
            elif self.in_store or not volume_of(name)[1]:
                self._check_size(name, size, MAX_FOREIGN_SIZE)
            return bool(found)

        self._visit(visit)
        if not found:
            raise Failure(Exit.CONFIG, f"{self.name}: expected the archive of a backup: a guest's .yml and its disks")
        return found[0]

    def open(self, limits: Sizes, progress: Progress, unpack: bool) -> Found:
        sizes, texts, present = dict[int, int](), dict[str, str](), set[str]()

        def visit(name: str, size: int, stream: IO[bytes]) -> bool:
            volume, kind = volume_of(name)
            present.add(name)
            if name in (DEFAULTS, checksums.FILE, *filter(_is_definition, self.sums)):
                texts[name] = self._text(name, stream)
            elif volume not in limits:
                self._check_size(name, size, self._unread_limit(volume, MAX_FOREIGN_SIZE))
            elif volume in sizes:
                raise BadFile(f"{self.name}/{name}: expected one image of each disk")
            else:
                self._check_size(name, size, limits[volume] if kind == RAW else max_file_size(limits[volume]))
                sizes[volume] = read_image(name, size, stream)
            awaits_sums = (self.needs_sums or self.promises_checksums) and self.early_sums is None
            return bool(self.left_out) and sizes.keys() == limits.keys() and not awaits_sums

        def read_image(name: str, size: int, stream: IO[bytes]) -> int:
            volume, kind = volume_of(name)
            needs_file = unpack or kind != RAW or name in SMALL
            advance = _with_offset(sum(sizes.values()), progress)
            with self._summed(name, stream) as data:
                if not (needs_file and self.may_unpack):
                    self.data_size += _skip(data, advance)
                    return size
                file = self._save(name, size, data, advance)
            self._add_image(file, name, limits)
            return self.images[volume].size

        self._visit(visit)
        self._verify(texts.get(checksums.FILE, self.early_sums), present)
        return Found(sizes, texts.get(DEFAULTS, ""))

    def files(self, names: Collection[str], limit: int) -> dict[str, bytes]:
        out = {}

        def visit(name: str, size: int, stream: IO[bytes]) -> None:
            self._check_size(name, size, limit)
            if name in names:
                out[name] = stream.read()

        self._visit(visit)
        return out

    def _save(self, name: str, size: int, stream: IO[bytes], progress: Progress) -> IO[bytes]:
        if not self.unpacked:
            self.unpacked = own_folder(usable_folder(self.scratch))
            self.opened.callback(shutil.rmtree, self.unpacked, ignore_errors=True)

        def saved(done: int) -> None:
            if not leaves_room(os.statvfs(self.unpacked)):
                why = f"{name} takes up to {size >> 20} MiB: expected a folder with more space"
                raise NoRoom(Exit.UNAVAILABLE, f"--scratch {os.path.dirname(self.unpacked)}: {why}")
            progress(done)

        with open(f"{self.unpacked}/{name}", "xb") as file:
            file.truncate(size)
            copy_to_disk(stream, size, file.fileno(), saved)
        return open_file(file.name)

    def write(self, found: Found, devices: Mapping[int, str], progress: Progress) -> None:
        """Raw images are not unpacked; they are read from the archive a second time.

        They come first, so that nothing is written if the store has vanished with the guest.
        """
        streamed = (found.sizes.keys() & devices.keys()) - self.images.keys()
        left = set(streamed)

        def visit(name: str, size: int, stream: IO[bytes]) -> bool:
            volume, kind = volume_of(name)
            if volume in left and (kind, size) == (RAW, found.sizes[volume]):
                before = sum(found.sizes[one] for one in streamed - left)
                with open(devices[volume], "r+b", buffering=0) as device, self._summed(name, stream) as data:
                    copy_to_disk(data, size, device.fileno(), _with_offset(before, progress))
                left.remove(volume)
            else:
                self._check_size(name, size, self._unread_limit(volume, max_file_size(found.sizes.get(volume, 0))))
            return not left

        if left:
            self._visit(visit)
        if left:
            raise Failure(Exit.UNAVAILABLE, f"{self.name}: some disks have vanished from it since it was checked")
        super().write(found, devices, _with_offset(sum(found.sizes[one] for one in streamed), progress))


class Remote(Archive):
    """HOST:PATH of an archive, or of a folder, which is sent as one."""

    def __init__(self, name: str, vm: str, scratch: str, ending: str) -> None:
        super().__init__(name, vm, _send_command(name, bool(vm), ()), scratch, ending)

    def leave_out(self, limits: Sizes) -> None:
        super().leave_out(limits)
        self.command = _send_command(self.name, bool(self.vm), limits)
        if limits:
            host, _, path = self.name.partition(":")
            script = f"tail -c {checksums.COPY_SIZE} -- {shlex.quote(path)} | LC_ALL=C tr -cd '\\n -~'"
            _, found, listing = ask([*SSH, host], script, END_TIMEOUT).result.stdout.rpartition(checksums.COPY)
            self.early_sums = listing if found and self.checks_itself else None


def opened(name: str, scratch: str, vm: str = "", ending: str = "") -> Source:
    """Open a folder, an archive, or HOST:PATH of either.

    `vm`: the guest in the backup's name, if any. Such a backup must not be a link or hold another guest's file.
    `ending`: that of a remote archive, even if it was renamed.
    """
    host, colon, _ = name.partition(":")
    if colon and "/" not in host and not os.path.exists(name):
        return Remote(name, vm, scratch, ending)
    path = os.path.abspath(name) if vm else os.path.realpath(name)
    if os.path.isdir(path):
        return Folder(path, vm)
    file = open_file(path)
    archive = Archive(path, vm, ["cat", f"/proc/{os.getpid()}/fd/{file.fileno()}"], scratch)
    archive.opened.enter_context(file)
    return archive


def _send_command(name: str, no_link: bool, left_out: Collection[int]) -> list[str]:
    host, _, path = name.partition(":")
    there, pack = shlex.quote(path), PACK.format(left_out=" ".join(_image_names(left_out)))
    link = f"if test -L {there}; then echo it is a link: expected a backup >&2; exit 1; fi; " if no_link else ""
    odd = f"elif test -e {there} && test ! -f {there}; then echo expected a regular file or a folder >&2; exit 1"
    script = f"{link}if test -d {there}; then cd -- {there} && {pack}; {odd}; else exec cat -- {there}; fi"
    return [*STREAM, *SSH, host, in_sh(script)]


def _image_names(volumes: Collection[int]) -> list[str]:
    disks = [f"disk{volume}.{kind}" for volume in volumes for kind in ("qcow2", RAW)]
    return disks + [name for name, volume in SMALL.items() if volume in volumes]


def volume_of(name: str) -> tuple[int, str]:
    """The volume number and the format of an image in a backup; -1 and "" for any other file."""
    if disk := DISK.fullmatch(name):
        return int(disk[1]), disk[2]
    return (SMALL[name], RAW) if name in SMALL else (-1, "")


def _is_definition(name: str) -> bool:
    return name.endswith(".yml") and name[0].isalpha()


def _modified(file: IO[bytes]) -> int:
    return os.fstat(file.fileno()).st_mtime_ns


def _skip(stream: IO[bytes], progress: Progress) -> int:
    """Read it to its end. Return the bytes that copy_to_disk() would write."""
    done = data_size = 0
    while block := stream.read(BLOCK):
        done += len(block)
        if block != ZEROES[: len(block)]:
            data_size += len(block)
        progress(done)
    return data_size


def _with_offset(before: int, progress: Progress) -> Progress:
    return lambda done: progress(before + done)
