"""kc-configure reports a guest whose definition was deleted."""

import subprocess

import pytest

from tests.cli.configure_pair import ConfigurePair, set_outcome

pytestmark = pytest.mark.long


@pytest.mark.hours
def test_deleted_definition_is_reported_with_the_command_that_restores_it(pair: ConfigurePair) -> None:
    """The guest would get no second copy on a new disk. web2 never had a definition."""
    pair.call("kc-configure")
    for text in ("memory: 65\n", "memory: 66\n"):
        pair.define("web1", text)
        assert "web1" not in pair.call("kc-configure").stderr
    (pair.work / "vm/web1.yml").unlink()
    for option in (["--check"], [], []):
        done = pair.call("kc-configure", *option)
        (line,) = done.stderr.splitlines()
        assert done.returncode == 0 and line.startswith("kc-configure: web1: its definition was deleted: "), line
    back = line.partition("to restore the file: ")[2].removesuffix(" && kc-configure")
    subprocess.run(back, shell=True, check=True, capture_output=True)
    assert (pair.work / "vm/web1.yml").read_text() == "memory: 66\n"
    assert not pair.call("kc-configure").stderr


def test_definition_file_that_was_probably_renamed_is_not_reported_as_deleted(pair: ConfigurePair) -> None:
    pair.call("kc-configure")
    pair.git(pair.work, "mv", "vm/web1.yml", "vm/shop.yml")
    for old_names in (["web1"], []):
        set_outcome(pair, 2, refused=["vm/shop.yml"], told=["vm/shop.yml: key was, missing"], old_names=old_names)
        assert ("web1: its definition was deleted" in pair.call("kc-configure").stderr) == (not old_names)
