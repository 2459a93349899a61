"""Change several files so that all count or none, also after a power loss."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from . import ifupdown
from .observe import ENCODING, ENVIRONMENT, output
from .plan import Plan

BACKUPS = "/var/backups"
UNIT = Path("/etc/systemd/system/kisscluster-network-undo.service")
WANTED = UNIT.parent / "sysinit.target.wants" / UNIT.name
UNDO_FILES = "undo-files"  # the script's name without a switch-over; it then needs no boot
UNIT_TEXT = """\
[Unit]
Description=Put back the network files after an interrupted change
DefaultDependencies=no
After=local-fs.target
Wants=network-pre.target
Before=network-pre.target

[Service]
Type=oneshot
ExecStart=/bin/sh {script}
"""


def begin(plan: Plan) -> Path:
    """Save the files, and return a script that puts them back. The next boot runs it, unless commit() follows."""
    os.makedirs(BACKUPS, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix=time.strftime("kisscluster-network-%Y%m%d-%H%M%S-"), dir=BACKUPS))
    commands = []
    for path in map(os.path.realpath, plan.files):
        copy = folder / path.lstrip("/")
        if os.path.exists(path):
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(path, copy)
        commands.append(["cp", "-p", str(copy), path] if copy.exists() else ["rm", "-f", path])
    for service in plan.enable:
        commands.append(["systemctl", "--no-reload", "disable", service])
    for service in plan.disable:
        commands += [["systemctl", "--no-reload", "enable", service], ["systemctl", "--no-block", "start", service]]
    commands += [["sync", "--file-system", "/etc"], ["rm", "-f", str(WANTED), str(UNIT)]]
    script = folder / ("undo" if plan.switch_over else UNDO_FILES)
    write(script, "".join(f"{shlex.join(command)}\n" for command in commands))
    output("sync", "--file-system", str(folder), check=True)
    write(UNIT, UNIT_TEXT.format(script=script))
    WANTED.parent.mkdir(exist_ok=True)
    WANTED.symlink_to(UNIT)
    flush()
    return script


def change(plan: Plan) -> None:
    for path, text in plan.files.items():
        if text is None:
            os.unlink(os.path.realpath(path))
        else:  # the former main file may hold a password
            write(Path(path).resolve(), text, ifupdown.MAIN if path == ifupdown.FORMER else path)
    for verb, services in (("enable", plan.enable), ("disable", plan.disable)):
        for service in services:
            output("systemctl", verb, service, check=True)


def commit() -> None:
    flush()
    WANTED.unlink()
    UNIT.unlink()
    flush()


def interrupted() -> Path | None:
    """The script of a change that was neither committed nor undone."""
    return Path(UNIT.read_text().split()[-1]) if os.path.lexists(WANTED) else None


def undo(script: Path) -> None:
    subprocess.run(["sh", script], env=ENVIRONMENT, capture_output=True, check=False)


def flush() -> None:
    output("sync", "--file-system", "/etc", check=True)


def write(file: Path, text: str, mode_of: str = "") -> None:
    """Atomically. No manager reads the draft, because its name begins with a dot."""
    data = text.encode(ENCODING)
    if file.exists() and file.read_bytes() == data:  # people make resolv.conf immutable
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_name(f".{file.name}.new")
    try:
        draft.touch()
        if os.path.exists(mode_of):
            shutil.copymode(mode_of, draft)
        draft.write_bytes(data)
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)
