"""What scripts and playbooks may rely on, and what is made of stored data, as this tree has it."""

from __future__ import annotations

import hashlib
import importlib.util
import json
import re
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import yaml

from kisscluster.base.config import derived_mac, load, load_vms
from kisscluster.base.exits import Exit
from kisscluster.cluster.decide.quorum import FACTS
from kisscluster.configure.decide.facts import Request
from kisscluster.configure.decide.plan import plan
from kisscluster.hypervisor.hardware import Volumes, identity
from kisscluster.hypervisor.qemu import command
from tests.cli.doctor_node import DoctorNode as Patient
from tests.cli.node import FakeNode
from tests.lint.project import COMMANDS, ROOT, UNITS, text
from tests.released.commands import offered
from tests.unit.configure.planned import confs, empty_nodes

SAMPLES = Path(__file__).parent / "samples"
COLLECTION = ROOT / "ansible"


def exits() -> dict[str, int]:
    return {status.name: int(status) for status in Exit}


def what_if() -> dict[str, list[str]]:
    return {fact: list(values) for fact, values in FACTS.items()}


# Files


def conffiles() -> dict[str, str]:
    """As dpkg-query has them: with another text of ours, dpkg stops and asks whoever has written into one of them."""
    installed = re.findall(r"^(etc/\S+) etc/", text("debian/kisscluster.install"), re.M)
    return {f"/{path}": hashlib.md5(text(path).encode()).hexdigest() for path in installed}


def state() -> dict[str, list[str]]:
    """The files that kisscluster-state(5) lists, by the folder of the relative names, and the words in `links`."""
    page = text("man/kisscluster-state.5")
    (words,) = re.findall(r"^\.It Pa links\n.*\n\.Li (.*) \.$", page, re.M)
    files = [name for names in re.findall(r"^\.It Pa (.*)", page, re.M) for name in names.split(" , ")]
    return {"/run/kisscluster": files, "links": words.split()}


@cache
def kept() -> dict[str, Any]:
    """What a node makes of the files that it kept over a reboot, and of a person's words."""
    with tempfile.TemporaryDirectory() as folder:
        node = FakeNode(Path(folder))
        for name in ("stopped/web1", "maintenance"):
            file = node.lib / "words" / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text("yes 7\n")
        node.ahead("web2").touch()
        said = json.loads(node.call("kc-status", "--json").stdout)
    marks = {mark: [vm["name"] for vm in said["vms"] if vm[mark]] for mark in ("stopped", "ahead")}
    return {"decision": said["decision"], **marks}


def plain(value: Any) -> Any:
    """A configuration as text and numbers; what has a name goes by it."""
    if hasattr(value, "_asdict"):
        return {key: plain(item) for key, item in value._asdict().items() if key != "file"}
    if isinstance(value, tuple | list):
        named = all(hasattr(item, "name") for item in value)
        return {item.name: plain(item) for item in value} if named else " ".join(map(str, value))
    return value


def configuration(folder: Path) -> dict[str, Any]:
    """What a pair's files are read as, on node1."""
    with mock.patch.dict("os.environ", KC_NODE="node1"):
        config = load(str(folder / "kisscluster.conf"))
    vms, mistakes = load_vms(config)
    assert not mistakes, "\n".join(mistakes)
    pair = {key: value for key, value in plain(config).items() if key not in ("me", "peer")}
    return {**pair, "nodes": {**pair["nodes"], "me": config.me.name}, "vms": plain(vms)}


def handlers(samples: Path) -> dict[str, Any]:
    """What DRBD calls and touches by the definition of a guest's disk that people have copied."""
    definition = (samples / "web1.res").read_text()
    made = re.findall(r"^d (\S+)", text("debian/kisscluster.tmpfiles"), re.M)
    waited = re.findall(r"^PathExists=(.*)", "\n".join(text(unit) for unit in UNITS), re.M)
    commands = [f"/usr/bin/{command}" for command in COMMANDS]
    paths = sorted(set(re.findall(r"/(?:usr/bin|run|var/lib)/[^\s\"]+", definition)))
    known = {"is a command": commands, "a unit waits for it": waited}
    return {
        path: [what for what, names in known.items() if path in names]
        + (["its folder is made at boot"] if str(Path(path).parent) in made else [])
        for path in paths
    }


def doctor(samples: Path) -> dict[str, list[str]]:
    """What kc-doctor finds wrong with that definition."""
    web1 = (samples / "web1.res").read_text().replace("protocol C;", "net { protocol C; }")
    with tempfile.TemporaryDirectory() as folder:
        node = Patient(Path(folder))
        node.dump(f"common {{\n}}\n{web1}{web1.replace('web1', 'web2')}")
        return {"complaints": node.call("kc-doctor").stdout.splitlines()}


def units() -> dict[str, list[str]]:
    return {unit.name: ["can be enabled"] if "[Install]" in text(unit) else [] for unit in UNITS}


def guests() -> dict[str, Any]:
    """What a guest knows its machine and its network cards by."""
    names = ("a", "web1", "mail", "fifteen_letters")
    return {name: {"uuid": identity(name), **{f"mac {i}": derived_mac(name, i) for i in (0, 1)}} for name in names}


SEEN = ("-machine", "-cpu", "-smp", "-m", "-uuid", "-rtc", "-boot", "-device", "-serial", "-action")


def machines(samples: Path) -> dict[str, str]:
    """What guests see of theirs: Windows is licensed to it, and one that runs must still find it after a move."""
    out = {}
    with mock.patch.dict("os.environ", KC_NODE="node1"):
        for folder in (path.parent for path in samples.glob("*/kisscluster.conf")):
            for vm in load_vms(load(f"{folder}/kisscluster.conf"))[0]:
                words = command(vm, "/run/kisscluster", Volumes(["/dev/drbd0", "/dev/drbd1"]))
                pairs = zip(words, words[1:], strict=False)
                out[f"{folder.name} {vm.name}"] = " ".join(f"{key} {word}" for key, word in pairs if key in SEEN)
    return out


# Ansible


def variables(specified: Mapping[str, Any]) -> dict[str, Any]:
    """Of a role or of a module; `needs` must be given, and one without choices takes any value of its type."""
    out: dict[str, Any] = {"needs": sorted(name for name, option in specified.items() if option.get("required"))}
    for name, option in specified.items():
        out[name] = {key: option[key] for key in ("type", "elements", "default", "choices") if key in option}
        out[name] |= {} if "choices" in option else {"any": True}
        if "options" in option:
            out[name]["options"] = variables(option["options"])
    return out


def checked_words(role: Path) -> dict[str, list[str]]:
    """The choices that a role checks by itself, because Ansible's would refuse capitals."""
    places = [yaml.safe_load(file.read_text()) for file in role.glob("vars/main.yml")]
    for file in role.glob("tasks/check.yml"):
        places += [task.get("vars", {}) for task in yaml.safe_load(file.read_text())]
    return {name: words for place in places for name, words in place.get("kisscluster_words", {}).items()}


def roles() -> dict[str, Any]:
    """Each with its entry points and what these take together."""
    found = {}
    for path in COLLECTION.glob("roles/*/meta/argument_specs.yml"):
        entries = yaml.safe_load(path.read_text())["argument_specs"]
        options = {name: option for entry in entries.values() for name, option in entry["options"].items()}
        for name, words in checked_words(path.parents[1]).items():
            if name in options:
                options[name]["choices"] = words
        found[path.parts[-3]] = {"entries": list(entries), "variables": variables(options)}
    return found


def playbooks() -> dict[str, list[str]]:
    """Each with the groups of hosts that it wants in an inventory. The group after :& is made by the playbook."""
    found = {path.stem: yaml.safe_load(path.read_text()) for path in sorted(COLLECTION.glob("playbooks/*.yml"))}
    return {name: sorted({play["hosts"].partition(":&")[0] for play in plays if "hosts" in play})
            for name, plays in found.items()}


def loaded(path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(f"plugins.modules.{path.stem}", path)
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def modules() -> dict[str, ModuleType]:
    """The collection's modules, whether Ansible is installed or not."""
    plugins = ModuleType("plugins")  # for their relative imports
    plugins.__path__ = [str(COLLECTION / "plugins")]
    with mock.patch.dict(sys.modules, {"ansible.module_utils.basic": mock.MagicMock(), "plugins": plugins}):
        return {path.stem: loaded(path) for path in sorted(COLLECTION.glob("plugins/modules/*.py"))}


def stable_modules() -> list[str]:
    (row,) = re.findall(r"^\| stable \| (.*?) \|", text("ansible/README.md"), re.M)
    return re.findall(r"`(\w+)`", row)


def module(name: str) -> dict[str, Any]:
    """The options that a module lets Ansible check."""
    found = modules()[name]
    with mock.patch.object(found, "AnsibleModule", side_effect=StopIteration) as called, suppress(StopIteration):
        found.main()
    return variables(called.call_args.kwargs.get("argument_spec") or called.call_args.args[0])


def definitions(samples: Path) -> dict[str, Any]:
    """What is made of the guests' definitions that a pair keeps in git: its ports and minors stay."""
    folder = samples / "definitions"
    request = Request({str(path.relative_to(folder)): path.read_text("latin-1") for path in folder.rglob("*.yml")})
    nodes = empty_nodes(request)
    nodes[1].hardware = list(range(1, 9))  # as recorded: web1 is new, and gets the newest that both nodes have
    made = plan(request, nodes)
    numbers = {
        name: {"port": record["port"], **{disk["path"]: disk["minor"] for disk in record["disks"]}}
        for name, record in yaml.safe_load(made.numbers or request.files["numbers.yml"]).items()
    }
    return {"numbers": numbers, "conf": {name: text.splitlines() for name, text in confs(made).items()}}


def interface() -> dict[str, Callable[[], Any]]:
    """Each part of the interface, by its name in the record."""
    return {
        **{find.__name__: find for find in (exits, what_if, state, units, roles, playbooks, conffiles)},
        **{command: partial(offered, command) for command in COMMANDS},
        **{f"module {name}": partial(module, name) for name in stable_modules()},
    }


def stored(samples: Path) -> dict[str, Callable[[], Any]]:
    """Each part about stored data, by its name in the records."""
    return {
        **{find.__name__: find for find in (kept, guests)},
        **{find.__name__: partial(find, samples) for find in (handlers, doctor, machines, definitions)},
        **{f"configuration {one.parent.name}": partial(configuration, one.parent) for one in samples.glob("*/*.conf")},
    }


PARTS = interface() | stored(SAMPLES)  # in_release.py reads this name in the release's tree
