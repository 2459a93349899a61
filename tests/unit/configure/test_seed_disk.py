"""The entry cloud_init, from a definition to the disk. cloud-localds is real."""

import base64
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from kisscluster.backup.new_definition import WITH_VALUE
from kisscluster.backup.store import saved_definition
from kisscluster.base.config import derived_mac, parse_vm
from kisscluster.configure import seed_disk
from tests.lab.host import require
from tests.unit.configure.model import Node, Pair
from tests.unit.configure.planned import WEB, definition_errors, planned, refusal

LAN = {"address": "192.0.2.30/24", "gateway": "192.0.2.1"}


def key(comment: str) -> str:
    data = b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + comment.encode().ljust(32)[:32]
    return f"ssh-ed25519 {base64.b64encode(data).decode()} {comment}"


def put(node: Node, path: str, *lines: str) -> None:
    node.file(path).parent.mkdir(parents=True, exist_ok=True)
    node.file(path).write_text("\n".join(lines))


def define(pair: Pair, name: str = "shop", more: str = "", /, **settings: object) -> None:
    require("cloud-localds")
    pair.define(name, more, disks=["1M", "1M"], **{"import": [pair.image("debian"), {"cloud_init": settings}]})


def on_disk(pair: Pair, file: str, name: str = "shop") -> str:
    """From the copy on the other node."""
    disk = pair.node2.file(f"/dev/vg0/{name}.1")
    return subprocess.check_output(["isoinfo", "-R", "-i", disk, "-x", f"/{file}"], text=True)


def test_guest_gets_the_nodes_name_servers_and_only_the_administrators_keys(pair: Pair) -> None:
    unwanted = [key("node1"), key("node2"), f"restrict {key('robot')}", f'from="a" {key("b")}', f"# {key('gone')}"]
    put(pair.node1, "/root/.ssh/authorized_keys", *unwanted, key("desk"))
    put(pair.node1, "/root/.ssh/desk.pub", key("desk"))
    put(pair.node1, "/etc/resolv.conf", "nameserver 127.0.0.53", "nameserver 192.0.2.53")
    for node in pair.nodes:
        put(node, "/root/.ssh/id_ed25519")
        put(node, "/root/.ssh/id_ed25519.pub", key(node.name))
    define(pair, **LAN)
    shown = "address 192.0.2.30/24; gateway 192.0.2.1; name servers 192.0.2.53; ssh keys desk"
    assert f"shop: cloud-init gets, only this once: {shown}" in pair.apply()
    assert yaml.safe_load(on_disk(pair, "meta-data"))["public-keys"] == [key("desk")]
    assert yaml.safe_load(on_disk(pair, "network-config"))["ethernets"] == {"eth0": {
        "match": {"macaddress": derived_mac("shop", 0)},
        "addresses": ["192.0.2.30/24"], "nameservers": {"addresses": ["192.0.2.53"]},
        "routes": [{"to": "0.0.0.0/0", "via": "192.0.2.1"}]}}


def assert_first_card_gets(pair: Pair, address: str) -> None:
    vm = parse_vm("", "shop", pair.node1.conf("shop").encode(), ["node1", "node2"], 1)
    [card] = yaml.safe_load(on_disk(pair, "network-config"))["ethernets"].values()
    assert (card["match"], card["addresses"]) == ({"macaddress": vm.mac[0].lower()}, [address])


@pytest.mark.parametrize("line", [
    "hardware: 1", "slot: [192]", "mac: ['52:54:00:12:34:56']", "mac: ['02:AB:00:00:00:01']"])
def test_address_goes_to_the_first_card_whatever_the_image_calls_it(pair: Pair, line: str) -> None:
    define(pair, "shop", f"{line}\n", ssh_keys=[], **LAN)
    pair.apply()
    assert_first_card_gets(pair, LAN["address"])


def test_steps_in_the_warning_replace_a_guest_with_a_mistyped_address(pair: Pair) -> None:
    define(pair, ssh_keys=[], address="192.0.3.30/24")
    pair.apply()
    define(pair, ssh_keys=[], **LAN)
    assert "discards its data: kc-vm-stop shop; add `state: absent` and `remove_disks: true`; " in str(pair.run())
    for lines in ("state: absent\nremove_disks: true\n", ""):
        define(pair, "shop", lines, ssh_keys=[], **LAN)
        pair.apply()
    assert_first_card_gets(pair, LAN["address"])


@pytest.mark.parametrize("file", ["vm/shop.yml", "defaults.yml"])
def test_repeated_address_refuses_a_new_guest_and_only_warns_about_an_existing_one(pair: Pair, file: str) -> None:
    require("cloud-localds")
    pair.define("shop", disks=["1M", "1M"])
    path, line = pair.folder / file, f"    address: {LAN['address']}\n"
    text = f"{path.read_text()}import:\n- {pair.image('debian')}\n- cloud_init:\n    ssh_keys: []\n{line}"
    error = f"{file}: key import.cloud_init.address, set in line {len(text.splitlines())} and in line"
    path.write_text(text + line)
    assert error in pair.refusal()
    path.write_text(text)
    pair.apply()
    path.write_text(f"{text}{line}order: 7\n")
    assert error in str(pair.run()) and "order = 7" in pair.node1.conf("shop")


def test_text_stays_text_and_the_user_data_are_needed_only_once(pair: Pair) -> None:
    odd, text = key("a: [b] #'\" $(false) %s \\n"), "#cloud-config\npassword: Tr0ub4dor\n"
    (file := pair.base / "user data").write_text(text)
    define(pair, "null", ssh_keys=odd, user_data=str(file))
    assert "Tr0ub4dor" not in f"{pair.run()} {pair.numbers()}"
    meta = yaml.safe_load(on_disk(pair, "meta-data", "null"))
    assert (meta["local-hostname"], meta["public-keys"]) == ("null", [odd])
    assert (on_disk(pair, "user-data", "null"), on_disk(pair, "network-config", "null")) == (text, "")
    file.unlink()
    assert not pair.apply()


def test_later_change_is_reported_and_a_copied_definition_is_refused(pair: Pair) -> None:
    define(pair, ssh_keys=[], **LAN)
    assert "name servers 192.0.2.1; ssh keys none" in pair.apply()[0]
    define(pair, ssh_keys=[key("desk")], **LAN)
    run = pair.run()
    assert not run.rounds and "a change cannot reach shop" in str(run) and "remove_disks: true" in str(run)
    define(pair, "mail", ssh_keys=[], **LAN)
    assert pair.refusal().endswith("expected a free address, but vm/shop.yml has it too")


def test_plan_refuses_a_missing_tool_or_key_and_an_address_that_cannot_work(
        pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    define(pair, address="192.0.2.12/24")
    monkeypatch.setattr(shutil, "which", lambda name: None if name == "cloud-localds" else name)
    errors = pair.refusal()
    for part in ("apt install cloud-image-utils", "ssh_keys, missing", "a node's or the ping address"):
        assert part in errors


@pytest.mark.parametrize(("text", "error"), [
    ("", "no such file on node1"), ("packages: [vim]", "expected a first line"), ("#cloud-config\na: [", "line 2"),
    ("#cloud-config\nusers: [{name: anna}]", "no user would get an ssh key")])
def test_plan_refuses_user_data_that_cloud_init_would_ignore(pair: Pair, text: str, error: str) -> None:
    if text:
        (pair.base / "user").write_text(text)
    define(pair, ssh_keys=[key("desk")], user_data=str(pair.base / "user"))
    assert error in pair.refusal()


def user_data_error(folder: Path, content: bytes, has_keys: bool = True) -> str:
    require("cloud-localds")
    (folder / "user").write_bytes(content)
    return seed_disk.examine("node1", str(folder / "user"), "", has_keys).refusal


@pytest.mark.parametrize(("content", "error"), [
    (b"#cloud-init\na: 1", "a first line"), (b"##template: jinja\n", "a first line"),
    (b"Content-Type: text/cloud-config\n\na: 1", "a first line"), (b"#Cloud-Config\na: [", "line 2"),
    ("#cloud-config\n".encode("utf-8-sig"), "byte order mark"), ("#cloud-config\n".encode("utf-16"), "expected UTF-8"),
    (b"#cloud-config\npassword: !Tr0ub4dor", "line 2"), (b"#cloud-config\npassword: *Tr0ub4dor", "line 2"),
    (b"#cloud-config\npassword: !!int Tr0ub4dor", "expected YAML"), (b"#cloud-config\nusers: []", "ssh key"),
    (b"#cloud-config\nusers: [{name: ops, ssh_authorized_keys: []}]", "no user would get an ssh key"),
    (b"#cloud-config\nssh_authorized_keys:\n", "expected a list"),
    (b"#cloud-config\nnetwork: {version: 2}", "key network")])
def test_error_in_user_data_names_its_cause_and_no_password(tmp_path: Path, content: bytes, error: str) -> None:
    message = user_data_error(tmp_path, content)
    assert error in message and "Tr0ub4dor" not in message


def test_user_data_that_work_are_accepted(tmp_path: Path) -> None:
    for users in (b"[default, {name: anna}]", b"anna, default", b"[{name: default}]", b"[anna]\nuser: ben"):
        assert not user_data_error(tmp_path, b"#cloud-config\r\nusers: " + users)
    for content in (b"#!/bin/sh\r\n", b"#cloud-config-archive\n- a", b"Content-Type: a/b\nMIME-Version: 1.0\n"):
        assert not user_data_error(tmp_path, content)
    assert not user_data_error(tmp_path, b"#cloud-config\nusers: [anna]", has_keys=False)


@pytest.mark.parametrize("line", [
    f"ssh_authorized_keys: [{key('ops')}]", f"ssh-authorized-keys: [{key('ops')}]", "ssh_import_id: ['gh:ops']"])
def test_user_data_need_no_default_user_if_another_user_has_a_key(tmp_path: Path, line: str) -> None:
    assert not user_data_error(tmp_path, f"#cloud-config\nusers:\n- anna\n- name: ops\n  {line}".encode())


def cloud_guest(**keys: object) -> dict[str, object]:
    entry = {"cloud_init": {"address": LAN["address"], "ssh_keys": []}}
    return {**WEB, "disks": ["20G", "1M"], "import": ["/a", entry], **keys}


def test_empty_list_of_name_servers_is_left_out() -> None:
    rounds = str(planned({"shop": cloud_guest()}).rounds)
    assert LAN["address"] in rounds and "nameservers" not in rounds


def test_entry_does_not_take_a_data_disk() -> None:
    assert "expected 1M in place of 100G" in refusal({"shop": cloud_guest(disks=["20G", "100G", "1M"])})
    assert not refusal({"shop": cloud_guest(disks=["20G", "1M", "100G"])})


def test_address_is_taken_only_on_the_same_first_bridge() -> None:
    assert "has it too" in refusal({"shop": cloud_guest(), "mail": cloud_guest(bridge="br0, br1")})
    assert not refusal({"shop": cloud_guest(), "mail": cloud_guest(bridge=["br1", "br0"])})


def errors_of(*entries: object, disks: int = 3) -> str:
    return definition_errors({**WEB, "disks": ["1M"] * disks, "import": list(entries)})


@pytest.mark.parametrize(("setting", "value"), [
    ("address", "192.0.2.30"), ("address", "192.0.2.300/24"), ("address", "192.0.2.0/24"), ("address", None),
    ("gateway", "192.0.3.1"), ("gateway", "192.0.2.30"), ("gateway", "fe80::1"), ("name_servers", [53]),
    ("address", "192.0.2.30/32"), ("ssh_keys", f"{key('a')} {key('b')}"), ("ssh_keys", f"{key('')}\n{key('b')}"),
    ("ssh_keys", "/root/desk.pub"), ("ssh_keys", [key("")[:-5]]), ("user_data", "shop.user"), ("adress", "")])
def test_wrong_setting_is_named(setting: str, value: object) -> None:
    errors = errors_of("/a", {"cloud_init": {**LAN, setting: value}})
    assert errors.startswith(f"vm/web.yml: key cloud_init.{setting}")


@pytest.mark.parametrize(("entry", "error"), [
    ({"cloud_init": {"user_data": "#cloud-config\npassword: Tr0ub4dor"}}, "absolute path"),
    ({"cloud_init": {"user_data": {"password": "Tr0ub4dor"}}}, "absolute path"),
    ({"cloud-init": {"password": "Tr0ub4dor"}}, "cloud_init: {}"), ("cloud_init", "cloud_init: {}")])
def test_entry_in_another_form_is_explained_without_its_password(entry: object, error: str) -> None:
    errors = errors_of("/a", entry)
    assert error in errors and "Tr0ub4dor" not in errors


def test_error_names_the_right_place_for_the_entry_for_dhcp_and_for_a_key_with_options() -> None:
    assert "key cloud_init: it belongs in import" in definition_errors({**WEB, "cloud_init": LAN})
    assert "omit it for DHCP" in errors_of("/a", {"cloud_init": {"address": "dhcp"}})
    for options in ("cert-authority", 'command="echo a",no-pty'):
        assert "belongs in user_data" in errors_of("/a", {"cloud_init": {"ssh_keys": [f"{options} {key('ca')}"]}})
    assert "the whole line" in errors_of("/a", {"cloud_init": {"ssh_keys": [key("")[:-5]]}})


def test_entry_needs_an_image_before_it_and_a_disk_of_its_own() -> None:
    entry: dict[str, Any] = {"cloud_init": None}
    assert not errors_of("/a", entry)
    assert not errors_of("/a", {"cloud_init": {"address": "2001:db8::30/64", "gateway": "fe80::1"}})
    assert "after the image" in errors_of(entry) and "once" in errors_of("/a", entry, entry)
    assert "a further disk of 1M" in errors_of("/a", entry, disks=1)
    assert "its settings inside it" in errors_of("/a", entry | LAN)
    assert "only with address" in errors_of("/a", {"cloud_init": {"gateway": "192.0.2.1"}})


def test_restore_drops_the_whole_entry() -> None:
    text = "import:\n  - /a\n\n# the seed\n  - cloud_init: {\n      name_servers: [192.0.2.1]\n}\ncpus: 2\n"
    assert WITH_VALUE.sub("", text) == "cpus: 2\n"
    assert WITH_VALUE.sub("", text.replace("\n", "\r\n")) == "cpus: 2\r\n"
    saved = saved_definition.read_keys("defaults.yml", "", text)
    assert yaml.safe_load(saved_definition.defaults(saved, "a backup", [])) == {"cpus": 2}
