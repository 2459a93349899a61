"""A command for the peer's guest continues there if a person types it, or with --anywhere."""

import json
import shlex
import subprocess
import time
from collections.abc import Iterator

import pytest

from kisscluster.base.state_names import Run
from tests.cli.drbd_states import SECONDARY
from tests.cli.node import DEAD, LOG_IN, FakeNode, put, until
from tests.cli.ssh_peer import add_peer
from tests.cli.terminal import Terminal, on_terminal
from tests.lab.host import require

RESET = "kc-monitor web2 reset"
WAITS = "trap 'echo cleaned up; exit 7' INT; echo working >&2; while :; do sleep 0.05; done"


@pytest.fixture(autouse=True)
def guest_on_peer(node: FakeNode) -> Iterator[None]:
    node.facts({"peer/local/running/web2": ""})
    node.drbd("web2", SECONDARY)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {node.base}\n{conf.read_text()}")
    add_peer(node, "kc-monitor", "exit 42")
    with node.beating():
        yield


@pytest.fixture
def prompt(node: FakeNode) -> Iterator[Terminal]:
    variables = node.environment() | {"PS1": "ready> ", "HISTFILE": ""}
    with on_terminal(["env", "-C", str(node.base), "bash", "--norc"], variables) as terminal:
        terminal.expect("ready> ")
        yield terminal


def in_script(node: FakeNode, line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["sh", "-c", line], env=node.environment(), cwd=node.base, input="", capture_output=True,
                          text=True, timeout=120)


def on_peer(node: FakeNode) -> list[str]:
    return [line.removeprefix("node2: ") for line in node.called() if line.startswith("node2: ")]


@pytest.mark.parametrize("line", ["kc-backup web2", "kc-compare web2", "kc-console web2", RESET, "kc-rollback web2",
                                  "kc-snapshot web2", "kc-snapshot --delete web2", "kc-vm-stop --now web2",
                                  "kc-vm-start web2"])
def test_typed_command_continues_on_the_peer(node: FakeNode, prompt: Terminal, line: str) -> None:
    command = line.split()[0]
    add_peer(node, command, "exit 42")
    if command == "kc-vm-start":
        node.facts({"peer/local/running/web2": None, "peer/local/failed/web2": ""})
    prompt.enter(line)
    assert (prompt.status(), on_peer(node)) == (42, [line]), prompt.read()
    assert [row for row in prompt.screen() if f"{command}:" in row] == [f"{command}: web2: continuing on node2"]


@pytest.mark.parametrize(("line", "times"), [
    (f"for i in 1 2; do {RESET}; done", 2), (f"{RESET} | cat", 1),
    (f"bash -c '{RESET}'", 1),  # bash replaces itself, and leaves no trace
    (f"f() {{ {RESET}; }}; f", 1), (f"f() {{ env {RESET}; }}; f", 0), (f"bash -c 'env {RESET}'", 0),
    (f"bash -c '{RESET}; exit $?'", 0), (f"sh -c '{RESET}'", 0), (f"echo | {RESET}", 0), (f"out=$({RESET})", 0),
    (f"{RESET} & wait", 0), (f"timeout 100 {RESET}", 0), (f"echo '{RESET}' | bash", 0),
    pytest.param(f"script -qc 'exec {RESET}' /dev/null", 0, id="with its own terminal, as under sudo"),
])
def test_only_a_foreground_job_of_the_prompt_counts_as_typed(
        node: FakeNode, prompt: Terminal, line: str, times: int) -> None:
    prompt.enter(line)
    prompt.status()
    assert on_peer(node) == [RESET] * times
    assert (f"ssh -t node2 {RESET}" in prompt.read()) == (not times)


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("text", [RESET, f"exec {RESET}", f"cd /; /bin/true; exec {RESET}", f"set -m\n{RESET}\nexit"])
def test_script_that_is_started_at_a_prompt_is_refused(node: FakeNode, prompt: Terminal, shell: str, text: str) -> None:
    put(node.base / "job", f"#!/bin/{shell}\n{text}")
    prompt.enter("chmod +x job; ./job")
    assert (prompt.status(), on_peer(node)) == (1, []) and f"web2 runs on node2: ssh -t node2 {RESET}" in prompt.read()


@pytest.mark.parametrize("text", [RESET, f"set -m\n{RESET}\nexit"])
def test_script_that_names_no_interpreter_is_refused(node: FakeNode, prompt: Terminal, text: str) -> None:
    put(node.base / "job", text)
    prompt.enter("chmod +x job; ./job")
    assert (prompt.status(), on_peer(node)) == (1, []) and "runs on node2" in prompt.read()


def test_script_that_is_fed_into_a_prompt_is_refused_and_keeps_its_next_lines(node: FakeNode, prompt: Terminal) -> None:
    prompt.type(f"{RESET}\necho status=$?.\n")  # as by ssh -tt node1 < job
    prompt.expect("runs on node2|continuing")
    assert "continuing" not in prompt.read() and (prompt.status(), on_peer(node)) == (1, [])


def test_pasted_lines_count_as_typed(node: FakeNode, prompt: Terminal) -> None:
    prompt.enter(f"\x1b[200~{RESET}\n{RESET}\x1b[201~")  # a terminal marks a paste like this
    assert (prompt.status(), on_peer(node)) == (42, [RESET, RESET])


def test_command_of_ssh_with_a_terminal_is_refused(node: FakeNode) -> None:
    with on_terminal(["bash", "-c", RESET], node.environment()) as terminal:
        assert (terminal.wait(), on_peer(node)) == (1, []) and "runs on node2" in terminal.read()


@pytest.mark.parametrize("option", ["", "--anywhere"])
def test_peer_does_not_pass_the_command_back(node: FakeNode, prompt: Terminal, option: str) -> None:
    (node.base / "peer/kc-monitor").unlink()  # so the real command runs there, and also finds its guest away
    prompt.enter(f"{RESET} {option}")
    assert (prompt.status(), prompt.read().count("continuing"), prompt.read().count("runs on")) == (1, 1, 1)


@pytest.mark.parametrize(("line", "option"), [
    ("kc-migrate web2", "--to node1"), ("kc-compare --mend web2", "--anywhere"), (f"env {RESET}", "--anywhere")])
def test_function_is_refused_without_a_question_and_the_named_option_works(
        node: FakeNode, prompt: Terminal, line: str, option: str) -> None:
    for command in ("kc-migrate", "kc-compare"):
        add_peer(node, command, "exit 42")
    prompt.enter(f'f() {{ {line} "$@"; }}; f')
    prompt.expect(r"status=\d|Type yes")
    assert f"or add {option}," in prompt.read() and (prompt.status(), on_peer(node)) == (1, [])
    prompt.enter(f"f {option}")
    assert (prompt.status(), len(on_peer(node))) == (42, 1)


def test_backup_continues_on_the_peer_although_this_node_lacks_its_store(node: FakeNode) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(conf.read_text().replace(f"backup = {node.base}", f"backup = {node.base}/missing"))
    add_peer(node, "kc-backup", "exit 42")
    assert in_script(node, "kc-backup --anywhere web2").returncode == 42


def test_start_that_has_just_failed_on_the_peer_is_not_repeated_there(node: FakeNode) -> None:
    add_peer(node, "kc-vm-start")
    marks = node.run / "peer/local"
    add_peer(node, "kc-monitor", f"mkdir -p {marks}/failed; mv {marks}/running/web2 {marks}/failed; exit 69")
    done = in_script(node, "kc-vm-start --anywhere web2")
    assert done.returncode == 1 and "web2 ended on node2" in done.stderr and "kc-vm-start web2" not in on_peer(node)


def test_peer_has_a_terminal_for_its_question(node: FakeNode, prompt: Terminal) -> None:
    add_peer(node, "kc-monitor", 'test -t 0 && test -t 2 && echo sure && read -r answer && exit "$answer"')
    prompt.enter(RESET)
    prompt.expect("sure")
    prompt.type("5\n")
    assert prompt.status() == 5


@pytest.mark.parametrize("line", [RESET, f"{RESET} --anywhere < /dev/null"])
def test_ctrl_c_reaches_the_peer_and_waits_for_its_cleanup(node: FakeNode, prompt: Terminal, line: str) -> None:
    add_peer(node, "kc-monitor", WAITS)
    prompt.enter(line)
    prompt.expect("working")
    prompt.type("\x03")
    assert prompt.status() == 7 and "cleaned up" in prompt.read()


def test_script_ends_if_ctrl_c_kills_the_peers_command(node: FakeNode, prompt: Terminal) -> None:
    add_peer(node, "kc-monitor", "echo working; exec sleep 600")
    prompt.enter(f"sh -c '{RESET} --anywhere; touch continued'")
    prompt.expect("working")
    prompt.type("\x03")
    prompt.expect("ready> ")
    assert not (node.base / "continued").exists()


def test_peers_command_ends_if_ours_is_killed(node: FakeNode) -> None:
    add_peer(node, "kc-monitor", WAITS.replace("echo", "touch"))
    with subprocess.Popen([*RESET.split(), "--anywhere"], env=node.environment(), cwd=node.base,
                          stdin=subprocess.DEVNULL) as process:
        until((node.base / "working").exists)
        process.kill()
    until((node.base / "cleaned").exists)


def test_script_gets_only_the_peers_result_and_keeps_its_input(node: FakeNode) -> None:
    add_peer(node, "kc-monitor", """cat > /dev/null; echo '{"error": "busy"}'; echo busy >&2; exit 75""")
    done = in_script(node, f"echo next | {{ {RESET} --anywhere -q --json; echo $?; cat; }}")
    assert (done.stdout, done.stderr) == ('{"error": "busy"}\n75\nnext\n', "busy\n")


def test_console_passes_piped_input_on(node: FakeNode) -> None:
    add_peer(node, "kc-console", "tr a-z A-Z")
    assert in_script(node, "echo root | kc-console --anywhere web2").stdout.endswith("ROOT\n")


@pytest.mark.parametrize("word", ["--anywhere", "a  b'\"; touch x\n$(touch x) `touch x` * ~ \\ {mark} ä"])
def test_arguments_stay_text(node: FakeNode, word: str) -> None:
    add_peer(node, "kc-monitor", r'printf "%s\0" "$@"')
    words = ["web2", "qmp", "--", word, json.dumps({"text": word})]
    done = in_script(node, shlex.join(["kc-monitor", "--anywhere", *words]))
    assert done.stdout.split("\0") == [*words, ""] and not (node.base / "x").exists(), done


@pytest.mark.parametrize("line", ["kc-backup web2 .", "kc-backup web2 -", "kc-snapshot --scratch=. web2",
                                  "kc-monitor web2 insert proc", f"{RESET} --run-dir run",
                                  """kc-monitor web2 qmp screendump '{"filename": "/tmp/screen"}'"""])
def test_command_that_names_a_local_file_is_refused(node: FakeNode, line: str) -> None:
    add_peer(node, line.split()[0])
    done = in_script(node, f"{line} --anywhere")
    assert (done.returncode, on_peer(node)) == (1, []) and "web2 runs on node2: ssh" in done.stderr
    assert "--anywhere" not in done.stderr


def test_command_is_not_repeated_after_a_broken_connection(node: FakeNode) -> None:
    add_peer(node, "kc-monitor", "printf '{'; exit 255")
    done = in_script(node, f"{RESET} --anywhere --json")
    assert (done.returncode, len(on_peer(node))) == (69, 1) and "is unknown" in json.loads(done.stdout)["error"]


def test_backup_of_all_guests_repeats_none_after_a_broken_connection(node: FakeNode) -> None:
    add_peer(node, "kc-backup", "exit 255")
    done = in_script(node, "kc-backup --all")
    assert done.returncode and [line.split()[-1] for line in on_peer(node)].count("web2") == 1, done


def test_command_takes_the_first_address_that_allows_a_login(node: FakeNode) -> None:
    for address, status in (("10.0.0.2", 42), ("192.0.2.12", 42), ("node2", 69)):
        node.answer("ssh", f"root@{address}", "echo Permission denied >&2; exit 255")
        done = in_script(node, f"{RESET} --anywhere")
        assert done.returncode == status
    assert "cannot log in to node2 as root, so type the command there: Permission denied" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize("shell", ["fish", "tcsh"])
@pytest.mark.parametrize("status", [0, 42])
def test_command_runs_on_a_peer_with_another_login_shell(
        node: FakeNode, prompt: Terminal, shell: str, status: int) -> None:
    require(shell)
    add_peer(node, "kc-monitor", f"exit {status}")
    node.answer("ssh", "root@10.0.0.2", f"shell=/usr/bin/{shell}; export HOME={node.base}")
    assert (in_script(node, f"{RESET} --anywhere").returncode, on_peer(node)) == (status, [RESET])
    prompt.enter(RESET)
    assert (prompt.status(), on_peer(node)) == (status, [RESET])


def test_command_fails_if_a_login_script_replaces_the_shell_on_a_terminal(node: FakeNode, prompt: Terminal) -> None:
    node.answer("ssh", "root@10.0.0.2", 'line="test -t 0 && exec true; $line"')
    prompt.enter(RESET)
    assert (prompt.status(), on_peer(node)) == (69, []) and "did not run the command" in prompt.read()


def test_command_does_not_try_a_dead_peer(node: FakeNode) -> None:
    node.links(DEAD)
    assert (in_script(node, f"{RESET} --anywhere").returncode, on_peer(node)) == (1, [])


def test_rollback_of_a_stopped_guest_continues_where_its_snapshot_is(node: FakeNode) -> None:
    add_peer(node, "kc-rollback", "exit 42")
    node.facts({"peer/local/running/web2": None, Run.SENT_SNAPSHOT.peer / "web2": ""})
    assert in_script(node, "kc-rollback --anywhere web2").returncode == 42


@pytest.mark.parametrize(("ssh", "status"), [("exit 0", 0), ("exit 75", 69), ("exit 255", 69)])
def test_deletion_fails_if_a_stopped_guests_snapshot_stays_on_the_peer(node: FakeNode, ssh: str, status: int) -> None:
    node.facts({"peer/local/running/web2": None, Run.SENT_SNAPSHOT.peer / "web2": ""})
    put(node.base / "bin/ssh", f"#!/bin/sh\n{LOG_IN}; {ssh}")
    (node.base / "bin/ssh").chmod(0o755)
    done = node.call("kc-snapshot", "--delete", "web2")
    assert (done.returncode, "snapshot=no" in done.stdout) == (status, not status), done


def test_void_snapshot_on_this_node_does_not_hide_the_peers(node: FakeNode) -> None:
    put(node.lib / "snapshot/web2", f"{int(time.time())} void the guest has left")
    node.facts({Run.SENT_SNAPSHOT.peer / "web2": ""})
    for line in ("kc-rollback web2", "kc-snapshot --delete web2"):
        add_peer(node, line.split()[0], "exit 42")
        assert in_script(node, f"{line} --anywhere").returncode == 42
    done = in_script(node, "kc-snapshot --delete web2")
    assert done.returncode == 0 and "the one on node2 is kept" in done.stderr
