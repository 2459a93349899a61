"""kc-status on a guest whose definition was deleted."""

from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy


def test_status_shows_a_guest_whose_definition_was_deleted_but_raises_no_alarm(node: FakeNode) -> None:
    """A guest that is about to be renamed has no definition under its old name."""
    make_healthy(node)
    definitions = node.etc / "definitions"
    (definitions / "vm").mkdir(parents=True)
    (definitions / "numbers.yml").write_text("web1: {}\n")
    done = node.call("kc-status")
    assert done.returncode == 0
    assert "! web1: its definition was deleted: it gets no second copy on a new disk [definition]\n" in done.stdout
    (definitions / "vm/shop.yml").write_text("was: web1\n")
    assert "was deleted" not in node.call("kc-status").stdout
