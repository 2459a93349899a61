"""The command-line frame of all commands: common options, output, and an exit status for every failure.

It keeps the contract of kisscluster(7), "What a script can rely on".
Rarely needed modules are imported where they are used, because a failover waits for five commands in a row.
"""

import argparse
import json
import os
import re
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from kisscluster import VERSION
from kisscluster.base import journal
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import Names
from kisscluster.base.run import Runner, run
from kisscluster.base.state import File, Files, RunState, State, VarState, printable, state_folder
from kisscluster.base.state_names import Run, Wakeup
from kisscluster.base.state_types import RunFile, RunFolder

if TYPE_CHECKING:
    from kisscluster.base.progress_line import ProgressLine

Work = Callable[["Call"], int]
MAX_LINE_LENGTH = 4000  # characters; another program's error output can be megabytes long
JOURNAL_TIMEOUT = 2.0  # seconds for the journal to answer; it may hang
CONFIG_FILE, RUN_DIR = "/etc/kisscluster/kisscluster.conf", "/run/kisscluster"
NO_REASON = "bug: it has failed without a reason"


class Call:
    """One invocation of a command: its options, its output, and actions that honour --dry-run."""

    names: Names | None = None  # only for terminals: journal lines already name their node, and kc-log parses them
    progress_line: "ProgressLine | None" = None
    environment: Mapping[str, str] = os.environ

    def __init__(self, program: str, options: argparse.Namespace) -> None:
        self.program = program
        self.words = sys.argv[1:]  # the arguments as typed
        self.options = options
        self.run: RunState = State(options.run_dir)
        self.state: VarState = State(state_folder())
        self.config_file: str = options.config
        self.dry: bool = options.dry_run
        self.timeout: float = options.timeout
        self.runner = Runner(self.dry, options.verbose, self.timeout)
        self.errors: list[str] = []
        self.warnings: list[str] = []
        self.result: Mapping[str, object] | None = None  # for --json; printed when the command ends
        self.prints_data = False  # stdout carries a guest's data, to which no result may be added
        self.has_peer_reported = False  # the command has continued there, and printed its result or its error

    def answer(self, **facts: object) -> None:
        """Give the result, as one line `key=value ...` or for --json. A dry run prints only commands."""
        if self.dry:
            return
        if self.options.json:
            self.result = facts
        elif not self.options.quiet:
            print(" ".join(f"{key}={shlex.quote(_format_value(value))}" for key, value in facts.items()))

    def log(self, line: str, level: int = 0) -> None:
        """Print a remark, which -q hides. `level` overrides the unit's journal priority (sd-daemon(3))."""
        if not self.options.quiet:
            _print_stderr(self.program, self.named(line), level)

    def warn(self, line: str) -> None:
        """Report a fallback: the work is done, but in a lesser way. It goes to stderr, --json and the journal."""
        self._show_warning(line)
        is_logged = read_by_journal() and not self.options.quiet
        if not (self.dry or is_logged):
            journal.log(self.program, printable(line[:MAX_LINE_LENGTH], ""), journal.WARNING)

    def relay_warnings(self, since: float, *units: str) -> None:
        """Repeat the warnings of this node's units that did the work of a typed command.

        This waits for the journal, so a failover must not call it.
        """
        if self.dry:
            return
        run(["journalctl", "--sync"], JOURNAL_TIMEOUT)
        matches = [f"--since=@{since:.3f}", *(f"--unit={name}" for name in units), f"PRIORITY={journal.WARNING}"]
        log = run(["journalctl", "-q", "-o", "cat", *matches], JOURNAL_TIMEOUT).stdout
        lines = re.findall(r"^kc-[a-z-]+: (.*)", log, re.M)
        for line in dict.fromkeys(lines):
            self._show_warning(line)

    def _show_warning(self, line: str) -> None:
        """A typed command shows each warning once. A unit may run for days, and meet the same fault again."""
        warning = self.named(line[:MAX_LINE_LENGTH])
        if warning in self.warnings and journal.OWN_UNIT not in self.environment:
            return
        self.warnings.append(warning)
        self.log(line if read_by_journal() else f"warning: {line}", journal.WARNING)  # kc-log expects the guest first

    def explain(self, line: str) -> None:
        """In a dry run, print a reason that the real run has in its result or in the journal."""
        if self.dry:
            self.log(line)

    def error(self, line: str, level: int = 0) -> None:
        """Print an error, also with -q, and continue. A retry that fails in the same way is not printed again."""
        if self.errors[-1:] != [line]:
            self.errors.append(line)
            _print_stderr(self.program, self.named(line), level)

    def refuse(self, line: str) -> None:
        """An error that is routine for our own units: they retry at every tick, and kc-status shows the reason."""
        if journal.OWN_UNIT not in self.environment:
            self.error(line)
        elif line not in self.errors:
            self.errors.append(line)

    def progress(self, text: str, done: int = 0, total: int = 0, limit: float = 0.0) -> None:
        """On a terminal, show what the command does from now on. Call it again after a question.

        `done` and `total` are bytes. `limit` is the longest wait, in seconds.
        """
        if self.progress_line:
            self.progress_line.show(self.named(f"dry run: {text}" if self.dry else text), done, total, limit)

    def syslog(self, line: str, level: int = journal.WARNING) -> None:
        """Log from a process that the kernel started, which has no stderr. On a terminal, print the line as well."""
        journal.log(self.program, printable(line[:MAX_LINE_LENGTH], ""), level)
        if sys.stderr.isatty():
            self.log(line)

    def note_typed(self) -> None:
        """Record the command line and the user for kc-log."""
        if self.dry:
            return
        try:
            user = os.getlogin()  # also works under sudo(8)
        except OSError:
            user = self.environment.get("SUDO_USER") or "root"
        vm = getattr(self.options, "vm", "")
        line = f"typed by {user}: {shlex.join([self.program, *self.words])}"
        journal.log("kc-typed", printable(f"{vm}: {line}" if vm else line, ""), journal.NOTICE)

    def words_for_peer(self) -> list[str]:
        """This invocation without --anywhere: the peer must not pass it on, and may not know that option."""
        end = self.words.index("--") if "--" in self.words else len(self.words)
        return [self.program, *(word for word in self.words[:end] if word != "--anywhere"), *self.words[end:]]

    def typed_on(self, node: str) -> str:
        """Return the ssh command that repeats this invocation on `node`."""
        typed = self.words_for_peer()
        line = shlex.join(typed)
        # Quote again for the remote shell. No -t if an archive goes through a pipe: a terminal would corrupt it.
        remote = line if line == " ".join(typed) else shlex.quote(line)
        ssh = "ssh" if "-" in typed else "ssh -t"
        return f"{ssh} {node} {remote}"

    def named(self, text: str) -> str:
        return self.names.put(text) if self.names else text

    def write(self, state: Files[File, Any], name: File, text: str) -> bool:
        """Write a state file, or print the command in a dry run. Return True if it changed."""
        if state.read(name) == text:
            return False
        path = shlex.quote(state.path(name))
        if self.runner.announce(f"printf '%s\\n' {shlex.quote(text)} > {path}"):
            return state.write(name, text)
        return True

    def remove(self, state: Files[File, Any], name: File) -> bool:
        """Remove a state file, or print the command in a dry run. Return True if it was removed."""
        if state.has(name) and self.runner.announce(shlex.join(["rm", "-f", state.path(name)])):
            return state.remove(name)
        return False

    def write_or_remove(self, state: Files[File, Any], name: File, text: str) -> bool:
        """Write the state file, or remove it if `text` is empty. Return True if it changed."""
        return self.write(state, name, text) if text else self.remove(state, name)

    def write_folder(self, state: RunState, folder: RunFolder, facts: Mapping[str, str]) -> None:
        """Make `folder` contain exactly these state files."""
        for name in {*facts, *state.names(folder)}:
            self.write_or_remove(state, folder / name, facts.get(name, ""))

    def locked(self, name: RunFile, timeout: float | None = None) -> AbstractContextManager[None]:
        """Take an exclusive lock, except in a dry run."""
        return nullcontext() if self.dry else self.run.lock(name, self.timeout if timeout is None else timeout)

    def wake(self, name: Wakeup) -> None:
        """Trigger the path unit that watches wake/NAME."""
        flag = Run.WAKE / name
        if not self.run.has(flag) and self.runner.announce(shlex.join(["touch", self.run.path(flag)])):
            self.run.flag(flag)


def read_by_journal() -> bool:
    """Is stderr connected to the journal? See JOURNAL_STREAM in systemd.exec(5)."""
    stderr = os.fstat(2)
    return os.environ.get("JOURNAL_STREAM") == f"{stderr.st_dev}:{stderr.st_ino}"


def _print_stderr(program: str, line: str, level: int = 0) -> None:
    """Ignore write errors: a restarting journal or a closed terminal must not stop the command."""
    with suppress(OSError):
        prefix = f"<{level}>" if level and read_by_journal() else ""
        print(f"{prefix}{program}: {printable(line[:MAX_LINE_LENGTH])}", file=sys.stderr, flush=True)


def _format_value(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return printable(str(value))


def _seconds(text: str) -> float:
    with suppress(ValueError):
        if 0 < (value := float(text)) < 1e6:
            return value
    raise argparse.ArgumentTypeError(f"{text}: expected seconds above 0")


def open_streams() -> None:
    """The kernel starts DRBD's handlers without open file descriptors, which leaves Python without streams."""
    while (fd := os.open(os.devnull, os.O_RDWR)) <= 2:
        pass
    os.close(fd)
    sys.stdout = sys.stdout or os.fdopen(1, "w", closefd=False)
    sys.stderr = sys.stderr or os.fdopen(2, "w", closefd=False)


class Parser(argparse.ArgumentParser):
    """Allows options anywhere. Python 3.11 otherwise stops collecting optional positionals at the first option."""

    has_optional_positional = has_repeated_positional = False

    def add_argument(self, *names: str, **settings: Any) -> argparse.Action:
        action = super().add_argument(*names, **settings)
        if not action.option_strings and action.nargs in ("*", "?"):
            self.has_optional_positional = True
        self.has_repeated_positional |= action.nargs == "+"
        return action

    def parse_known_args(self, args: Sequence[str] | None = None, namespace: Any = None) -> tuple[Any, list[str]]:
        # parse_known_intermixed_args() sets `usage`, and then calls this method again
        if self.has_optional_positional and self.usage is None:
            return self.parse_known_intermixed_args(args, namespace)
        options, rest = super().parse_known_args(args, namespace)
        if rest and self.has_repeated_positional and self.usage is None:  # only now, because it is slower
            return self.parse_known_intermixed_args(args, namespace)
        return options, rest

    def error(self, message: str) -> NoReturn:
        if "--json" in sys.argv and {"-n", "--dry-run"}.isdisjoint(sys.argv):
            print(json.dumps({"error": message}))
        super().error(message)


class Command(NamedTuple):
    """One executable in bin/."""

    program: str
    purpose: str
    work: Work
    arguments: Callable[[argparse.ArgumentParser], object] | None = None
    timeout: float = 30
    status: Callable[[int], int] = int  # maps our exit status for callers that expect other codes
    answers: tuple[int, ...] = ()  # exit statuses that answer a question, and so need no error
    danger: str = ""  # for --help: how the command can cut power or lose data

    def parser(self) -> argparse.ArgumentParser:
        out = Parser(
            self.program,
            description=f"{self.purpose} Warning: {self.danger}" if self.danger else self.purpose,
            epilog=f"See also: man {self.program}",
            allow_abbrev=False,
            add_help=False,
            # Without a fixed width argparse imports shutil, which imports every compression module.
            formatter_class=lambda prog: argparse.HelpFormatter(prog, width=78),
        )
        if self.arguments:
            self.arguments(out)
        common = out.add_argument_group("options of all commands")
        common.add_argument("-h", "--help", action="help", help="show this help and exit")
        common.add_argument("-V", "--version", action="version", version=f"{self.program} (KISScluster) {VERSION}")
        common.add_argument("-n", "--dry-run", action="store_true", help="print the commands instead of running them")
        common.add_argument("-q", "--quiet", action="store_true", help="print only errors")
        common.add_argument("-v", "--verbose", action="store_true", help="print the commands while running them")
        common.add_argument("--json", action="store_true", help="print the result as one JSON object")
        timeout = f"time limit (default {self.timeout:g})"
        common.add_argument("--timeout", type=_seconds, default=self.timeout, metavar="SECONDS", help=timeout)
        common.add_argument("--config", default=CONFIG_FILE, metavar="FILE", help=f"default {CONFIG_FILE}")
        common.add_argument("--run-dir", default=RUN_DIR, metavar="DIR", help=f"default {RUN_DIR}")
        return out

    def __call__(self) -> int:
        """Parse the arguments, run the command, and map every outcome to an exit status."""
        open_streams()
        os.umask(0o022)  # kc-heartbeat must be able to read root's files, whatever root's umask is
        call = Call(self.program, self.parser().parse_args())
        try:
            with _showing_progress(call):
                status = status_of(call, self.work)
        except KeyboardInterrupt:  # launch.py prints that, and ends by the signal
            _print_result(call, [*call.errors, "interrupted"])
            raise
        if call.has_peer_reported:
            return status
        if status and status not in self.answers and not call.errors:
            call.error(NO_REASON)
        if not _print_result(call, call.errors if status else []):
            status = status or Exit.UNAVAILABLE  # a result that the caller never received is no success
        return self.status(status)


def _showing_progress(call: Call) -> AbstractContextManager[object]:
    if call.options.quiet or call.options.json or not sys.stderr.isatty():
        return nullcontext()
    from kisscluster.base.progress_line import ProgressLine

    call.progress_line = ProgressLine()
    return closing(call.progress_line)


def _print_result(call: Call, errors: list[str]) -> bool:
    """Print the object of --json, and flush stdout. Return False if that fails."""
    result = dict(call.result or {})
    if warnings := call.warnings + ([] if errors else [call.named(line[:MAX_LINE_LENGTH]) for line in call.errors]):
        result["warnings"] = warnings  # with the errors that a successful command has survived
    if errors:
        result["error"] = "\n".join(call.named(line[:MAX_LINE_LENGTH]) for line in errors)
    has_result = call.result is not None or not (call.dry or call.prints_data)
    try:
        if call.options.json and has_result:
            print(json.dumps(result))
        sys.stdout.flush()
    except OSError as error:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        call.error(f"standard output: {error_text(error)}")
        return False
    return True


def error_text(error: Exception) -> str:
    """Format an error with its file name and without the errno number."""
    if not isinstance(error, OSError):
        return str(error)
    return ": ".join(str(part) for part in (error.filename, error.strerror or error) if part is not None)


def status_of(call: Call, work: Work) -> int:
    """Do the work. An exception becomes an error and an exit status."""
    try:
        return work(call)
    except Failure as failure:
        for line in str(failure).split("\n"):
            call.error(line)
        return failure.status
    except PermissionError as error:
        call.error(f"{error_text(error)}: are you root?")
        return Exit.PERMISSION
    except OSError as error:
        call.error(error_text(error))
        return Exit.UNAVAILABLE
    except Exception as error:
        if call.options.verbose:
            import traceback

            traceback.print_exc()
        call.error(f"bug: {type(error).__name__}: {error} (-v shows where)")
        return Exit.BUG
