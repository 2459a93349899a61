"""The text of a guest configuration."""

from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from kisscluster.base import config
from kisscluster.base.config_keys import specification
from kisscluster.base.config_parser import parse
from kisscluster.configure.decide import conf_text
from tests.unit.configure.planned import WEB


@given(
    extra=st.text() | st.text("ab'\"\n\t #\\,="),
    bridges=st.lists(st.sampled_from(["br0", "br1", "a.b-c"]), min_size=1, max_size=3),
)
def test_guest_configuration_is_either_refused_or_written_so_that_it_reads_back_unchanged(
        extra: str, bridges: list[str]) -> None:
    text = ""
    with suppress(ValueError):
        text = conf_text.text({**WEB, "bridge": bridges, "extra": extra})
    if text:
        spec = specification(config.VM, optional=config.VM)
        found, errors = parse("web1.conf", text.encode(), spec, config.VM)
        assert (found["extra"], found["bridge"]) == (extra, bridges)
        assert all("as typed in a shell" in line for line in errors)
