"""The README shows kc-status as it is printed."""

import re
import textwrap

from tests.cli.drbd_states import PRIMARY_ALONE
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy
from tests.lint.project import text


def screens(node: FakeNode) -> list[str]:
    """Before and after node2 loses power."""
    make_healthy(node)
    before = node.call("kc-status").stdout
    node.links(DEAD)
    node.facts({"local/running/web2": ""})
    for vm in ("web1", "web2"):
        node.drbd(vm, PRIMARY_ALONE)
    return [before, node.call("kc-status").stdout]


def test_readme_shows_kc_status_exactly_as_it_is_printed(node: FakeNode) -> None:
    shown = re.findall(r"^    # kc-status\n((?:    .*\n)+)", text("README.md"), re.M)
    assert [textwrap.dedent(screen) for screen in shown] == screens(node)
