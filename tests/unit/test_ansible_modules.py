"""What the collection's modules do on a node, call by call."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from tests.released.offer import modules
from tests.unit.test_ansible_planning import loaded

DATA, FRESH = "8BA28BBB02A47A1E:0:0:0:1:1\n", "0000000000000004:0:0:0:0:0\n"
NONE = (1, "", "No valid meta data found\n")
CREATE = "-- --force --peer-max-bio-size=1M create-md"
disk, resource, grow, check, look = (modules()[name] for name in ("disk", "resource", "grow", "check", "look"))
typed = loaded("typed")


class Ended(Exception):
    """exit_json or fail_json."""


class Fake:
    """AnsibleModule, with programs that answer by what they are asked."""

    def __init__(self, answers: Callable[[str], Any], check: bool = False, **params: Any) -> None:
        self.answers, self.check_mode, self.params = answers, check, params
        self.calls: list[str] = []

    def run_command(self, argv: Sequence[str], check_rc: bool = False) -> tuple[int, str, str]:
        assert isinstance(argv, list), "Ansible takes nothing else"
        line = " ".join(argv)
        self.calls.append(line)
        answer = self.answers(line)
        done = answer if isinstance(answer, tuple) else (0, answer or "", "")
        if check_rc and done[0]:
            self.fail_json(line)
        return done

    def exit_json(self, **result: Any) -> None:
        raise Ended(result)

    def fail_json(self, text: str) -> None:
        raise Ended(text)


def run(module: ModuleType, fake: Fake, monkeypatch: pytest.MonkeyPatch) -> Any:
    """What the module says at its end."""
    monkeypatch.setattr(module, "AnsibleModule", lambda *_, **__: fake)
    with pytest.raises(Ended) as ended:
        module.main()
    return ended.value.args[0]


# What is done to a resource: never more than it needs


class Drbd:
    """Meta-data by volume; create-md makes it."""

    def __init__(self, *told: Any, up: bool = True) -> None:
        self.told, self.up = list(told), up

    def __call__(self, line: str) -> Any:
        words = line.split()
        volume = int(words[-1].partition("/")[2] or 0)
        if words[1] == "get-gi" and self.told[volume] == NONE:
            return 1, "", ""
        if words[1] in ("get-gi", "dump-md"):
            return self.told[volume]
        if "create-md" in words:
            self.told[volume] = FRESH
        return "" if words[1] != "role" or self.up else (10, "", "")


@pytest.mark.parametrize("drbd,renewed,done,fresh", [
    (Drbd(DATA), False, [], []),
    (Drbd(DATA), True, ["adjust web1"], []),
    (Drbd(DATA, up=False), False, ["adjust web1"], []),
    (Drbd(NONE, up=False), True, [f"{CREATE} web1/0", "adjust web1"], [0]),
    (Drbd(FRESH), False, [], [0]),
    (Drbd(DATA, NONE), True, [f"{CREATE} web1/1", "down web1", "adjust web1"], [1]),
])
def test_resource(monkeypatch: pytest.MonkeyPatch, drbd: Drbd, renewed: bool, done: list[str], fresh: list[int]
                  ) -> None:
    fake = Fake(drbd, name="web1", volumes=list(range(len(drbd.told))), renewed=renewed)
    assert run(resource, fake, monkeypatch) == {"changed": bool(done), "name": "web1", "fresh": fresh}
    looks = ("get-gi", "dump-md", "role")
    assert [line.removeprefix("drbdadm ") for line in fake.calls if line.split()[1] not in looks] == done


def test_what_drbd_does_not_say_is_no_new_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    fake = Fake(Drbd((20, "", "Operation not permitted")), name="web1", volumes=[0], renewed=True)
    assert "Operation not permitted" in run(resource, fake, monkeypatch)
    assert not [line for line in fake.calls if "get-gi" not in line and "dump-md" not in line]


# Logical volumes


TAG = "lvchange --deltag=kisscluster_new --addtag=kisscluster vg0/web1"


def volume(size: int, tags: str) -> Callable[[str], Any]:
    return lambda line: f"  {size} {4 << 20} {tags}\n" if line.startswith("lvs") else ""


@pytest.mark.parametrize("size,tags,known,done", [
    (20 << 20, "kisscluster", False, []),
    (20 << 20, "", True, []),
    (16 << 20, "kisscluster,x", False, ["lvextend --size=20971520b vg0/web1", "clear 16777216"]),
    (20 << 20, "kisscluster_new", False, ["clear 0", TAG]),
])
def test_volume(monkeypatch: pytest.MonkeyPatch, size: int, tags: str, known: bool, done: list[str]) -> None:
    fake = Fake(volume(size, tags), path="/dev/vg0/web1", size=20 << 20, known=known, state="present")
    monkeypatch.setattr(disk, "clear_end", lambda path, start, end: fake.calls.append(f"clear {start}"))
    assert run(disk, fake, monkeypatch) == {"changed": bool(done)}
    assert [line for line in fake.calls if not line.startswith("lvs")] == done


@pytest.mark.parametrize("size,tags,told", [
    (20 << 20, "", "already exists, and is not a guest's disk"), (24 << 20, "kisscluster", "never made smaller")])
def test_volume_refused(monkeypatch: pytest.MonkeyPatch, size: int, tags: str, told: str) -> None:
    fake = Fake(volume(size, tags), path="/dev/vg0/web1", size=20 << 20, known=False, state="present")
    assert told in run(disk, fake, monkeypatch)
    assert not [line for line in fake.calls if not line.startswith("lvs")]


def test_new_volume_gets_its_name_last(monkeypatch: pytest.MonkeyPatch) -> None:
    """A run that ends half-way leaves a volume that the next one finishes."""
    there: list[str] = []

    def answer(line: str) -> Any:
        there.extend(["x"] if line.startswith("lvcreate") else [])
        return volume(20 << 20, "kisscluster_new")(line) if there else ""

    fake = Fake(answer, path="/dev/vg0/web1", size=20 << 20, known=False, state="present")
    monkeypatch.setattr(disk, "clear_end", lambda path, start, end: fake.calls.append("clear"))
    assert run(disk, fake, monkeypatch) == {"changed": True}
    assert [line.split()[0] for line in fake.calls] == ["lvs", "lvcreate", "lvs", "clear", "lvchange"]


def test_only_what_is_new_is_cleared(tmp_path: Path) -> None:
    file = tmp_path / "disk"
    file.write_bytes(b"x" * (3 << 20))
    disk.clear_end(str(file), (3 << 20) - 512, 3 << 20)
    assert file.read_bytes() == b"x" * ((3 << 20) - 512) + bytes(512)
    disk.clear_end(str(file), 0, 3 << 20)
    assert file.read_bytes() == bytes(3 << 20), "a small one is clean as a whole"
    file.write_bytes(b"x" * (18 << 20))
    disk.clear_end(str(file), 0, 18 << 20)
    assert file.read_bytes() == b"x" * (2 << 20) + bytes(16 << 20)


# A disk that has grown


class Mirror:
    """A disk of 1 MiB on two nodes; `seen`: what QEMU shows here."""

    def __init__(self, role: str, seen: int | None = None, state: str = "Connected", disks: str = "UpToDate/UpToDate"
                 ) -> None:
        self.answers = {"role": role, "cstate": state, "dstate": disks}
        self.seen, self.size = seen, 1 << 20

    def __call__(self, line: str) -> Any:
        if line == RESIZE:
            self.size = 2 << 20
        if "query-named-block-nodes" in line:
            node = f'[{{"node-name": "disk0", "image": {{"virtual-size": {self.seen}}}}}]'
            return node if self.seen else (1, "", "web1 runs on node2")
        return self.answers.get(line.split()[1], "")


RESIZE, TELL = "drbdadm -- --assume-clean resize web1/0", "kc-monitor web1 qmp block_resize"


@pytest.mark.parametrize("mirror,home,done", [
    (Mirror("Primary/Secondary", 1 << 20), True, [RESIZE, TELL]),
    (Mirror("Primary/Secondary", 1 << 20), False, [RESIZE, TELL]),
    (Mirror("Secondary/Primary"), True, []),
    (Mirror("Secondary/Secondary"), False, []),
    (Mirror("Secondary/Secondary"), True, ["drbdadm primary web1", RESIZE, "drbdadm secondary web1"]),
    (Mirror("Primary/Unknown", 1 << 20, "WFConnection", "UpToDate/Outdated"), True, []),
    (Mirror("Secondary/Unknown", 1 << 20, "WFConnection", "UpToDate/Outdated"), True, []),
    (Mirror("Primary/Secondary", 1 << 20, "SyncSource", "UpToDate/Inconsistent"), True, []),
    (Mirror("Primary/Primary", 1 << 20), True, []),  # on its way to the other node
    (Mirror("", state="", disks=""), True, []),
])
def test_grow(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, mirror: Mirror, home: bool, done: list[str]) -> None:
    fake = Fake(mirror, name="web1", volume=0, size=2 << 20, home=home)
    monkeypatch.setattr(grow, "device_size", lambda *_: mirror.size)
    monkeypatch.setattr(grow, "LOCKS", str(tmp_path))
    mirror.size = 1 << 20
    result = run(grow, fake, monkeypatch)
    looks = ("role", "cstate", "dstate", "query")
    assert [line.split(" {")[0] for line in fake.calls if not any(look in line for look in looks)] == done
    assert result["changed"] == bool(done)
    assert bool(result["waits"]) == (mirror.answers["role"].startswith(("Primary", "Secondary/Unknown")) and not done)


def test_check_mode_only_says_so(monkeypatch: pytest.MonkeyPatch) -> None:
    mirror = Mirror("Primary/Secondary", 1 << 20)
    fake = Fake(mirror, check=True, name="web1", volume=0, size=2 << 20, home=True)
    monkeypatch.setattr(grow, "device_size", lambda *_: mirror.size)
    assert run(grow, fake, monkeypatch)["changed"] and RESIZE not in fake.calls


def test_a_definition_under_another_ending_is_told(tmp_path: Path) -> None:
    (tmp_path / "vm").mkdir()
    (tmp_path / "vm/web1.yml").write_text("node: node1\n")
    assert modules()["plan"].Folder(str(tmp_path), "vg0").vms == {"web1": {"pool": "vg0", "node": "node1"}}
    for name in ("web2.yaml", "web2.YAML", "web2.Yml", "web2.yml.txt"):
        (tmp_path / f"vm/{name}").write_text("node: node1\n")
        told = {f"vm/{name}": [f"vm/{name}: expected a name that ends with .yml"]}
        assert modules()["plan"].Folder(str(tmp_path), "vg0").mistakes == told
        (tmp_path / f"vm/{name}").unlink()


def test_a_definition_at_the_wrong_place_is_told(tmp_path: Path) -> None:
    (tmp_path / "vm").mkdir()
    for name in ("defaults.yml", "numbers.yml", "defaults.yaml", "mail.yml", "README.md"):
        (tmp_path / name).write_text("")
    told = "is ignored: a guest belongs in vm/NAME.yml, and common settings in defaults.yml"
    assert modules()["plan"].Folder(str(tmp_path), "vg0").notes == [f"defaults.yaml {told}", f"mail.yml {told}"]


def test_a_newer_image_in_the_defaults_warns_of_no_existing_guest(tmp_path: Path) -> None:
    (tmp_path / "vm").mkdir()
    (tmp_path / "defaults.yml").write_text("node: node1\nmemory: 32\ncpus: 1\nbridge: br0\ndisks: [1G]\nimport: /new\n")
    (tmp_path / "vm/web1.yml").write_text("cpus: 2\n")
    (tmp_path / "vm/web2.yml").write_text("import: /own\n")
    given = {"only": [], "without": [], "seen": {}, "missing": "", "first_port": 7790, "first_minor": 10,
             "machines": [], "there": {"web1": {}, "web2": {}}}
    plan = modules()["plan"]
    (note,) = plan.sift(given, plan.Folder(str(tmp_path), "vg0"), {})["notes"]
    assert note.startswith("vm/web2.yml: key import, value '/own': ignored")


def test_what_is_no_yaml_is_told_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "vm").mkdir()
    (tmp_path / "vm/web1.yml").write_text("node: node1\n\tdisks: [1G]\n")
    ((told,),) = modules()["plan"].Folder(str(tmp_path), "vg0").mistakes.values()
    assert re.fullmatch(r"vm/web1.yml: while .* cannot start any token in line 2, column 1", told)


# What people and their editors make of a definition


TYPED = "# größer\nnode: node1\ncpus: 4\n"


@pytest.mark.parametrize("text", [
    TYPED.encode(), TYPED.encode("utf-8-sig"), TYPED.encode("utf-16"), TYPED.replace("\n", "\r\n").encode("utf-8-sig")])
def test_a_definition_as_editors_save_it(text: bytes) -> None:
    assert typed.keys_of(text) == ({"node": "node1", "cpus": 4}, {})


@pytest.mark.parametrize(("text", "told"), [
    (TYPED.encode("cp1252"), "line 1: expected UTF-8"), (b"node:node1\n", "expected lines `key: value`"),
    (b"node: node1\nextra: -name a: b\n", "mapping values are not allowed here in line 2, column 15"),
    ("node: node1\ncpus:\u00a04\n".encode(), "; line 2 has a non-breaking space"),
    (b"node: node1\nvnc: '127.0.0.1:1\n", "found unexpected end of stream in line 3, column 1"),
])
def test_what_cannot_be_read_is_told_with_its_line(text: bytes, told: str) -> None:
    with pytest.raises(ValueError, match=told):
        typed.keys_of(text)


@pytest.mark.parametrize(("text", "taken", "told"), [
    ("cpus: 010", 8, "value 010 in line 1: YAML reads it as 8: expected 8, or quotes"),
    ("cpus: 4\norder: 7\ncpus: 2", 2, "set in line 1 and in line 3: expected it once"),
    ("cpus: [1, 1_0]", [1, 10], "value 1_0 in line 1: YAML reads it as 10: expected 10, or quotes"),
    ("cpus: 1:30", 90, "value 1:30 in line 1: YAML reads it as 90: expected 90, or quotes"),
    ("cpus: '010'", "010", None), ("cpus: 4", 4, None), ("cpus: 0.5", 0.5, None), ("cpus: 0", 0, None),
])
def test_what_yaml_reads_otherwise_than_a_person(text: str, taken: object, told: str | None) -> None:
    keys, doubts = typed.keys_of(text.encode())
    assert (keys["cpus"], doubts.get("cpus")) == (taken, told)


@pytest.mark.parametrize(("said", "wanted"), [
    ("yes 7 node1 kc-restore --yes /srv/web1",
     "web1 cannot be renamed while its disks are half written: see kc-status"),
    ("no 8", "")])
def test_no_other_name_for_half_a_disk(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, said: str, wanted: str) -> None:
    (tmp_path / "words/unfinished").mkdir(parents=True)
    (tmp_path / "words/unfinished/web1").write_text(said)
    monkeypatch.setattr(check, "STATE_DIR", str(tmp_path))
    fake = Fake(lambda _: "UpToDate/UpToDate\n", look={"running": []}, everywhere=["web1"], node="node1")
    assert check.not_to_be_renamed(fake, "web1") == wanted


# What is looked at first


@pytest.mark.parametrize(("loaded", "told"), [
    ("version: 8.4.11 (api:1/proto:86-101)\n", "drbdadm dump-xml"),
    ("version: 9.3.3 (api:2)\n", "DRBD 8.4 is not loaded"), (None, "DRBD 8.4 is not loaded")])
def test_no_file_is_blamed_for_another_drbd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, loaded: str | None,
                                            told: str) -> None:
    if loaded:
        (tmp_path / "drbd").write_text(loaded)
    monkeypatch.setenv("KC_PROC_DRBD", str(tmp_path / "drbd"))
    with pytest.raises(Ended, match=told):
        look.dumped(Fake(lambda _: (10, "", "/etc/drbd.d/web1.res:9: Parse error")))
