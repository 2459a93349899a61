"""Colours, tables, and text without control characters."""

import pytest

from kisscluster.base.terminal import paint, print_table


@pytest.mark.parametrize(("is_terminal", "variables", "text"), [
    (True, {}, "\x1b[31mdown\x1b[0m"), (False, {}, "down"), (True, {"TERM": "dumb"}, "down"),
    (True, {"NO_COLOR": "1"}, "down")])
def test_colour_is_used_only_on_a_terminal_and_not_with_no_color_or_term_dumb(
        monkeypatch: pytest.MonkeyPatch, is_terminal: bool, variables: dict[str, str], text: str) -> None:
    monkeypatch.setattr("sys.stdout.isatty", lambda: is_terminal)
    for name, value in ({"TERM": "xterm", "NO_COLOR": ""} | variables).items():
        monkeypatch.setenv(name, value)
    assert paint("down", 31) == text


def test_control_characters_in_a_table_are_replaced(capsys: pytest.CaptureFixture[str]) -> None:
    print_table([("a\x1b[2J", "b\x07")])
    assert capsys.readouterr().out == "  a?[2J  b?\n"


def test_table_columns_are_aligned_without_trailing_blanks(capsys: pytest.CaptureFixture[str]) -> None:
    print_table([("VM", "HOME", ""), ("mail", "a", "stopped")])
    assert capsys.readouterr().out == "  VM    HOME\n  mail  a     stopped\n"
