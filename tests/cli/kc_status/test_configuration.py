"""kc-status on guest configurations that are wrong or deleted."""


from tests.cli.node import FakeNode
from tests.cli.situations import make_healthy


def test_status_offers_an_editor_command_for_a_syntax_error_in_a_guest_configuration(node: FakeNode) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text().replace("memory = ", "memory "))
    assert "Invalid line" in (output := node.call("kc-status").stdout) and f"\n    editor {file}\n" in output


def test_status_offers_to_copy_a_deleted_guest_configuration_from_the_peer(node: FakeNode) -> None:
    file = node.etc / "vm/web1.conf"
    node.facts({"local/running/web1": ""})
    node.settle()
    file.unlink()
    assert f"\n    scp -p node2:{file} {file}\n" in node.call("kc-status").stdout


def test_status_reports_an_invalid_guest_configuration(node: FakeNode) -> None:
    make_healthy(node)
    (node.etc / "vm/bad.conf").write_text("node = node1")
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "bad.conf" in done.stdout


def test_status_reports_a_misspelt_key_in_a_guests_file_with_the_command_to_edit_that_file(node: FakeNode) -> None:
    make_healthy(node)
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text().replace("memory", "memroy"))
    shown = node.call("kc-status").stdout
    assert f"! configuration: a guest's file has an error: {file}: " in shown
    assert f"[config]\n    editor {file}\n" in shown
