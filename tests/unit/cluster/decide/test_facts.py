"""The line of the state file `links`."""

from kisscluster.cluster.decide.facts import Links
from tests.unit.facts import DEAD, ISOLATED


def test_network_state_file_is_read_back_unchanged_and_rejected_if_a_field_is_missing_or_wrong() -> None:
    for links in (DEAD, ISOLATED, Links(lan="new", silence=12.5)):
        assert Links.parse(str(links)) == links
    assert Links.parse(str(DEAD).replace("lan=steady", "lan=well")) is None
    assert Links.parse(str(Links()).replace("trace=up ", "")) is None
    assert Links.parse(str(Links()).replace("trace=up", "trace=maybe")) is None
    assert Links.parse("") is None
