"""The filter for DRBD and the owner's global_filter both hold."""

import os
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from tests.lab.setup import LVM as BY_HAND
from tests.released.offer import modules

FILTER = modules()["lvm_filter"]
RELEASED = ("# BEGIN kisscluster\n# what is on DRBD belongs to the guests; a scan would hold it open\n"
            f"{BY_HAND}# END kisscluster\n")
DEBIAN = 'devices {\n\t# Don\'t\n\t# global_filter = [ "a|.*|" ]\n}\n'
OURS = '"r|^/dev/drbd|", "r|^/dev/block/147:|",'


def own(value: str) -> str:
    return f"{DEBIAN}devices {{\n\tglobal_filter = {value}\n}}\n"


@pytest.mark.parametrize(("before", "after"), [
    ("", RELEASED), ("local { }", f"local {{ }}\n{RELEASED}"), (RELEASED, RELEASED), (BY_HAND, BY_HAND)])
def test_node_without_its_own_filter_has_one_for_drbd(before: str, after: str) -> None:
    assert FILTER.wanted({"lvm.conf": DEBIAN, "lvmlocal.conf": before}) == {"lvm.conf": DEBIAN, "lvmlocal.conf": after}


@pytest.mark.parametrize("file", ["lvm.conf", "lvmlocal.conf"])
@pytest.mark.parametrize("hiding", ["", RELEASED, BY_HAND], ids=["new", "released", "by hand"])
@pytest.mark.parametrize(("value", "merged"), [
    ('[ "r|^/dev/sdc|" ]', f'[ {OURS} "r|^/dev/sdc|" ]'), ("'r|sdc|'", f"[ {OURS} 'r|sdc|' ]"),
    ('[ # "a" ]\n"a#sd[ab]#",\n"r|.*|"]', f'[ {OURS} # "a" ]\n"a#sd[ab]#",\n"r|.*|"]')])
def test_owners_filter_begins_with_our_rules_and_is_the_only_one(
        file: str, hiding: str, value: str, merged: str) -> None:
    files = {"lvm.conf": "", "lvmlocal.conf": "", file: own(value)}
    files["lvmlocal.conf"] += hiding
    new = FILTER.wanted(files)
    assert own(merged) in new[file] and "global_filter" not in "".join(new.values()).replace(own(merged), "")
    assert FILTER.wanted(new) == new


def pvs(_: list[str], environ_update: dict[str, str], **__: Any) -> tuple[int, str, str]:
    """The only physical volume is /dev/sdb."""
    folder = Path(environ_update["LVM_SYSTEM_DIR"])
    in_effect = (folder / "lvmlocal.conf").read_bytes() or (folder / "lvm.conf").read_bytes()
    return 0, "" if b"r|sdb|" in in_effect else "  aBc-123 /dev/sdb\n", ""


@pytest.mark.parametrize(("disk", "dry", "left"), [("sdc", False, ""), ("sdc", True, RELEASED),
                                                   ("sdb", False, RELEASED)])
def test_hidden_filter_is_restored_unless_it_rejects_a_disk_in_use(
        tmp_path: Path, disk: str, dry: bool, left: str) -> None:
    (tmp_path / "lvm.conf").write_bytes(b"# B\xfcro\n" + own(f'"r|{disk}|"').encode())
    (tmp_path / "lvmlocal.conf").write_text(RELEASED)
    module = mock.Mock(check_mode=dry, run_command=pvs, atomic_move=os.rename)
    assert bool(FILTER.apply(module, tmp_path)) == (disk == "sdc")
    assert ("it rejects /dev/sdb" in str(module.warn.call_args)) == (disk == "sdb")
    assert (tmp_path / "lvmlocal.conf").read_text() == left
    assert (tmp_path / "lvm.conf").read_bytes().startswith(b"# B\xfcro\n")
