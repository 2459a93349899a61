"""drbdadm's commands, with drbdadm's exit codes."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.lab.standin import config
from tests.lab.standin.device import Device, forget_deleted, load_meta, meta_path, save_meta
from tests.lab.standin.terms import Conn, Disk, Meta, Refused, Role, attached, outdated

if TYPE_CHECKING:
    from tests.lab.standin.daemon import Daemon

Answer = tuple[int, str, str]
OPTION = ("-", ":")  # the second begins the fields of set-gi


async def run(daemon: Daemon, arguments: Sequence[str]) -> Answer:
    """One call of drbdadm: exit code, stdout, stderr. The real one has found the resources that are named (ask.py)."""
    options = [argument for argument in arguments if argument.startswith(OPTION)]
    words = [argument for argument in arguments if not argument.startswith(OPTION)]
    if not words or words[0] not in COMMANDS:
        return 1, "", f"drbdadm: Unknown command '{' '.join(words[:1])}'\n"
    if len(words) == 1 and words[0] != "status":
        return 1, "", f"drbdadm: '{words[0]}' requires an argument\n"
    try:
        resources = config.names() if words[1:] in ([], ["all"]) else words[1:]
    except Refused as refused:
        return refused.code, "", f"{refused}\n"
    return await _each(daemon, words[0], resources, options)


async def _each(daemon: Daemon, verb: str, resources: Sequence[str], options: Sequence[str]) -> Answer:
    worst, text, errors = 0, "", ""
    for word in resources:
        name, _, volume = word.partition("/")
        try:
            text += await COMMANDS[verb](daemon, name, [*options, volume]) or ""
        except Refused as refused:
            worst = max(worst, refused.code)
            if said := str(refused):
                errors += f"{name}: {said}\nCommand 'drbdadm {verb} {name}' terminated with exit code {refused.code}\n"
    return worst, text, errors


def _up(daemon: Daemon, name: str) -> Device:
    if name not in daemon.devices:
        raise Refused(10, "Failure: (158) Unknown resource")
    return daemon.devices[name]


def _disk(name: str, options: Sequence[str]) -> str:
    """Of the volume that was named, or of the first."""
    number = next((int(option) for option in options if option.isdecimal()), None)
    volumes = config.load(name).volumes
    return next(volume.disk for volume in volumes if number in (None, volume.number))


async def _adjust(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    settings = config.load_to_connect(name)
    if "-d" in options or "--dry-run" in options:
        return
    device = daemon.devices.get(name) or daemon.up(settings)
    device.config = settings
    if device.state.disk is Disk.DISKLESS:  # it attaches first, and ends where that fails (drbd-utils 9.22)
        if not device.backing.replaced():
            raise Refused(1, "pread(5,...) in v08_md_disk_to_cpu failed: Input/output error")
        device.attach()
    two = device.state.options.two_primaries != settings.options.two_primaries
    if two and device.state.linked:
        device.set_two_primaries(settings.options.two_primaries)
    if device.state.linked:
        device.set_verify_alg(settings.options.verify_alg)
    device.state.options = settings.options
    if device.state.conn is Conn.STANDALONE:
        device.settle(device.state.connect())


async def _bring_up(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    if name in daemon.devices:
        raise Refused(1, "Device is configured!")
    await _adjust(daemon, name, options)


async def _down(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    device = daemon.devices.get(name)
    if device is None:
        return
    if device.state.opens:
        raise Refused(11, "State change failed: (-12) Device is held open by someone")
    if device.state.conn is not Conn.STANDALONE:
        await device.disconnect(force=False)
    device.settle(device.state.demote())
    daemon.down(name)


async def _primary(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    await _up(daemon, name).promote("--force" in options)


async def _secondary(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    device = _up(daemon, name)
    async with device.lock:
        if device.state.role is Role.PRIMARY:
            device.settle(device.state.demote())


async def _outdate(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    device = daemon.devices.get(name)
    if device:
        async with device.lock:
            device.settle(device.state.outdate())
    else:
        disk = config.load(name).disk
        save_meta(disk, outdated(load_meta(disk)))


async def _disconnect(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    await _up(daemon, name).disconnect("--force" in options)


async def _connect(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    device = _up(daemon, name)
    device.config = config.load_to_connect(name)
    async with device.lock:
        device.settle(device.state.connect("--discard-my-data" in options, device.config.options))


async def _role(daemon: Daemon, name: str, _options: Sequence[str]) -> str:
    state = _up(daemon, name).state
    return f"{state.role}/{state.peer_role}\n"


async def _cstate(daemon: Daemon, name: str, _options: Sequence[str]) -> str:
    return f"{_up(daemon, name).state.conn}\n"


async def _dstate(daemon: Daemon, name: str, _options: Sequence[str]) -> str:
    device = daemon.devices.get(name)
    if device:
        return f"{device.state.disk}/{device.state.peer_disk}\n"
    settings = config.load(name)
    return f"{attached(load_meta(settings.disk), settings.options)}\n"


async def _net_options(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    device = _up(daemon, name)
    for option in options:
        key, _, value = option.partition("=")
        if key == "--allow-two-primaries":
            device.set_two_primaries(value in ("", "yes"))
        elif key == "--verify-alg":
            device.set_verify_alg(value)


async def _verify(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    """In sectors, as `--start=8s --stop=16s`; without a volume of all."""
    pairs = (option.partition("=") for option in options)
    given = {key: int(value.removesuffix("s")) for key, _, value in pairs if value}
    volume = next((int(option) for option in options if option.isdecimal()), None)
    device = _up(daemon, name)
    indices = [index for index, one in enumerate(device.config.volumes) if volume in (None, one.number)]
    device.verifier.begin(indices, given.get("--start", 0), given.get("--stop"))


async def _resume_io(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    device = _up(daemon, name)
    device.settle(device.state.resume_io())


async def _create_md(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    disk = _disk(name, options)
    in_use = name in daemon.devices and daemon.devices[name].state.disk is not Disk.DISKLESS
    if in_use and meta_path(disk).exists():  # a new one is not, though the others are up
        raise Refused(20, "Device is configured!")
    if meta_path(disk).exists() and "--force" not in options:
        raise Refused(1, "stdin not a TTY")
    save_meta(disk, Meta())


async def _new_current_uuid(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    device = _up(daemon, name)
    if "--clear-bitmap" not in options:
        raise Refused(1, "the stand-in knows new-current-uuid only with --clear-bitmap")
    if _disk(name, options) == device.config.disk:  # the others are good with the first
        device.skip_sync()


async def _resize(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    _up(daemon, name).resize()


async def _get_gi(daemon: Daemon, name: str, options: Sequence[str]) -> str:
    device = daemon.devices.get(name)
    forget_deleted(_disk(name, options))
    if not meta_path(_disk(name, options)).exists():
        raise Refused(1, "")  # DRBD 8.4 says nothing at all
    if device and device.state.disk is Disk.DISKLESS and not device.backing.replaced():
        raise Refused(20, "pread(5,...) in v08_md_disk_to_cpu failed: Input/output error")
    meta = device.state.meta if device else load_meta(_disk(name, options))
    return meta.identifiers() + "\n"


async def _dump_md(daemon: Daemon, name: str, options: Sequence[str]) -> str:
    meta = load_meta(_disk(name, options))  # the real one looks at each volume: a new one is not attached
    if name in daemon.devices:
        raise Refused(20, "Device is configured!")
    return repr(meta)


async def _detach(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    device = _up(daemon, name)
    device.settle(device.state.disk_failed())


async def _attach(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    """The stand-in has no resource without a disk, so this also does the work of new-resource and new-minor."""
    device = daemon.devices.get(name) or daemon.up(config.load(name))
    if device.state.disk is Disk.DISKLESS:
        device.attach()


async def _prepare_attach(_daemon: Daemon, _name: str, _options: Sequence[str]) -> None:
    pass


async def _status(daemon: Daemon, name: str, _options: Sequence[str]) -> str:
    device = _up(daemon, name)
    state, flags = device.state, ""
    if state.frozen:
        flags = " suspended:fencing"
    text = f"{name} role:{state.role}{flags}\n  disk:{state.disk}\n"
    if not state.linked:
        return text + f"  peer connection:{'Connecting' if state.conn is Conn.WAITING else state.conn}\n\n"
    replication = "Established" if state.conn is Conn.CONNECTED else str(state.conn)
    return text + (f"  peer role:{state.peer_role}\n"
                   f"    replication:{replication} peer-disk:{state.peer_disk}\n\n")


async def _wait_connect(daemon: Daemon, name: str, _options: Sequence[str]) -> None:
    if _up(daemon, name).state.conn is Conn.WAITING:
        raise Refused(5, "timed out")


async def _invalidate(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    if name not in daemon.devices:  # drbdmeta's work
        meta = load_meta(_disk(name, options))
        save_meta(_disk(name, options), replace(meta, consistent=False, up_to_date=False, connected=False))
        return
    device = daemon.devices[name]
    if device.state.role is Role.PRIMARY or device.state.linked:
        raise Refused(11, "State change failed: (-2) Need access to UpToDate data")
    device.settle(device.state.spoil(Disk.INCONSISTENT))


async def _edit_meta(daemon: Daemon, name: str, options: Sequence[str]) -> None:
    """set-gi, or without its fields apply-al."""
    device, disk = daemon.devices.get(name), _disk(name, options)
    if device and device.state.disk is not Disk.DISKLESS:
        raise Refused(20, "Device is configured!")
    meta = load_meta(disk)  # attach() reads it again
    if fields := next((option for option in options if option.startswith(":")), ""):
        meta.set_flags(fields)
    else:
        meta.apply_activity_log()
    save_meta(disk, meta)


Command = Callable[["Daemon", str, Sequence[str]], Awaitable[str | None]]
COMMANDS: dict[str, Command] = {
    "adjust": _adjust, "up": _bring_up, "down": _down, "primary": _primary, "secondary": _secondary,
    "outdate": _outdate, "disconnect": _disconnect, "connect": _connect, "role": _role, "cstate": _cstate,
    "dstate": _dstate, "net-options": _net_options, "resume-io": _resume_io, "create-md": _create_md,
    "new-current-uuid": _new_current_uuid, "resize": _resize, "get-gi": _get_gi, "show-gi": _get_gi,
    "dump-md": _dump_md, "detach": _detach, "attach": _attach, "status": _status,
    "wait-connect": _wait_connect, "invalidate": _invalidate, "verify": _verify,
    "new-resource": _prepare_attach, "new-minor": _prepare_attach, "apply-al": _edit_meta, "set-gi": _edit_meta,
}
