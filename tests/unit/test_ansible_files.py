"""What the collection reads on a node before it writes: the VMs' files by the node's own reader, DRBD's files, LVM."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any, ClassVar

import pytest

from kisscluster.base.config import derived_mac
from kisscluster.base.secret import read_secret
from kisscluster.cluster.decide.drbd_config import options
from kisscluster.hypervisor.hardware import identity
from tests.lint.project import ROOT, text
from tests.released.offer import SAMPLES, modules
from tests.unit.test_ansible_planning import loaded, plan

yaml: Any = pytest.importorskip("yaml")  # as Ansible has it
reader, written, volumes = (loaded(name) for name in ("reader", "written", "volumes"))
CONF = "node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n"
PAIR = """cluster = lab
ping = 192.0.2.1
[nodes]
[[node1]]
production = 192.0.2.11
storage = 10.0.0.1
[[node2]]
production = 192.0.2.12
storage = 10.0.0.2
"""


# The VMs' files


def refused(folder: Path, shall: Mapping[str, str], gone: tuple[str, ...] = ()) -> str:
    """On a node with web1 and web2, where Ansible's own folder ends with a slash."""
    for made in ("vm", "work"):
        (folder / made).mkdir(exist_ok=True)
    (folder / "kisscluster.conf").write_text(PAIR)
    for vm in ("web1", "web2"):
        (folder / f"vm/{vm}.conf").write_text(CONF)
    out = reader.refused(f"{folder}/kisscluster.conf", shall, gone, f"{folder}/work/")
    assert not list((folder / "work").iterdir())
    assert all(line.startswith(file) for file, lines in out.items() for line in lines)
    return "\n".join(line for lines in out.values() for line in lines)


@pytest.mark.parametrize(("shall", "told"), [
    ({"shop": CONF}, ""),
    ({"shop": f"{CONF}clock = local\n"}, "vm/shop.yml: key clock, value 'local': expected utc or localtime"),
    ({"shop": f"{CONF}mac = {derived_mac('web1', 0)}\n"}, "vm/shop.yml: key mac, value '02:9f:a5:47:ed:00': expected an"
     " address of its own, not that of web1"),
    ({"shop": f"{CONF}identity = {identity('web1')}\n"}, f"vm/shop.yml: key identity, value '{identity('web1')}':"
     " expected a UUID of its own, not that of web1"),
    ({"web1": f"{CONF}mac = {derived_mac('web2', 0)}\n"}, "vm/web1.yml: key mac, value '02:06:ac:16:57:00': expected an"
     " address of its own, not that of web2"),
    ({"shop": f"{CONF}mac = {derived_mac('web1', 0)}\n", "web1": f"{CONF}clock = utc\n"}, "vm/shop.yml: key mac, value"
     " '02:9f:a5:47:ed:00': expected an address of its own, not that of web1"),
    ({"web2": f"{CONF}vnc = 127.0.0.1:1\n", "shop": f"{CONF}vnc = '0.0.0.0:1,password=on'\n"}, "vm/shop.yml: key vnc,"
     " value '0.0.0.0:1,password=on': expected a display of its own, not that of web2"),
    ({"web2": f"{CONF}vnc = socket\n", "shop": f"{CONF}vnc = socket\n"}, ""),
    ({"shop": CONF.replace("node1", "node3")}, "vm/shop.yml: key node, value 'node3': expected node1 or node2"),
    ({"shop": CONF.replace("node1", "Node1").replace("br0", '"br0,br20"')}, "vm/shop.yml: key bridge, value 'br0,br20':"
     " expected one or more names of bridges\nvm/shop.yml: key node, value 'Node1': expected node1 or node2"),
])
def test_what_the_node_s_reader_refuses(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shall: dict[str, str],
                                        told: str) -> None:
    monkeypatch.setenv("KC_NODE", "node1")
    assert refused(tmp_path, shall) == told


def test_guests_that_have_one_uuid_already_may_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is all that a licence knows a guest by; a third one gets another."""
    monkeypatch.setenv("KC_NODE", "node1")
    twin = f"{CONF}identity = web1\nmac = 02:00:00:00:00:01\n"
    (tmp_path / "vm").mkdir()
    (tmp_path / "vm/twin.conf").write_text(twin)
    assert refused(tmp_path, {"twin": f"{twin}order = 7\n", "web1": f"{CONF}order = 8\n"}) == ""
    third = refused(tmp_path, {"shop": twin.replace("01", "02")})
    assert third == "vm/shop.yml: key identity, value 'web1': expected a UUID of its own, not that of twin"


def test_a_renamed_vm_is_not_its_own_twin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_NODE", "node1")
    assert refused(tmp_path, {"shop": f"{CONF}identity = web1\n"}, ("web1",)) == ""


def test_whoever_is_not_managed_is_refused_whatever_is_said(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_NODE", "node1")
    monkeypatch.setattr("kisscluster.base.config.load_vms", lambda _: ([], ["why"]))
    assert refused(tmp_path, {"shop": CONF}) == "vm/shop.yml: could not be managed: why"


def test_who_is_refused_keeps_its_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """And with it its address, which nobody else gets."""
    monkeypatch.setenv("KC_NODE", "node1")
    mac = derived_mac("web1", 0)
    shall = {"web1": f"{CONF}mac = 02:00:00:00:00:01\nclock = local\n", "shop": f"{CONF}mac = {mac}\n"}
    assert refused(tmp_path, shall).split("\n") == [
        "vm/web1.yml: key clock, value 'local': expected utc or localtime",
        f"vm/shop.yml: key mac, value '{mac}': expected an address of its own, not that of web1"]


def test_what_a_node_lacks_is_told_beside_other_mistakes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    check = modules()["check"]
    (tmp_path / "br0/bridge").mkdir(parents=True)
    monkeypatch.setattr(check, "NETWORKS", str(tmp_path))
    monkeypatch.setattr(check, "refused_texts", lambda _: {})
    wrong = ["vm/a.yml: key disks: missing"]
    given = {"mistakes": {"vm/a.yml": wrong}, "asks": {"a": {"bridge": ["br0", "br7"]}}, "vms": [], "absent": [],
             "common": {}, "node": "node1", "look": {"machine": {}}}
    told, _ = check.judged(SimpleNamespace(params=given), None)
    more = "vm/a.yml: key bridge, value 'br7': expected a bridge of node1, which has br0"
    assert told == {"vm/a.yml": [*wrong, more]}


def test_what_defaults_say_is_told_there() -> None:
    lines = [f"vm/{vm}.yml: key cpus, value 0: expected more" for vm in ("a", "c")]
    assert [reader.at_its_file(line, {"a": ["cpus"]}) for line in lines] == [
        "defaults.yml: key cpus, value 0: expected more", lines[1]]


def test_what_is_told_of_a_key_is_told_once() -> None:
    """By the first who found it: YAML's own numbers mean nothing to who wrote an address."""
    told = ["vm/a.yml: key mac: YAML takes it for a number", "vm/Ü Ö.yml: expected another name", "vm/b.yml: line 2"]
    more = ["vm/a.yml: key mac, value '41': expected an address", "vm/Ü Ö.yml: key file name, value 'Ü': expected more"]
    new = ["vm/a.yml: key cpus, value 0: expected more", "vm/c.yml: key mac, value '41': expected an address"]
    assert reader.news([*more, *new], told) == new


# DRBD's files


def template() -> str:
    return str(written.options_of(text("ansible/roles/vms/templates/resource.res.j2")))


def test_what_the_collection_wrote_is_known() -> None:
    """With the template of now, and those before."""
    released = (SAMPLES / "web1.res").read_text()
    assert written.is_ours(released, written.FORMER)
    new = released.partition("{")[0] + "{" + template() + "volume" + released.partition("volume")[2]
    assert written.is_ours(f"# a comment\n{new}", [template()])
    assert not written.is_ours(new.replace("disk {", "disk { al-extents 257;"), [template()])


def resource_file(node: str, thin: dict[str, list[int]], before: dict[str, dict[str, list[int]]], was: str = "") -> str:
    """As written on that node. `thin`: the volumes of each node that is reached; `before`: by the present files."""
    jinja2 = pytest.importorskip("jinja2")  # as Ansible has it
    disks = [{"volume": volume, "minor": 10 + volume, "path": f"/dev/vg0/web1.{volume}"} for volume in (0, 1)]
    source = text("ansible/roles/vms/templates/resource.res.j2")
    hosts = {name: {"vms_check": {"thin": {"web1": volumes}}} for name, volumes in thin.items()}
    return str(jinja2.Environment(trim_blocks=True, autoescape=False).from_string(source).render(
        vms_vm={"name": "web1", "was": was, "port": 7790, "disks": disks}, hostvars=hosts, vms_nodes=list(thin),
        vms_look={"storage": {"node1": "10.0.0.1", "node2": "10.0.0.2"}, "thin": before}, **hosts[node]))


@pytest.mark.parametrize(("first", "second"), [([], []), ([1], []), ([0, 1], [1])])
def test_both_nodes_get_one_file_with_the_thin_volumes_of_each(first: list[int], second: list[int]) -> None:
    """drbdadm ignores a volume's options outside of `on`. The file of an earlier release is written anew."""
    thin = {"node1": first, "node2": second}
    said = resource_file("node1", thin, {})
    assert said == resource_file("node2", thin, {})
    option = "disk discard-zeroes-if-aligned"
    assert {key: value for key, value in options(said).items() if key.endswith(option)} == {
        f"resource web1 {option}": "no",
        **{f"resource web1 on {node} volume {volume} {option}": "yes" for node in thin for volume in thin[node]}}
    assert written.is_ours(said, [template()]) and not written.is_ours(said, written.FORMER)


@pytest.mark.parametrize("was", ["", "old"])
def test_a_node_that_is_not_reached_keeps_its_thin_volumes(was: str) -> None:
    dumped = f"""<config><resource name="{was or 'web1'}"><host name="node1"><volume vnr="1"/></host><host name="node2">
<volume vnr="0"/><volume vnr="1"><section name="disk"><option name="discard-zeroes-if-aligned" value="yes"/></section>
</volume></host></resource></config>"""
    alone = resource_file("node1", {"node1": []}, loaded("node").thin(dumped), was)
    assert alone == resource_file("node1", {"node1": [], "node2": [1]}, {})


ADDRESSES = ["10.0.0.1", "10.0.0.2"]
BY_HAND = """resource web1 {{
  protocol C;
  disk {{ {more}fencing resource-and-stonith; on-io-error detach; }}
  volume 0 {{ device minor 10; disk /dev/vg0/web1; meta-disk {meta}; }}
  on node1 {{ address 10.0.0.1:7790; }}
  on node2 {{ address 10.0.0.2:7790; }}
}}
"""


@pytest.mark.parametrize(("source", "beyond"), [
    (BY_HAND.format(more="", meta="internal"), []),
    (BY_HAND.format(more="al-extents 257; ", meta="/dev/vg0/meta"), ["disk al-extents 257", "meta-disk /dev/vg0/meta"]),
    (BY_HAND.format(more="", meta="internal").replace("volume 0 {", "volume 0 { disk { disk-flushes no; }"),
     ["disk disk-flushes no"]),  # which drbdadm leaves out of what it dumps
    (BY_HAND.format(more="", meta="internal") * 2, ["resource web1"]),
    (BY_HAND.format(more="", meta="internal").replace("10.0.0.2", "10.0.1.2"), ["address 10.0.1.2:7790"]),
    ('resource web1 { handlers { fence-peer "/bin/mine; #1"; } }', ['handlers fence-peer "/bin/mine; #1"']),
])
def test_what_only_a_person_s_file_says(source: str, beyond: list[str]) -> None:
    assert not written.is_ours(source, written.FORMER)
    assert written.beyond(source, written.FORMER, ADDRESSES) == beyond


def dump(file: Path, meta: str) -> str:
    return f"""<config file="/etc/drbd.conf"><resource name="web1" conf-file-line="{file}:7"><host name="node1">
<volume vnr="0"><device minor="10"/><disk>/dev/vg0/web1</disk><meta-disk>{meta}</meta-disk></volume></host></resource>
</config>"""


def test_resources_that_a_person_made(tmp_path: Path) -> None:
    file, other = tmp_path / "web1.res", tmp_path / "other.conf"
    file.write_text((SAMPLES / "web1.res").read_text())
    assert written.made_by_hand(dump(file, "internal"), written.FORMER, ADDRESSES, f"{tmp_path}/") == {}
    file.write_text(BY_HAND.format(more="al-extents 257; ", meta="/dev/vg0/meta"))
    assert written.made_by_hand(dump(file, "/dev/vg0/meta"), written.FORMER, ADDRESSES, str(tmp_path)) == {
        "web1": {"beyond": ["disk al-extents 257", "meta-disk /dev/vg0/meta"], "apart": [0]}}
    other.touch()
    found = written.made_by_hand(dump(other, "internal"), written.FORMER, ADDRESSES, str(tmp_path))
    assert found["web1"]["beyond"] == [f"all of it, in {other}"]


# Disks


class Lvm:
    """One volume group of 100 extents, 20 of them free."""

    def get_bin_path(self, program: str) -> str:
        return f"/sbin/{program}"

    def run_command(self, argv: list[str], check_rc: bool) -> tuple[int, str, str]:
        extent = 1 << 22
        rows = {"lvs": f"  /dev/vg0/web1|{40 * extent}|{extent}|kisscluster|\n  /dev/vg0/thin|{extent}|{extent}||p\n",
                "vgs": f"  vg0|{extent}|{20 * extent}\n"}
        return 0, rows[argv[0]], ""


@pytest.mark.parametrize(("asked", "told"), [
    ([("/dev/vg0/web1", 40, True)], [""]),
    ([("/dev/vg0/web1", 39, True)], ["never made smaller"]),
    ([("/dev/vg0/web1", 60, True), ("/dev/vg0/new", 1, False)], ["", "has 0 MiB left, but 4 MiB are needed"]),
    ([("/dev/vg0/new", 21, False), ("/dev/vg0/more", 20, False)], ["has 80 MiB left, but 84 MiB are needed", ""]),
    ([("/dev/vg0/thin", 99, True)], [""]), ([("/dev/vg0/thin", 1, False)], ["is not a guest's disk"]),
    ([("/dev/vg1/new", 1, False)], ["no volume group vg1"]), ([("/dev/sdz9", 1, True)], ["no volume group sdz9"]),
])
def test_room_for_disks(asked: list[tuple[str, int, bool]], told: list[str]) -> None:
    room: Any = volumes.Room(Lvm())
    for (path, extents, known), why in zip(asked, told, strict=True):
        said = room.wrong(path, extents << 22, known)
        assert why in said and bool(why) == bool(said)


@pytest.mark.parametrize(("remove", "told"), [(False, "has 80 MiB left"), (True, "")])
def test_what_a_removed_guest_leaves_is_free_for_a_new_one(remove: bool, told: str) -> None:
    room: Any = volumes.Room(Lvm())
    disks = [{"path": "/dev/vg0/web1"}, {"path": "/dev/vg0/thin"}]
    assert modules()["check"].to_be_removed(room, {"name": "web1", "remove_disks": remove, "disks": disks}) == []
    said = room.wrong("/dev/vg0/new", 60 << 22, False)
    assert told in said and bool(told) == bool(said)


def test_room_for_files(tmp_path: Path) -> None:
    room = volumes.Room(None)
    (tmp_path / "web1").write_bytes(bytes(3 << 20))
    assert room.wrong(f"{tmp_path}/web1", 4 << 20, True) == room.wrong(f"{tmp_path}/new", 1 << 20, False) == ""
    assert "never made smaller" in room.wrong(f"{tmp_path}/web1", 2 << 20, True)
    assert "MiB in total" in room.wrong(f"{tmp_path}/new", 1 << 60, False)
    assert room.wrong(f"{tmp_path}/none/new", 1, False) == f"no directory {tmp_path}/none"


# Both together


class Node:
    """node1 as the module check finds it; DRBD has data on each disk."""

    def __init__(self, look: dict[str, Any], elsewhere: dict[str, Any]) -> None:
        self.params = {"look": {"resources": {}, "by_hand": {}, **look}, "node": "node1", "by_hand": elsewhere}

    def run_command(self, argv: list[str]) -> tuple[int, str, str]:
        return (0, "8BA28BBB02A47A1E:0:0:0:1:1\n", "") if argv[:2] == ["drbdadm", "get-gi"] else (1, "", "")


@pytest.mark.parametrize(("beyond", "here", "was", "disks", "told"), [
    (["disk al-extents 7"], True, "", 1, "kept"),
    (["disk al-extents 7"], True, "", 2, "vm/web1.yml: key disks, value ['1M', '1M']: /etc/drbd.d/web1.res has settings"
     " that kc-configure does not know (disk al-extents 7): add the new volume to that file, on both nodes"),
    (["disk al-extents 7"], True, "old", 1, "vm/web1.yml: key was, value 'old': /etc/drbd.d/old.res has settings"),
    (["disk al-extents 7"], False, "", 1, "vm/web1.yml: /etc/drbd.d/web1.res is missing on node1: copy it"),
    ([], True, "", 1, "kept"), ([], True, "", 2, ""), ([], True, "old", 1, ""), ([], False, "", 1, ""),
])
def test_a_person_s_resource_is_kept_or_refused_or_loses_nothing(
        tmp_path: Path, beyond: list[str], here: bool, was: str, disks: int, told: str) -> None:
    name, path = was or "web1", f"{tmp_path}/disk"
    by_hand = {name: {"beyond": beyond, "apart": []}}
    resources = {name: {"port": 7790, "disks": [{"minor": 10, "path": path}]}}
    node = Node({"resources": resources, "by_hand": by_hand} if here else {}, by_hand)
    checked = modules()["check"].Disks(node)
    wanted = [{"volume": number, "path": f"{path}{number}", "size": 1 << 20, "whole": 1 << 20}
              for number in range(disks)]
    vm = {"name": "web1", "was": was, "disks": wanted, "sizes": ["1M"] * disks, "pool": str(tmp_path), "asks": {},
          "copies": []}
    said = "\n".join(checked.wrong(vm))
    assert checked.kept == (["web1"] if told == "kept" else [])
    assert said.startswith(told) if told not in ("", "kept") else not said


class Given(Lvm):
    """node1 where a person made the volumes web1 and thin: DRBD has data on web1 alone."""

    params: ClassVar = {"node": "node1", "by_hand": {}, "look": {
        "vms": [], "by_hand": {}, "resources": {"web1": {"disks": [{}]}, "thin": {"disks": [{}]}}}}

    def run_command(self, argv: list[str], check_rc: bool = False) -> tuple[int, str, str]:
        if argv[0] != "drbdadm":
            status, said, talk = super().run_command(argv, check_rc)
            return status, said.replace("kisscluster", "mine").replace(f"{40 << 22}", f"{1 << 22}"), talk
        return (0, "8BA28BBB02A47A1E:0:0:0:1:1\n", "") if argv[1:] == ["get-gi", "web1/0"] else (
            1, "", "No valid meta data found")


@pytest.mark.parametrize(("name", "image", "told"), [
    ("web1", "", ""), ("thin", "", "vm/thin.yml: DRBD finds no meta-data on node1: drbdadm create-md thin/0"),
    ("web1", "/srv/a.img", "vm/web1.yml: key import, value '/srv/a.img': this disk of web1 was set up by hand"),
])
def test_a_disk_that_a_person_gave_to_drbd_is_never_taken_for_empty(name: str, image: str, told: str) -> None:
    """Also where its resource says just what ours would."""
    (vm,) = plan({name: {"node": "node1", "memory": 64, "cpus": 1, "bridge": "br0", "pool": "vg0", "disks": ["3M"],
                         **({"import": image} if image else {})}}).vms
    checked = modules()["check"].Disks(Given())
    said = "\n".join(checked.wrong(vm))
    assert said.startswith(told) and bool(said) == bool(told) and checked.theirs == {name: [0]}


# What a definition says and hardly means


class Folder:
    """node1, whose folder has a definition of web1; that of gone is not among the files any more."""

    def __init__(self, folder: Path, *defined: str) -> None:
        (folder / "vm").mkdir()
        for vm in ("web1", "gone"):
            (folder / f"vm/{vm}.conf").write_text(f"{CONF}hardware = 2\n")
        self.params = {"config": f"{folder}/kisscluster.conf", "defined": defined, "known": ["web1", "gone"],
                       "look": {"vms": ["gone", "web1"], "resources": {"half": {}}}}


@pytest.mark.parametrize(("name", "text", "defined", "told"), [
    ("shop", f"{CONF}hardware = 3\n", ["shop", "web1"], "add was: gone to rename it, or restore vm/gone.yml"),
    ("shop", CONF, ["shop", "web1", "gone"], ""), ("half", CONF, ["half", "web1"], ""),
    ("shop", f"{CONF}clock = utc\n", ["shop", "web1"], ""), ("web1", CONF, ["web1"], ""),
])
def test_a_file_that_only_got_another_name_makes_no_new_guest(tmp_path: Path, name: str, text: str, defined: list[str],
                                                              told: str) -> None:
    said = modules()["check"].another_name(Folder(tmp_path, *defined), {"name": name, "text": text, "renamed": False})
    assert told in "".join(said) and bool(said) == bool(told)


def test_a_guest_made_by_hand_has_lost_no_definition(tmp_path: Path) -> None:
    module = Folder(tmp_path, "shop", "web1")
    module.params["known"] = ["web1"]
    assert not modules()["check"].another_name(module, {"name": "shop", "text": CONF, "renamed": False})


def test_what_is_meant_otherwise_is_refused_where_something_is_done_by_it() -> None:
    misread = modules()["check"].misread
    vm = {"name": "web1", "doubts": {"cpus": "value 010", "disks": "stands twice"}}
    cpus, disks = "vm/web1.yml: key cpus, value 010", "vm/web1.yml: key disks, stands twice"
    assert misread(vm, True) == ([cpus, disks], []) and misread(vm, False) == ([disks], [cpus])


# What a new guest is filled from


@pytest.fixture
def images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Images as people bring them, made by the real qemu-img."""
    monkeypatch.chdir(tmp_path)
    for line in ("create -q -f raw disk.raw 1M", "create -q -f qcow2 disk.qcow2 1M",
                 "create -q -f qcow2 large.qcow2 9M", "create -q -f qcow2 -b disk.qcow2 -F qcow2 top.qcow2"):
        subprocess.run(["qemu-img", *line.split()], check=True)
    (tmp_path / "disk.raw").write_bytes((bytes(510) + b"\x55\xaa").ljust(1 << 20, b"\0"))
    (tmp_path / "top.qcow2").rename(tmp_path / "alone.qcow2")
    subprocess.run(["qemu-img", "rebase", "-u", "-b", "/none/base.qcow2", "-F", "qcow2", "alone.qcow2"], check=True)
    (tmp_path / "disk.img").write_bytes((tmp_path / "disk.qcow2").read_bytes())
    sizes = (("new.fd", 540672, 540672), ("old.fd", 131072, 131072), ("old-volume", 131072, 4 << 20))
    for name, length, whole in sizes:
        head = bytes(32) + length.to_bytes(8, "little") + b"_FVH"
        (tmp_path / name).write_bytes(head.ljust(whole, b"\xff"))
    (tmp_path / "new-volume").write_bytes((tmp_path / "new.fd").read_bytes().ljust(4 << 20, b"\0"))
    (tmp_path / "tpm").write_bytes(b"nilmptws".ljust(4 << 20, b"\0"))
    return tmp_path


class Home:
    """node1, where a guest is new."""

    params: ClassVar = {"look": {"vms": []}, "node": "node1", "common": {}, "lib": str(ROOT / "lib")}


@pytest.mark.parametrize(("said", "told"), [
    ({"import": "disk.raw"}, ""), ({"import": "disk.qcow2"}, ""), ({"import": "disk.img"}, ""),
    ({"import": {"file": "disk.img", "format": "raw"}}, ""),
    ({"import": {"file": "disk.raw", "format": "qcow2"}}, "key import, value '{0}/disk.raw': it is not in the format "),
    ({"import": "large.qcow2"}, "key disks, value ['1M']: {0}/large.qcow2 has 9 MiB, but its disk only 1 MiB"),
    ({"import": "alone.qcow2"}, "key import, value '{0}/alone.qcow2': it needs /none/base.qcow2, which is in "),
    ({"import": "none.raw"}, "key import, value '{0}/none.raw': no such file on node1"),
    ({"nvram": "new.fd"}, ""), ({"nvram": "new-volume"}, ""),
    ({"nvram": "old.fd"}, "key nvram, value '{0}/old.fd': expected UEFI variables of the 4 MB firmware"),
    ({"nvram": "old-volume"}, "key nvram, value '{0}/old-volume': expected UEFI variables of the 4 MB firmware"),
    ({"tpm_state": "tpm"}, ""),
    ({"tpm_state": "new.fd"}, "key tpm_state, value '{0}/new.fd': expected the state of a TPM"),
])
def test_files_that_cannot_fill_a_new_guest(images: Path, said: dict[str, Any], told: str) -> None:
    def here(value: Any) -> Any:
        return {**value, "file": f"{images}/{value['file']}"} if isinstance(value, dict) else f"{images}/{value}"

    values = {"node": "node1", "memory": 64, "cpus": 1, "bridge": "br0", "pool": "vg0", "disks": ["1M"],
              "firmware": "uefi", "tpm": True, "import": "disk.raw", **said}
    (vm,) = plan({"web1": {**values, **{key: here(values[key]) for key in ("import", *said)}}}).vms
    wrong = modules()["check"].missing_files(Home(), vm)
    assert [line[: len(f"vm/web1.yml: {told.format(images)}")] for line in wrong] == (
        [f"vm/web1.yml: {told.format(images)}"] if told else [])


def test_no_guest_starts_from_half_an_image(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its copy has failed, and then its file names none any more."""
    check = modules()["check"]
    monkeypatch.setattr(check, "IMPORT_FILE", f"{tmp_path}/import.")
    values = {"node": "node1", "memory": 64, "cpus": 1, "bridge": "br0", "pool": "vg0", "disks": ["1M"]}
    (vm,) = plan({"web1": values}).vms
    assert check.missing_files(Home(), vm) == []
    (tmp_path / "import.web1").touch()
    (told,) = check.missing_files(Home(), vm)
    assert told.startswith("vm/web1.yml: key import, missing: its disks hold only part of an image")


def test_the_secret_is_written_as_the_heartbeat_takes_it(tmp_path: Path) -> None:
    tasks = yaml.safe_load((ROOT / "ansible/roles/kisscluster/tasks/configure.yml").read_text())
    [copy] = [task["ansible.builtin.copy"] for task in tasks if task["name"] == "Install the secret on both nodes"]
    (tmp_path / "secret").write_text("0" * 64)
    (tmp_path / "secret").chmod(int(copy["mode"], 8))
    assert read_secret(str(tmp_path / "secret")) == b"0" * 64
