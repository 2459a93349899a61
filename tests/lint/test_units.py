"""The systemd units: systemd accepts them, and their names agree with the code and the manual."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.nightly.job_history import EXCHANGE
from kisscluster.monitoring.log.read_journal import IDENTIFIERS
from tests.lab.host import tool
from tests.lint.project import COMMANDS, LIB, PAGES, ROOT, UNITS, help_of, lint, section, text

NAMES = {unit.name for unit in UNITS}
OWN = [unit for unit in UNITS if not unit.is_symlink()]  # the others are names that units had before
# kc-vm@web1.service, kc-vm@VM.service and "kc-vm@{vm}.service" are all instances of kc-vm@.service
UNIT = re.compile(r"\b(kc-[a-z-]+@?|kisscluster)(?:\{[^}]*\}|[A-Za-z0-9_%$]*)\.(service|path|timer|target)\b")
LOGS_AS = re.compile(r'^Environment="JOURNAL_AS=(kc-[a-z-]+) %n"$', re.M)
MENTIONS = [
    *LIB.rglob("*.py"),
    *UNITS,
    *PAGES,
    *(ROOT / "completions").glob("*"),
    *(ROOT / "docs").rglob("*.md"),
    ROOT / "README.md",
    ROOT / "debian/rules",
    ROOT / "debian/kisscluster.prerm",
]


def values(unit: Path, key: str) -> list[str]:
    """All words that a unit assigns to a key."""
    return " ".join(re.findall(rf"^{key}=(.*)", text(unit), re.M)).split()


def named_units(path: Path) -> set[str]:
    return {f"{stem}.{kind}" for stem, kind in UNIT.findall(text(path))}


def test_timers_of_an_idle_node_start_at_most_520_programs_in_an_hour() -> None:
    """Without a UPS."""
    def programs(unit: Path) -> int:
        wanted = [unit.with_name(name) for name in values(unit, "Wants") if name.endswith(".service")]
        return len(re.findall(r"(?m)^Exec\w+=\S*/kc-", text(unit))) + sum(map(programs, wanted))

    timers = [unit for unit in OWN if unit.suffix == ".timer" and unit.stem != "kc-power"]
    periods = {unit: int(values(unit, "OnUnitInactiveSec")[0].removesuffix("s")) for unit in timers}
    assert 0 < sum(programs(unit.with_suffix(".service")) * 3600 / seconds for unit, seconds in periods.items()) <= 520


def test_main_systemd_units_exist() -> None:
    assert {"kisscluster.target", "kc-heartbeat.service", "kc-vm@.service"} <= NAMES


def test_systemd_analyze_verify_passes(tmp_path: Path) -> None:
    for unit in UNITS:
        source = text(unit).replace("/usr/bin/kc-", f"{ROOT}/bin/kc-")
        source = source.replace("/usr/libexec/kisscluster/", f"{ROOT}/libexec/")
        (tmp_path / unit.name).write_text(source, encoding="utf-8")
    copies = sorted(tmp_path.iterdir())
    output = lint(tool("systemd-analyze"), "verify", "--man=no", *copies).splitlines()
    assert not [line for line in output if str(tmp_path) in line or "kc-" in line or "kisscluster" in line]


@pytest.mark.parametrize("path", MENTIONS, ids=lambda path: path.name)
def test_every_systemd_unit_mentioned_in_code_or_manual_exists(path: Path) -> None:
    assert named_units(path) <= NAMES


@pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.name)
def test_each_systemd_unit_refers_to_an_existing_man_page(unit: Path) -> None:
    pages = {f"man:{page.stem}({page.suffix[1:]})" for page in PAGES}
    documentation = values(unit, "Documentation")
    assert documentation
    assert set(documentation) <= pages


@pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.name)
def test_each_systemd_unit_calls_only_commands_that_exist(unit: Path) -> None:
    assert set(re.findall(r"/usr/bin/(kc-[a-z-]+)", text(unit))) <= set(COMMANDS)


@pytest.mark.parametrize("command", COMMANDS)
def test_options_meant_for_systemd_units_are_in_the_man_page_but_hidden_from_help(command: str) -> None:
    """--help, completion and the pages' options are the same: test_completion.py, test_manual.py."""
    lines = re.findall(rf"^(?:Exec.*/usr/bin/)?{command} (--[a-z].*)", "\n".join([*map(text, UNITS), EXCHANGE]), re.M)
    options = {word for line in lines for word in re.findall(r"--[a-z-]+", line)} - {"--timeout"}
    page = text(f"man/{command}.8")
    assert options.isdisjoint(re.findall(r"--[a-z-]+", help_of(command)))
    assert not [word for word in options if word[1:] in section(ROOT / f"man/{command}.8", "SYNOPSIS")]
    assert not [word for word in options if f".It Fl {word[1:]}" not in page], "the page must describe it"


def test_only_kisscluster_target_has_a_systemd_install_section() -> None:
    assert [unit.name for unit in UNITS if "[Install]" in text(unit)] == ["kisscluster.target"]


@pytest.mark.parametrize("unit", [u for u in OWN if u.suffix in (".path", ".timer")], ids=lambda unit: unit.name)
def test_systemd_timer_and_path_units_start_and_stop_with_kisscluster_target(unit: Path) -> None:
    assert unit.name in values(ROOT / "systemd/kisscluster.target", "Wants")
    assert values(unit, "PartOf") == ["kisscluster.target"]
    (stop,) = re.findall(r"deb-systemd-invoke stop (.*)", text("debian/kisscluster.prerm"))
    assert unit.name in stop.split()


@pytest.mark.parametrize("unit", [u for u in UNITS if u.suffix == ".service"], ids=lambda unit: unit.name)
def test_each_oneshot_service_has_a_timeout(unit: Path) -> None:
    """A oneshot's start timeout is infinite by default (docs/dev/platform.md, "Timeouts")."""
    if values(unit, "Type") == ["oneshot"]:
        assert values(unit, "TimeoutStartSec"), "TimeoutStartSec= is missing"


def test_no_service_has_an_idle_class() -> None:
    """It would starve on a busy disk (docs/dev/platform.md, "A busy disk")."""
    for unit in UNITS:
        assert "idle" not in values(unit, "IOSchedulingClass") + values(unit, "CPUSchedulingPolicy"), unit.name


def test_path_unit_triggers_kc_failover_and_pauses_after_a_failed_run() -> None:
    """PathChanged= loses changes during its service, a start limit stops it (docs/dev/platform.md, "Path units")."""
    unit = ROOT / "systemd/kc-failover.path"
    flags = {f"/run/kisscluster/{folder}/{name}" for folder in ("wake", "heartbeat") for name in ("failover", "quorum")}
    assert set(values(unit, "PathExists")) == flags
    assert not re.search(r"^(PathChanged|PathModified)=", text(unit), re.M)
    assert values(unit, "TriggerLimitIntervalSec") == ["0"]
    service = unit.with_suffix(".service")
    assert values(service, "OnFailure") == ["kc-pause.service"] and "kc-pause.service" in values(service, "After")


@pytest.mark.parametrize("unit", [u for u in UNITS if u.suffix == ".service"], ids=lambda unit: unit.name)
def test_only_the_guests_systemd_unit_has_a_start_limit(unit: Path) -> None:
    """A limit hit by a flapping link would stop a path unit for ever; only a VM that fails again and again has one."""
    limit = values(unit, "StartLimitIntervalSec")
    if unit.name == "kc-vm@.service":
        assert limit and limit != ["0"]
    elif not values(unit, "RemainAfterExit"):  # or it starts once
        assert limit == ["0"]


@pytest.mark.parametrize("unit", [u for u in UNITS if u.suffix == ".service"], ids=lambda unit: unit.name)
def test_services_log_without_systemds_blocking_journal_stream(unit: Path) -> None:
    """systemd waits for a journal that hangs, so commands find it by themselves (base/journal.py)."""
    assert [*values(unit, "StandardOutput"), *values(unit, "StandardError")] in (["null"], ["null", "null"])
    assert bool(re.search(r"/usr/\S+/kc-", text(unit))) == bool(LOGS_AS.search(text(unit)))


def test_kc_log_knows_the_journal_identifier_of_every_systemd_unit() -> None:
    assert {name for unit in UNITS for name in LOGS_AS.findall(text(unit))} <= set(IDENTIFIERS)


def test_the_heartbeat_runs_in_a_sandbox(tmp_path: Path) -> None:
    """By `systemd-analyze security`; what a failover waits for has no sandbox (docs/dev/platform.md, "Sandbox")."""
    copy = shutil.copy(ROOT / "systemd/kc-heartbeat.service", tmp_path)
    report = lint(tool("systemd-analyze"), "security", "--offline=yes", "--no-pager", copy)
    (level,) = re.findall(r"level for kc-heartbeat\S*: ([0-9.]+)", report)
    assert float(level) < 3.5


def test_each_trigger_file_that_the_code_writes_is_watched_by_a_path_unit_and_vice_versa() -> None:
    waited = {name for unit in UNITS if unit.suffix == ".path" for name in re.findall(r"wake/([a-z]+)", text(unit))}
    calls = [call for path in LIB.rglob("*.py") for call in re.findall(r"wake\(([a-z\", ]+)\)", text(path))]
    raised = {name for call in calls for name in re.findall(r'"([a-z]+)"', call)}
    assert waited == raised


def test_the_package_creates_every_system_user_that_is_named() -> None:
    users = set(re.findall(r"^u (\S+)", text("debian/kisscluster.sysusers"), re.M))
    assert users == {"_kisscluster", "_kisscluster-vm"}
    named = {user for unit in UNITS for user in values(unit, "User")} - {"root"}
    assert named <= users
    written = {user for path in LIB.rglob("*.py") for user in re.findall(r"\b_kisscluster(?:-vm)?\b", text(path))}
    assert written <= users


def test_each_directory_created_at_boot_has_a_known_owner() -> None:
    owners = {
        word
        for line in text("debian/kisscluster.tmpfiles").splitlines()
        if line.startswith("d")
        for word in line.split()[3:5]
    }
    assert owners == {"root", "_kisscluster"}


@pytest.mark.parametrize(("mark", "word", "failed"), [
    ("", "", True), ("incoming", "16010 ready", False), ("outgoing", "go", True), ("outgoing", "gone", False),
    ("outgoing", "over", True),
])
def test_killed_qemu_counts_as_a_failure_unless_its_guest_is_migrating_in_or_has_migrated_away(
        mark: str, word: str, failed: bool, tmp_path: Path) -> None:
    """systemd takes SIGKILL for a failure, though the unit is being stopped, and calls OnFailure=."""
    for folder in ("incoming", "outgoing"):
        (tmp_path / "local" / folder).mkdir(parents=True)
    if mark:
        (tmp_path / "local" / mark / "web1").write_text(f"{word}\n")
    unit = text(ROOT / "systemd/kc-vm-failed@.service").replace("/run/kisscluster", str(tmp_path)).replace("%i", "web1")
    conditions = [line for line in re.findall(r"^ExecCondition=(.*)", unit, re.M) if "systemctl" not in line]
    done = [subprocess.run(shlex.split(line), check=False).returncode for line in conditions]
    assert conditions and (not any(done)) == failed
