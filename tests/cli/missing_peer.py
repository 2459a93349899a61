"""A node whose peer is not installed yet."""

from tests.cli.node import FakeNode

BLANK = "WFConnection Secondary/Unknown Inconsistent/DUnknown r"


def mark_missing(node: FakeNode, name: str = "node2") -> None:
    node.configure(fence="true")
    file = node.etc / "kisscluster.conf"
    file.write_text(f"missing = {name}\nfence_timeout = 30\n" + file.read_text().replace(
        "10.0.0.1\n", "10.0.0.1\n    fence = true\n"))
