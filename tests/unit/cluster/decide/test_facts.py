"""The line of the state file `links`."""

from kisscluster.cluster.decide.facts import Links
from tests.unit.facts import DEAD, ISOLATED


def test_links_line_is_parsed_completely_or_not_at_all() -> None:
    for links in (DEAD, ISOLATED, Links(lan="new", silence=12.5)):
        assert Links.parse(str(links)) == links
    assert Links.parse(str(DEAD).replace("lan=steady", "lan=well")) is None
    assert Links.parse(str(Links()).replace("trace=up ", "")) is None
    assert Links.parse(str(Links()).replace("trace=up", "trace=maybe")) is None
    assert Links.parse("") is None
