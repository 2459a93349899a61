"""DRBD's options for speed: an upgrade adds those of a new installation, and keeps all that a file has."""

import os
import re
from pathlib import Path
from typing import Any
from unittest import mock

import jinja2
import pytest
import yaml

from kisscluster.cluster.decide.drbd_config import common_options, options
from tests.lab.drbd_common import installed, of_version_0_3
from tests.released.offer import COLLECTION, modules

SPEED = modules()["drbd_speed"]
EXTENTS, BUFFERS = "common disk al-extents", "common net max-buffers"
DEBIAN = """\
global {
\tusage-count no;
}
common {
\thandlers {
\t\t# local-io-error "echo o > /proc/sysrq-trigger ; halt -f";
\t}
\tdisk {
\t\t# disk-drain md-flushes resync-rate resync-after al-extents
\t}
\tnet {
\t\t# protocol timeout max-epoch-size max-buffers
\t}
}
"""


@pytest.mark.parametrize(("cable", "buffers"), [(12, "2048"), (125, "8000"), (312, "19968"), (1250, "32768")])
def test_upgraded_pair_gets_the_same_drbd_speed_options_as_a_new_installation(cable: int, buffers: str) -> None:
    old, new = of_version_0_3(cable), options(installed(cable))
    assert not {EXTENTS, BUFFERS} & options(old).keys()
    assert (new[EXTENTS], new[BUFFERS]) == ("6433", buffers)
    assert options(SPEED.with_speed(old)) == new and SPEED.with_speed(installed(cable)) == installed(cable)


@pytest.mark.parametrize(("text", "buffers"), [
    (DEBIAN, "6400"),
    (DEBIAN.replace("\n", "\r\n"), "6400"),
    ("common{}", "6400"),
    ("global { usage-count no; }\ncommon { disk { c-max-rate 125M; c-min-rate 41M; c-fill-target 1M; } }\n", "8000"),
    ("common # ours {\n{ disk\n{ c-max-rate 1G; } }", "32768"),
    ('common { disk { c-max-rate "204800"; } handlers { split-brain "echo } al-extents 7; #"; } }', "12800"),
    ("# common { disk { al-extents 7; } }\nresource a { disk { al-extents 7; } }\ncommon { }", "6400"),
])
def test_upgrade_adds_only_the_speed_options_to_a_hand_written_drbd_file(text: str, buffers: str) -> None:
    new = SPEED.with_speed(text)
    assert options(new) == options(text) | {EXTENTS: "6433", BUFFERS: buffers} and SPEED.with_speed(new) == new
    assert re.sub(r"( \w+ {)?? (al-extents 6433|max-buffers \d+);(?(1) })", "", new) == text


@pytest.mark.parametrize("section", ["disk", "syncer"])
def test_upgrade_keeps_drbd_speed_options_that_the_administrator_has_set(section: str) -> None:
    own = f"common {{ {section} {{ al-extents 1237; }} net {{ max-buffers 2048; }} }}"
    assert SPEED.with_speed(own) == own


def test_installation_replaces_debians_file_and_is_then_at_rest() -> None:
    assert installed(text=DEBIAN) == installed() == installed(text=installed())
    rates = [options(installed(1250))[f"common disk c-{name}"] for name in ("max-rate", "min-rate", "fill-target")]
    assert rates == ["1250M", "100M", "1M"]


@pytest.mark.parametrize(("reported", "cable"), [
    ("", 125), ("-1", 125), ("10", 125), ("100", 125), ("1000", 125), ("2500", 312), ("100000", 4000)])
def test_link_slower_than_a_gigabit_counts_as_a_gigabit(reported: str, cable: int) -> None:
    template = yaml.safe_load((COLLECTION / "roles/kisscluster/vars/main.yml").read_text())["kisscluster_cable"]
    hosts = {"node1": {"kisscluster_speed": {"stdout": reported}}}
    assert int(jinja2.Template(template).render(hostvars=hosts, kisscluster_first="node1")) == cable


@pytest.mark.parametrize("slow", [1, 12])
def test_installation_replaces_the_rates_that_an_older_release_took_from_a_slow_link(slow: int) -> None:
    assert options(installed(125, text=installed(slow))) == options(installed(125))


def test_rates_that_were_guessed_without_a_cable_follow_the_real_link() -> None:
    assert options(installed(1250, text=installed(125))) == options(installed(1250))
    own = installed(125).replace("41M", "20M")
    assert installed(1250, text=own) == own


@pytest.mark.parametrize(("ours", "own"), [
    ("al-extents 6433;", "al-extents 1237;"), ("max-buffers 8000;", "max-buffers 3000;"),
    ("c-max-rate 125M;", "c-max-rate 60M;"), ("c-min-rate 41M;", "c-min-rate 0;"),
    ("c-max-rate 125M;", "c-max-rate 12M;"),
    ("ping-int 1;", "ping-int 1; sndbuf-size 2M; # K\xf6ln\n"), ("usage-count no;", "usage-count no; minor-count 99;")])
def test_installation_keeps_an_administrators_values(ours: str, own: str) -> None:
    assert ours in installed()
    assert installed(text=(text := installed().replace(ours, own))) == text


@pytest.mark.parametrize("text", [
    "common { net { protocol A; allow-two-primaries; } disk { fencing dont-care; } }",
    "global { minor-count 99; } # no line break",
    'common { handlers { fence-peer "/bin/true"; } net { csums-alg sha1; shared-secret "a;b"; } }'])
def test_installation_sets_the_needed_and_the_agreed_options_in_a_hand_written_file(text: str) -> None:
    assert common_options(installed(text=text)) == common_options(installed())


def run(file: Path, check_mode: bool = False, refusal: str = "") -> dict[str, Any]:
    """The module's result. `refusal`: drbdadm's message."""
    module = mock.Mock(params={"path": str(file)}, check_mode=check_mode, atomic_move=os.rename)
    module.run_command.return_value = (10 if refusal else 0, "", refusal)
    module.exit_json.side_effect = module.fail_json.side_effect = SystemExit
    with mock.patch.object(SPEED, "AnsibleModule", return_value=module), pytest.raises(SystemExit):
        SPEED.main()
    return dict((module.fail_json.call_args or module.exit_json.call_args).kwargs)


def test_drbds_common_file_is_rewritten_only_once_and_only_if_drbdadm_accepts_the_result(tmp_path: Path) -> None:
    file, link, text = tmp_path / "file", tmp_path / "link", b"# K\xf6ln\n" + DEBIAN.encode()
    file.write_bytes(text)
    link.symlink_to(file)
    assert run(link, check_mode=True)["changed"] and "Parse error" in run(link, refusal="Parse error")["msg"]
    assert file.read_bytes() == text
    assert run(link)["changed"] and link.is_symlink() and file.read_bytes().startswith(b"# K\xf6ln\n")
    assert run(link) == {"changed": False, "al_extents": "6433", "csums_alg": "", "skipped_because": ""}


def test_speed_options_are_not_added_if_drbds_file_has_no_common_section(tmp_path: Path) -> None:
    """It may be in /etc/drbd.conf."""
    file = tmp_path / "global_common.conf"
    assert not run(file)["changed"] and not file.exists()
    file.write_text("global { usage-count no; }\n")
    assert run(file)["skipped_because"] == f"{file} has no section common"
    assert file.read_text() == "global { usage-count no; }\n"


def test_neither_the_draft_nor_an_error_shows_drbds_secret(tmp_path: Path) -> None:
    file, draft = tmp_path / "file", tmp_path / ".file.new"
    file.write_text('common { net { shared-secret "sesame"; } }')
    draft.touch(0o644)
    message = run(file, refusal="Parse error: got 'sesame'")["msg"]
    assert "Parse error" in message and "sesame" not in message
    assert draft.stat().st_mode & 0o777 == 0o600
