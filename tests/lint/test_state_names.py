"""The catalogue of state files agrees with the code, the units, the manual and the last release."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from kisscluster.base.state import is_vm_name
from kisscluster.base.state_names import Flags, Lock, Past, Run, Var
from kisscluster.base.state_types import Folder, Name, RunFolder, VarPrefix
from kisscluster.cluster.heartbeat.exchange_facts import FOLDERS
from kisscluster.configure.decide import reserved
from tests.lab.host import tool
from tests.lint.project import MODULES, PAGES, ROOT, lint, section, text
from tests.released.offer import state
from tests.released.record import INTERFACE, read

NAMES = {f"{group.__name__}.{key}": name for group in (Run, Lock, Var, Flags)
         for key, name in vars(group).items() if isinstance(name, Name)}
CODE = [path for path in MODULES if path.stem not in ("state_names", "state_types")]
NAME = r"\b(?:Run|Lock|Var|Flags)\.[A-Z_]+"
# Each file in these folders has its own entry
SHARED = {"Run.LOCAL", "Run.PEER", "Run.DEADLINES", "Lock.FOLDER", "Var.WORDS", "Var.TOP"}
RUN, VAR = "/run/kisscluster", "/var/lib/kisscluster"
PARENTS = {f"{VAR}/power", f"{VAR}/overcommit"}  # only their files have entries
# debian/NEWS gives the upgrade step for these
RENAMED = {f"{RUN}/lock/{name}" for name in "drill failover fence housekeeping night notify power quorum".split()}
WITHDRAWN = {f"{RUN}/local/told/TOPIC.NAME"}  # it was always empty
WRITING = {"write", "_write", "write_or_remove", "write_folder", "touch", "flag", "note"}
OTHER_WRITERS = {"DRBD", "QEMU", "systemd"}
MISTAKES = [
    'call.run.has(Run.RUNING / "web1")',
    'call.run.has("local/running/web1")',
    "call.run.has(Run.RUNNING)",
    'call.run.has(Var.AHEAD / "web1")',
    'call.write(call.state, "ahead/web1", "")',
    "call.remove(call.state, Run.PLAN)",
    "call.locked(Lock.GUEST)",
    'call.wake("failvoer")',
]


@cache
def nodes(path: Path) -> list[ast.AST]:
    return list(ast.walk(ast.parse(text(path))))


def teardown_module() -> None:
    nodes.cache_clear()  # they would slow every later fork of this pytest


def calls(path: Path, methods: set[str]) -> Iterator[str]:
    """The catalogue's name with which each call of one of these methods begins."""
    for node in nodes(path):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in methods:
            yield from [found[0] for argument in node.args if (found := re.match(NAME, ast.unparse(argument)))][:1]


def covers(key: str, path: str) -> bool:
    """Is the absolute `path` this entry or one of its files?"""
    name = NAMES[key]
    tops = {"Flags": f"({RUN}/(peer/)?local|{VAR}/words)", "Var": VAR}
    pattern = re.escape(name).replace(r"\{\}", r"(VM|%i|\$\w+)")
    if isinstance(name, Folder):
        pattern += r"(/\.*)?" if key in SHARED else "(/.*)?"
    if isinstance(name, VarPrefix):
        pattern += "VM"
    return bool(re.fullmatch(f"{tops.get(key.partition('.')[0], f'{RUN}(/peer)?')}/{pattern}", path))


def unknown(paths: set[str]) -> set[str]:
    return {path for path in paths - PARENTS if not any(covers(key, path) for key in NAMES)}


def listed(part: dict[str, list[str]]) -> set[str]:
    """The files of kisscluster-state(5), from a record's part `state`."""
    return {str(Path(top, name)) for top in (RUN, VAR) for name in part.get(top, [])}


def commented() -> set[str]:
    """The catalogue's entries that end with a comment."""
    groups = re.findall(r"(?ms)^class (\w+):(.*?)(?=^\S)", text("lib/kisscluster/base/state_names.py"))
    return {f"{group}.{key}" for group, body in groups for key in re.findall(r"(?m)^    (\w+) = .*\)  # \S", body)}


def test_a_comment_describes_each_state_file_that_the_man_page_does_not_list() -> None:
    paths = listed(state())
    assert not [key for key in NAMES.keys() - commented() if not any(covers(key, path) for path in paths)]


def test_each_kind_of_record_is_used_and_is_described() -> None:
    kinds = {f"Past.{key}" for key, kind in vars(Past).items() if isinstance(kind, Name)}
    assert {key for path in CODE for key in re.findall(r"\bPast\.[A-Z_]+", text(path))} == kinds
    assert kinds <= commented()


def test_the_man_page_lists_only_files_of_the_catalogue() -> None:
    assert not unknown(listed(state()))


def test_the_catalogue_has_every_state_file_that_the_last_release_listed() -> None:
    [record] = read(INTERFACE).values()
    assert unknown(listed(record["parts"]["state"])) == WITHDRAWN | RENAMED


def test_no_guest_can_have_the_name_of_another_file_among_the_locks() -> None:
    """lock/VM is a guest's lock. While a command held that file, the guest's disk could not change its role."""
    files = {name.removeprefix(Lock.FOLDER.prefix) for name in NAMES.values() if name.startswith(Lock.FOLDER.prefix)}
    before_a_guest = {name.removesuffix(":{}") for name in files}  # lock/asked:backup is also lock/VM:backup
    assert set(filter(is_vm_name, before_a_guest)) == reserved.LOCKS


def test_units_handlers_and_roles_use_only_state_files_of_the_catalogue() -> None:
    places = ("systemd/*", "drbd/*", "debian/*.tmpfiles", "ansible/roles/*/*/*", "lib/*/cluster/decide/drbd_config.py")
    files = [file for place in places for file in ROOT.glob(place) if file.is_file()]
    path = rf"(?:{RUN}|{VAR})/(?:[\w./%$-]|:\$)+"
    paths = {found.rstrip(".") for file in files for found in re.findall(path, text(file))}
    assert f"{RUN}/wake/failover" in paths
    assert not unknown(paths)


def test_a_state_file_of_a_commands_man_page_is_for_scripts_or_is_called_internal() -> None:
    """Otherwise that page would promise it."""
    public = {key for key in NAMES for path in listed(state()) if covers(key, path)} | SHARED
    items = [item for page in PAGES for item in section(page, "FILES").split(".It ")]
    named = [(path, item) for item in items for path in re.findall(rf"(?:{RUN}|{VAR})/\S+", item)]
    assert named and not unknown({path for path, _ in named})
    assert not [path for path, item in named
                if "internal" not in item.lower() and not any(covers(key, path) for key in public)]


def test_the_code_uses_every_name() -> None:
    assert {key for path in CODE for key in re.findall(NAME, text(path))} == NAMES.keys()


def test_no_module_spells_out_the_path_of_a_state_file() -> None:
    """mypy cannot see this in the facts of a heartbeat, whose keys are any text."""
    starts = tuple(folder.prefix for folder in (Run.LOCAL, Run.PEER, Lock.FOLDER, Var.WORDS, Var.AHEAD, Run.DRBD,
                                                Run.EVEN, Run.YIELDS, Run.CLAIM))
    assert not [f"{path.name}: {node.value!r}" for path in CODE for node in nodes(path)
                if isinstance(node, ast.Constant) and str(node.value).startswith(starts)]


def test_a_module_that_writes_a_state_file_is_listed_as_its_writer() -> None:
    assert not {(key, path.stem) for path in CODE for key in calls(path, WRITING)
                if path.stem not in NAMES[key].writers.split()}


def test_each_listed_writer_uses_the_name() -> None:
    """kc-heartbeat copies whole groups of facts to files without naming each."""
    used = {(key, path.stem) for path in CODE for key in re.findall(NAME, text(path))}
    listed = {(key, writer) for key, name in NAMES.items() for writer in name.writers.split()}
    assert not {(key, writer) for key, writer in listed - used if writer not in {*OTHER_WRITERS, "exchange_facts"}}


def test_only_markers_changes_ahead() -> None:
    """Who else builds the file's name only checks for it, so the name cannot reach a write by way of a variable."""
    assert [path.stem for path in CODE if "Var.AHEAD" in calls(path, {*WRITING, "remove"})] == ["markers"]
    builders = {path.stem for path in CODE if re.search(r"(?<!\.has\()Var\.AHEAD /", text(path))}
    assert builders == {"markers", "exchange_facts"}  # the latter as the key of a fact


def test_heartbeats_carry_the_folders_below_local() -> None:
    """kc-heartbeat makes up two of them itself, and the peer has no use for local/stopping."""
    folders = {name for name in NAMES.values() if isinstance(name, RunFolder) and name.startswith(Run.LOCAL.prefix)}
    assert folders - set(FOLDERS) == {Run.SENT_HUNG, Run.SENT_SNAPSHOT, Run.PARTLY_GOOD, Run.STOPPING}


def test_mypy_refuses_a_misspelt_name_a_bare_string_and_a_name_of_the_wrong_kind() -> None:
    right = ["from kisscluster.base.cli import Call", "from kisscluster.base.state_names import Lock, Run, Var",
             "call: Call", 'call.run.has(Run.RUNNING / "web1")', 'call.write(call.state, Var.AHEAD / "web1", "")']
    lines = [*right, *MISTAKES]
    report = lint(tool("mypy"), "--python-executable=/usr/bin/python3", "-c", "\n".join(lines))
    assert {lines[int(number) - 1] for number in re.findall(r"<string>:(\d+): error", report)} == set(MISTAKES)
