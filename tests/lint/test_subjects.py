"""A chat hook sends only the subject, so that must name the alarm's cause."""

import re
from string import Formatter
from types import SimpleNamespace

import pytest

from kisscluster.base.alarm_catalogue import ALARMS
from kisscluster.base.problem import problem
from kisscluster.monitoring.notify.alarms import Alarm, causes, names
from kisscluster.monitoring.notify.due_messages import PROBLEM
from kisscluster.monitoring.notify.message import ALL_RUN, Message, subject_of

GUESTS = ("accounting crm dc01 dc02 fileserver firewall gitlab intranet mail monitoring nextcloud pbx printserver "
          "proxy shop terminal tickets vpn web1 wiki").split()


def subject(key: str, guests: list[str], end: str) -> str:
    row = ALARMS[key]
    fields = {name: spec for text in row[1:4] for _, name, spec, _ in Formatter().parse(text) if name and name != "vm"}
    values = {name: 30 if spec else name.upper() for name, spec in fields.items()} | {"guests": names(tuple(guests))}
    (cause,) = causes(Alarm((problem(key, guest, **values),), row.level) for guest in guests)
    return subject_of(SimpleNamespace(cluster="head-office"), Message(PROBLEM, cause, 0, 0, guests=end))


@pytest.mark.parametrize("end", [ALL_RUN, f"down: {names(tuple(GUESTS))}"], ids=["all run", "all are down"])
@pytest.mark.parametrize("count", [1, 5, 20])
def test_subject_of_each_alarm_has_its_cause(count: int, end: str) -> None:
    """The cause is the first clause that says more than "not running". A list of guests may be cut off its end."""
    lost = {}
    for key, row in ALARMS.items():
        cause = re.split(r"[:;] | \{guests\}", row.text.removeprefix("not running: "))[0]
        pattern = ".*".join(map(re.escape, re.split(r"\{.*?\}", cause)))
        if not re.search(pattern, found := subject(key, GUESTS[:count], end)) or not found.endswith(end):
            lost[key] = found
    assert not lost


def test_names_give_way_to_the_cause() -> None:
    expected = "head-office: critical: 5 guests: its disk on NODE has failed; all guests run"
    assert subject("disk:replace", GUESTS[:5], ALL_RUN) == expected
