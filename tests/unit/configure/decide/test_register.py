"""Names are reused, and git brings old files back: each guest keeps its disks and its own UUID."""

import re
import shutil
from pathlib import Path

import pytest

from kisscluster.base.config_parser import stated
from kisscluster.base.run import Completed
from kisscluster.hypervisor.hardware import identity
from tests.unit.configure.model import Pair

ONE, TWO = "11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"


def uuid(pair: Pair, name: str) -> str:
    assert pair.node1.conf(name) == pair.node2.conf(name) != ""
    return identity(str(stated(pair.node1.conf(name)).get("identity", name)))


def create(pair: Pair, name: str, text: str = "") -> str:
    pair.define(name, text)
    pair.apply()
    return uuid(pair, name)


def rename(pair: Pair, old: str, new: str) -> str:
    pair.undefine(old)
    return create(pair, new, f"was: {old}\n")


def delete(pair: Pair, name: str) -> list[str]:
    """As a user does it, who follows the advice."""
    pair.define(name, state="absent", remove_disks=True)
    if errors := pair.run(check=True).errors:
        pair.define(name, f"state: absent\n{re.findall('remove_disks: [0-9]+$', errors[0])[0]}\n")
    return pair.apply()


def commit(pair: Pair) -> dict[Path, str]:
    return {file: file.read_text() for file in pair.folder.rglob("*.yml")}


def revert(pair: Pair, files: dict[Path, str], pattern: str = "*.yml") -> None:
    for file in pair.folder.rglob(pattern):
        file.unlink()
    for file, text in files.items():
        if file.match(pattern):
            file.write_text(text)


@pytest.mark.parametrize("pattern", ["shop.yml", "*.yml"])
@pytest.mark.parametrize("text", ["", f"identity: {ONE}\n"])
def test_deletion_from_git_spares_the_disks_of_every_later_guest(pair: Pair, pattern: str, text: str) -> None:
    deletions = []
    create(pair, "shop", text)
    for _ in range(2):
        lines = delete(pair, "shop")
        assert not pair.node1.tags and not pair.run().rounds
        deletions.append(commit(pair))
        create(pair, "shop", text)
        for files in deletions:
            revert(pair, files, pattern)
            assert "written for an earlier shop" in pair.refusal()
        assert lines == ["shop: removed, /dev/vg0/shop deleted"]
    pair.node1.start("shop")
    assert "kc-vm-stop" not in pair.refusal()


def test_failed_deletion_no_longer_applies_once_the_guest_is_back(pair: Pair) -> None:
    first = create(pair, "shop")
    pair.define("shop", state="absent", remove_disks=True)
    pair.broken["lvremove"] = Completed(5, "", "in use")
    assert pair.run().errors
    failed = commit(pair)
    assert create(pair, "shop") == first
    revert(pair, failed)
    assert "nothing is deleted" in pair.refusal()


def test_nodes_that_are_replaced_in_turn_still_know_a_deleted_guest(pair: Pair) -> None:
    empty, first = commit(pair), create(pair, "shop")
    delete(pair, "shop")
    revert(pair, empty)
    for node in pair.nodes:
        shutil.rmtree(node.state / "register", ignore_errors=True)
        pair.apply()
    assert create(pair, "shop") != first


def test_new_pair_learns_identities_and_deletions_from_the_definitions(pair: Pair) -> None:
    create(pair, "shop")
    delete(pair, "shop")
    shop, mail = create(pair, "shop"), create(pair, "mail")
    delete(pair, "mail")
    new = Pair(pair.base / "new")
    shutil.copytree(pair.folder, new.folder, dirs_exist_ok=True)
    assert create(new, "mail") != mail and uuid(new, "shop") == shop
    new.define("shop", state="absent", remove_disks=True)
    assert "nothing is deleted" in new.refusal()


def test_guest_that_an_older_release_deleted_is_known_by_its_stop(pair: Pair) -> None:
    (pair.folder / "numbers.yml").write_text("shop: {port: 7790, disks: [{minor: 10, path: /dev/vg0/shop}]}\n")
    pair.node1.mark("words/stopped/shop", "yes 1")
    assert create(pair, "shop") != identity("shop")


@pytest.mark.long
@pytest.mark.parametrize("age", range(4))
@pytest.mark.parametrize("renamed", [False, True])
def test_reused_name_has_its_own_uuid_with_any_older_numbers_file(pair: Pair, renamed: bool, age: int) -> None:
    history = [commit(pair)]
    first = create(pair, "erp")
    history.append(commit(pair))
    if renamed:
        rename(pair, "erp", "erp-old")
    else:
        delete(pair, "erp")
    history.append(commit(pair))
    second = create(pair, "erp")
    history.append(commit(pair))
    revert(pair, history[age], "numbers.yml")
    assert not pair.apply() and uuid(pair, "erp") == second != first
    pair.define("erp", state="absent")
    pair.apply()
    revert(pair, history[age], "numbers.yml")
    assert create(pair, "erp") == second
    delete(pair, "erp")
    revert(pair, history[age], "numbers.yml")
    third = create(pair, "erp")
    assert third not in (first, second) and rename(pair, "erp", "erp-new") == third
    assert not renamed or uuid(pair, "erp-old") == first


def test_definition_can_ask_for_the_identity_of_a_deleted_guest(pair: Pair) -> None:
    first = create(pair, "shop")
    delete(pair, "shop")
    assert create(pair, "shop", "identity: shop\n") == first == create(pair, "shop")


def test_removing_a_mistaken_identity_brings_the_old_one_back(pair: Pair) -> None:
    first = create(pair, "shop")
    assert create(pair, "shop", f"identity: {ONE}\n") == ONE and create(pair, "shop") == first


@pytest.mark.parametrize("pattern", ["vm/*.yml", "*.yml"])
def test_advice_after_a_reverted_rename_renames_the_guest_back(pair: Pair, pattern: str) -> None:
    first, before = create(pair, "mail"), commit(pair)
    rename(pair, "mail", "post")
    revert(pair, before, pattern)
    assert "was: post" in pair.refusal()
    assert create(pair, "mail", "was: post\n") == first
    assert list(pair.node1.up) == ["mail"] and list(pair.node1.tags) == ["/dev/vg0/mail"] and not pair.run().rounds


def test_renaming_and_retiring_in_one_edit_is_refused_and_so_is_the_successor(pair: Pair) -> None:
    create(pair, "mail")
    pair.define("mail-old", was="mail", state="absent")
    pair.define("mail", memory=128)
    assert "mail is not renamed yet" in pair.refusal() and pair.run().refused == ["vm/mail-old.yml", "vm/mail.yml"]


def test_guests_cannot_exchange_their_uuids(pair: Pair) -> None:
    create(pair, "a", f"identity: {ONE}\n")
    create(pair, "b", f"identity: {TWO}\n")
    pair.define("a", identity=TWO)
    pair.define("b", identity=ONE)
    assert "this is the UUID of b, but a would keep its own disks" in pair.refusal()


@pytest.mark.parametrize(("common", "own"), [("state: absent\n", ""), ("remove_disks: true\n", "state: absent\n")])
def test_defaults_cannot_remove_a_guest_or_its_disks(pair: Pair, common: str, own: str) -> None:
    create(pair, "shop")
    (pair.folder / "defaults.yml").write_text(common)
    pair.define("shop", own)
    assert re.fullmatch("defaults.yml: key .*: expected only in the file of the guest .*", pair.refusal())


@pytest.mark.parametrize("is_retired", [False, True])
def test_old_definition_does_not_give_a_deleted_guests_uuid_to_its_successor(pair: Pair, is_retired: bool) -> None:
    create(pair, "shop", f"identity: {ONE}\n")
    first = commit(pair)
    delete(pair, "shop")
    create(pair, "shop")
    if is_retired:
        pair.define("shop", state="absent")
        pair.apply()
    revert(pair, first, "shop.yml")
    assert f"register/uuid.{ONE}" in pair.refusal()
    for node in pair.nodes:
        (node.state / f"register/uuid.{ONE}").unlink()
    pair.apply()
    assert uuid(pair, "shop") == ONE
