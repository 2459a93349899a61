"""The arguments that commands share, and the node and the guest that they name."""

import argparse
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Protocol

from kisscluster.base.cli import Call, Command, read_by_journal
from kisscluster.base.config import Resource, UnreadableVm, Vm, load_vm, vm_names
from kisscluster.base.config_cache import load_cache
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import expected_name
from kisscluster.cluster.decide.facts import VmFacts
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.last_good_config import good_vm, load_config
from kisscluster.cluster.observe.state_files import LocalNode


class OptionGroup(Protocol):
    """A parser, or one of its groups."""

    def add_argument(self, *names: str, **settings: Any) -> object: ...


def vm_argument(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("vm", metavar="VM", help="the name of the guest")


def vms_argument(parser: argparse.ArgumentParser) -> None:
    """The command sets `vm` if `vms` has only one name."""
    parser.add_argument("vms", metavar="VM", nargs="+", help="the names of the guests")


def unit_option(parser: OptionGroup, name: str) -> None:
    """Add an option that only our units and the peer use. --help does not show it."""
    parser.add_argument(name, action="store_true", help=argparse.SUPPRESS)


def is_typed(call: Call) -> bool:
    """True unless systemd started this process. It sets SYSTEMD_EXEC_PID, and SERVICE_RESULT for stop commands."""
    return "SERVICE_RESULT" not in call.environment and call.environment.get("SYSTEMD_EXEC_PID") != str(os.getpid())


def for_unit(call: Call, option: str) -> bool:
    """True if this unit option is set. It would cut off a running guest, so only systemd may use it then."""
    if not getattr(call.options, option):
        return False
    if not call.dry and is_typed(call):
        from kisscluster.hypervisor import qemu

        name = checked_vm_name(call.options.vm)
        if not qemu.Process(call.run, name).gone(0):
            text = f"{name} runs, and only its unit may call {call.program} --{option}: type {call.program} {name}"
            raise Failure(Exit.USAGE, text)
    return True


def checked_vm_name(name: str) -> str:
    """Validate a guest's name, which becomes part of paths and unit names."""
    if expected := expected_name(name, "a guest's name"):
        raise Failure(Exit.USAGE, f"{name!r}: expected {expected}")
    return name


def load_node(call: Call, shows_errors: bool = False) -> LocalNode:
    """`shows_errors`: the command reports an invalid kisscluster.conf itself."""
    load_cache(call.run.root)
    config = load_config(call.config_file, call.state)
    call.names = None if read_by_journal() else config.names
    if config.mistake and not shows_errors:
        _warn_of_last_valid_version(call, config.mistake)
    return LocalNode(call.run, call.state, config)


def _warn_of_last_valid_version(call: Call, error: str) -> None:
    """The units would repeat it every few seconds, and kc-status reports it."""
    line = f"{error}: using the last valid version"
    if is_typed(call) and call.named(line) not in call.warnings:
        call.warn(line)


@contextmanager
def _explaining_unknown_guest(local: LocalNode, name: str) -> Iterator[None]:
    try:
        yield
    except Failure as failure:
        if not os.access(local.config.vm_folder, os.R_OK) or name in (names := vm_names(local.config)):
            raise
        from difflib import get_close_matches  # not for a failover

        nearest = get_close_matches(name, names, 1)
        advice = f"did you mean {nearest[0]}?" if nearest else "see kc-list"
        raise Failure(failure.status, f"there is no guest {name} in {local.config.vm_folder}; {advice}") from None


def _usable_vm(call: Call, local: LocalNode, name: str) -> Vm:
    checked_vm_name(name)
    try:
        return load_vm(local.config, name)
    except Failure as failure:
        with _explaining_unknown_guest(local, name):
            vm = good_vm(local, name)
        _warn_of_last_valid_version(call, str(failure).split("\n")[0])
        return vm


def named_vms(call: Call, local: LocalNode) -> list[Vm]:
    """Each guest of `vms` once. Raises a Failure with all wrong names, and with the status of the first."""
    vms, failures = [], []
    for name in dict.fromkeys(call.options.vms):
        try:
            vms.append(_usable_vm(call, local, name))
        except Failure as failure:
            failures.append(failure)
    if failures:
        raise Failure(failures[0].status, "\n".join(map(str, failures)))
    return vms


def named_vm(call: Call, local: LocalNode) -> Vm:
    return _usable_vm(call, local, call.options.vm)


def edited_vm(call: Call, local: LocalNode) -> Vm:
    """Load the guest without the last good version as a fallback, so that errors in its file are reported."""
    name = checked_vm_name(call.options.vm)
    with _explaining_unknown_guest(local, name):
        return load_vm(local.config, name)


def vm_or_unknown(call: Call) -> Resource:
    """Load the guest, or a placeholder: a running guest must be handled even if its file is broken."""
    name = checked_vm_name(call.options.vm)
    try:
        return good_vm(load_node(call), name)
    except Failure as failure:
        call.log(str(failure))
        return UnreadableVm(name)


class PeerCanDoIt(Failure):
    """A refusal after which the same command can be typed on the peer."""

    def __init__(self, local: LocalNode, message: str) -> None:
        super().__init__(Exit.NO, message)
        self.local = local


def not_here(call: Call, local: LocalNode, facts: VmFacts, lacks: str = "") -> Failure:
    """Describe where a guest is that does not run here, with the command to type there."""
    there = local.config.peer.name
    guest = f"{facts.name} has no {lacks} on this node, and" if lacks else facts.name
    if not facts.peer.running:
        return Failure(Exit.NO, f"{guest} does not run")
    if not state_files.node_facts(local).alive:
        return Failure(Exit.NO, f"{guest} ran on {there}, which is silent")
    return PeerCanDoIt(local, f"{guest} runs on {there}: {call.typed_on(there)}")


def names_local_path(call: Call) -> bool:
    return any(word.partition("=")[0] in ("--config", "--run-dir", "--scratch") for word in call.words)


def may_continue_on_peer(call: Call) -> bool:
    from kisscluster.base.prompt import is_typed_at_prompt  # not for a failover

    return not names_local_path(call) and (call.options.anywhere or is_typed_at_prompt(call.environment))


def pass_on_if_running_on_peer(call: Call, local: LocalNode, vm: Vm) -> None:
    """Raise PeerCanDoIt before the checks of this node. A script still gets their exit status."""
    node, facts = state_files.facts_of(local, vm)
    if node.alive and facts.peer.running and not facts.me.running and may_continue_on_peer(call):
        raise not_here(call, local, facts)


def on_either_node(
    command: Command,
    names_file: Callable[[argparse.Namespace], bool] = lambda _: False,
    only_by_option: Callable[[argparse.Namespace], str] = lambda _: "",
    is_console: bool = False,
) -> Command:
    """Add --anywhere, and let the command continue on the peer after PeerCanDoIt.

    `names_file`: an argument means something only on this node.
    `only_by_option`: the refusal's advice, if it is not enough to type this command at a prompt.
    """

    def arguments(parser: argparse.ArgumentParser) -> None:
        assert command.arguments
        command.arguments(parser)
        parser.add_argument("--anywhere", action="store_true", help="continue on the peer if needed, also in a script")

    def work(call: Call) -> int:
        try:
            return command.work(call)
        except PeerCanDoIt as refusal:
            from kisscluster.cluster import forwarding

            if names_file(call.options) or names_local_path(call):
                raise
            advice = only_by_option(call.options)
            if call.options.anywhere or (not advice and may_continue_on_peer(call)):
                return forwarding.continue_on_peer(call, refusal.local, call.words_for_peer(), is_console)
            advice = refusal.local.config.names.put(advice or "add --anywhere, which continues on the peer")
            raise Failure(refusal.status, f"{refusal}\nor {advice}") from None

    return command._replace(work=work, arguments=arguments)
