"""Text from the peer, QEMU, other programs and file names cannot control the terminal."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.cli.node import FakeNode, within
from tests.unit.hypervisor.fake_qemu import Request, serving_replies

# clear the screen, set a title, move back in the line; also a C1 code, and a right-to-left override
ESCAPE_CODES = "\x1b[2J\x1b]0;x\x07\r\b\x9b2J\u202e"
CONTROL_CHARACTER = re.compile(r"[^\n -~\xa0-\u2027\u2030-\uffff]")
LOG = "kc-log --since 2000-01-01 --until 2100-01-01"  # systemd would resolve the defaults by its own clock
COMMANDS = [line.strip() for line in f"""
    kc-monitor web1 reset | kc-backup web1 / | kc-status | kc-doctor | {LOG} | kc-resolve --here web1 | kc-check
    kc-metrics | kc-notify --test | kc-notify -n | kc-failover -v | kc-vm-start web1 | kc-promote web1 | kc-demote web1
    kc-adjust web1 | kc-migrate --direct web1 | kc-configure | kc-rehearse -n | kc-status --config CODES
    kc-vm-stop CODES""".strip().replace("\n", "|").split("|")]


@contextmanager
def refusing_qemu(node: FakeNode) -> Iterator[None]:
    """A QEMU that answers every command with an error full of escape codes, as a compromised one could."""
    where = node.run / "vm/web1"
    where.mkdir(parents=True, exist_ok=True)

    def refuse(request: Request) -> dict[str, object]:
        return {"return": {}} if request["execute"] == "qmp_capabilities" else {"error": {"desc": ESCAPE_CODES}}

    with serving_replies(where / "qmp", refuse), serving_replies(where / "monitor", refuse):
        yield


@pytest.fixture
def hostile(node: FakeNode) -> FakeNode:
    (node.etc / f"vm/{ESCAPE_CODES}.conf").write_text(f"node = {ESCAPE_CODES}\n")
    one_line = ESCAPE_CODES.replace("\r", "")
    (node.etc / "vm/bad.conf").write_text(f"node = node1\nmemory = {one_line}\n{one_line} = 1\n")
    names = """pending/web1 claim/web1 local/wrong/run local/wrong/notify local/unready/web1 local/halted/web1 decision
        local/unmovable/web1 local/missed/web1 migration/web1 local/definition/web1 local/processor last/kc-quorum
        peer/decision peer/local/wrong/run peer/local/unready/web2 peer/local/halted/web2 peer/local/lan
        peer/local/unmovable/web2 peer/local/config peer/local/missed/web2 peer/local/resources local/resources"""
    node.facts(dict.fromkeys(names.split(), f"wrong: {ESCAPE_CODES}"))
    node.facts({"local/running/web1": "", "local/incoming/web2": f"no {ESCAPE_CODES}"})
    for program, verbs in {"drbdadm": "primary secondary role up adjust disconnect connect outdate net-options dump -d",
                           "systemctl": "start stop show is-enabled reset-failed --no-block is-active"}.items():
        for verb in verbs.split():
            node.answer(program, verb, f"printf '%s' '{ESCAPE_CODES}' | tee /dev/stderr; exit 5")
    (node.etc / "notify.d").mkdir()
    (node.etc / "notify.d/pager").write_text(f"#!/bin/sh\nprintf '%s' '{ESCAPE_CODES}' >&2; exit 1\n")
    (node.etc / "notify.d/pager").chmod(0o755)
    (node.etc / "notify.d" / ESCAPE_CODES).write_text("")
    return node


def test_terminal_escape_codes_in_untrusted_text_are_never_printed(hostile: FakeNode) -> None:
    """Root reads this output, and must be able to trust what the terminal shows."""
    shown = {}
    with refusing_qemu(hostile):
        for line in COMMANDS:
            done = hostile.call(*[word.replace("CODES", ESCAPE_CODES) for word in line.split()], *within(1))
            shown[line] = done.stdout + done.stderr
    assert not [line for line, text in shown.items() if "bug: " in text]
    assert {line for line, text in shown.items() if "[2J" in text} >= {
        "kc-monitor web1 reset", "kc-status", "kc-doctor", LOG, "kc-check", "kc-notify --test", "kc-promote web1"}
    assert not {line: text for line, text in shown.items() if CONTROL_CHARACTER.search(text)}
