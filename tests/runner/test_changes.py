"""A release runs the parts of `make worlds` that its changes concern, and always the upgrade."""

import re
import subprocess

import pytest

from tests.lab import build, history, package
from tests.lint.project import ROOT
from tests.runner import changes, worlds

UPGRADES = ["tests/container/test_upgrade_from_release.py", "tests/container/test_upgrade_playbook.py"]
FILES = [*UPGRADES, "tests/container/test_drill.py", "tests/virtual/test_drill.py"]


@pytest.mark.parametrize("path", [
    "lib/kisscluster/cluster/decide/plan.py", "lib/kisscluster/base/cli.py", "lib/kisscluster/new/tool.py",
    "lib/kisscluster/monitoring/status/room.py", "systemd/kc-vm@.service", "debian/kisscluster.postinst", "Makefile",
    "ansible/plugins/module_utils/drbd_config.py", "tests/lab/virtual.py", "tests/scenarios/new.scenario"])
def test_change_to_the_core_or_to_an_unknown_path_concerns_all_parts(path):
    assert changes.concerned_by(path) == set(worlds.NAMED)


@pytest.mark.parametrize(("path", "parts"), [
    ("tests/virtual/test_scenarios.py", {"scenarios"}), ("tests/container/test_drill.py", {"containers"}),
    ("man/kc-log.8", {"commands"}), ("docs/replace.md", set(worlds.NAMED) - {"scenarios"})])
def test_change_to_a_test_or_a_page_concerns_the_parts_that_use_it(path, parts):
    assert changes.concerned_by(path) == parts


def test_no_part_is_left_out_for_a_command_that_its_tests_call():
    texts = dict.fromkeys(worlds.NAMED, "")
    for file in [*ROOT.glob("tests/virtual/test_*.py"), *ROOT.glob("tests/container/test_*.py")]:
        texts[worlds.named_part(str(file.relative_to(ROOT)))] += file.read_text()
    for file in ROOT.glob("tests/scenarios/*.scenario"):
        texts["scenarios"] += file.read_text()
    for script in ROOT.glob("bin/kc-*"):
        if module := re.search(r'^run\("([\w.]+)"', script.read_text(), re.M):
            callers = {name for name, text in texts.items() if re.search(rf"{script.name}\b", text)}
            assert callers <= changes.concerned_by(f"lib/kisscluster/{module[1].replace('.', '/')}.py"), script.name


@pytest.fixture
def released(tmp_path, monkeypatch):
    """A checkout whose only commit is the last release."""
    def git(*arguments):
        return subprocess.check_output(["git", "-c", "user.name=a", "-c", "user.email=a@b", *arguments], cwd=tmp_path)

    for name in [*FILES, "lib/kisscluster/launch.py"]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text((ROOT / name).read_text())
    for step in (["init", "-q"], ["add", "."], ["commit", "-qm", "release"]):
        git(*step)
    commit = git("rev-parse", "--short", "HEAD").decode().strip()
    monkeypatch.setattr(build, "CHECKOUT", tmp_path)
    monkeypatch.setattr(history, "FIRST_RELEASE", commit)
    monkeypatch.setattr(package, "RELEASED", (commit,))
    return git


def test_release_runs_the_upgrade_and_the_parts_that_its_changes_concern(released, tmp_path, capsys):
    assert changes.choose(FILES) == UPGRADES
    assert "kernel         is left out" in capsys.readouterr().out
    (tmp_path / "tests/virtual/test_new.py").touch()
    assert changes.choose(FILES) == [*UPGRADES, "tests/virtual/test_drill.py"]
    assert "kernel         runs for tests/virtual/test_new.py\n" in capsys.readouterr().out
    (tmp_path / "man").mkdir()
    released("mv", "lib/kisscluster/launch.py", "man/launch.8")
    released("commit", "-qm", "a file leaves the core")
    assert changes.choose(FILES) == FILES
