"""Running the notification hooks."""

from pathlib import Path

from kisscluster.base.exits import Exit
from kisscluster.monitoring.notify.hooks import Notification, call_all
from tests.lab.pair import slowness


def test_hung_notification_hook_is_called_only_once_and_another_hook_still_gets_all_notifications(
        tmp_path: Path) -> None:
    for name, script in (("mail", 'echo "$1 $KC_LEVEL $(cat)"'), ("pager", 'echo >> "$0.calls"; exec sleep 300')):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    notes = {number: Notification((f"web{number}",), {"KC_LEVEL": "critical"}, "down") for number in (1, 2)}
    done = call_all(str(tmp_path), {"pager": notes, "mail": notes}, 0.5 * slowness())
    assert [one.stdout for one in done["mail"]] == ["web1 critical down\n", "web2 critical down\n"]
    assert [one.status for one in done["pager"]] == [Exit.TIMEOUT] * 2
    assert (tmp_path / "pager.calls").read_text() == "\n"
