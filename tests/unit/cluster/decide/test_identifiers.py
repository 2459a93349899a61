"""What the lines of `drbdadm get-gi` tell about a copy."""

import pytest

from kisscluster.cluster.decide.identifiers import Standing, Volume, never_wrote_alone, standing

MIRROR, PRIMARY, CRASHED = "B0:0:A0:0:1:1:0:1:0:0:0", "B1:0:A0:0:1:1:1:1:0:0:0", "B0:0:A0:0:1:1:0:0:0:0:1"
ALONE, OUTDATED = "C1:B0:A0:0:1:1:0:0:0:1:0", "B0:0:A0:0:1:0:0:0:0:0:0"


@pytest.mark.parametrize(("lines", "expected", "never"), [
    ([MIRROR, MIRROR], Standing.MIRROR, True),
    ([MIRROR, PRIMARY], Standing.WAS_PRIMARY, True),
    ([CRASHED], Standing.WAS_PRIMARY, True),
    ([PRIMARY, ALONE], Standing.WROTE_ALONE, False),
    ([MIRROR, OUTDATED], Standing.MIRROR, False),
    ([], Standing.WROTE_ALONE, False),
])
def test_one_volume_is_enough_to_raise_a_doubt(lines, expected, never):
    volumes = [Volume.parse(line) for line in lines]
    assert (standing(volumes), never_wrote_alone(volumes)) == (expected, never)


def test_receiver_of_a_cut_migration_ranks_as_a_mirror_unless_it_wrote_alone():
    assert standing([Volume(1, 0, was_primary=True)], is_arriving=True) == Standing.MIRROR
    assert standing([Volume(1, 2, was_primary=True)], is_arriving=True) == Standing.WROTE_ALONE
