"""Some lives with fixed seeds. `make life` plays random ones."""

import subprocess
import sys

import pytest

from tests.lab.build import CHECKOUT
from tests.life.stories import story
from tests.life.user import User

SEEDS = (1, 2)
FINDINGS: dict[str, str] = {
    "a pair outlives its secret, its name and a machine":
        "create erp; nights 1; replace_machine; nights 1; rename_pair works; nights 1; lose_both_nodes",
    "an old rehearsal does not pass for a restore": "create erp; rehearse; wait 90; rehearse",
    "a rehearsal deletes and hides no backup":
        "create erp; nights 2; rehearse_carelessly 3; lose_both_nodes",
    "missed nights do not apply the brake": "keep 2 0; create erp; nights 1; miss_nights 2; nights 4",
    "a wrong clock brings back no retired guest":
        "create erp; create db; nights 1; retire db; wrong_clock -2; nights 1; lose_both_nodes",
    "a retired guest keeps its retention":
        "keep 1 0; create erp; keep 3 0 erp; nights 1; retire erp; restore erp; nights 1",
    "a wrong date takes the place of no month":
        "keep 1 2; create erp; nights 1; wait 30; nights 1; wrong_clock 400; nights 1",
    "a retired guest gets only its own backup":
        "create erp; nights 1; rename erp db; retire db; restore db; retire db remove; create db; second_pair db; "
        "retire db; restore db",
    "a restored guest knows its backups in an earlier store":
        "create erp; back_up erp; use_store umlaut; nights 1; lose_both_nodes; back_up erp; use_store folder",
    "a restore under a clock that was set back hides no inherited backup":
        "create erp; nights 1; stop erp; nights 1; lose_both_nodes; wrong_clock -30; restore erp node2",
    "a site is lost again before its first night":
        "create erp; create db; nights 1; lose_both_nodes; timer; lose_both_nodes",
    "an interrupted restore continues on a pair with the old secret":
        "create erp; create db; nights 1; lose_both_nodes old-secret interrupted",
    "a system gets the hardware that it ran on":
        "create erp; change_hardware erp disk later; nights 1; stop erp; start erp; restore erp",
    "an urgent guest hides no other, and keeps its months":
        "keep 1 2; create erp; create db; nights 1; lose_both_nodes urgent",
}


def play(option: str) -> None:
    """In a process of its own, because it mounts, and because a fork of pytest is slow."""
    argv = ["env", "PYTHONPATH=lib:.", sys.executable, "-m", "tests.life", option]
    done = subprocess.run(argv, cwd=CHECKOUT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.hours
@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("seed", SEEDS)
def test_site_keeps_its_promises_for_a_whole_life(seed: int) -> None:
    play(f"--seed={seed}")


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("name", FINDINGS)
@pytest.mark.hours
def test_story_of_an_earlier_finding_ends_well(name: str) -> None:
    play(f"--story=use_store folder; {FINDINGS[name]}")


def test_stories_draw_every_step() -> None:
    missing = {name for name in vars(User) if not name.startswith("_")}
    for seed in range(50):
        missing -= {line.split()[0] for line in story(seed)}
        if not missing:
            return
    pytest.fail(f"never drawn: {missing}")
