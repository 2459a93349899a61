"""kc-check and kc-metrics: what a monitoring system is told."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.cli.busy_process import busy_guest
from tests.cli.node import DEAD, FakeNode
from tests.cli.test_status import healthy

OURS = "kisscluster_"


def check(node: FakeNode, *arguments: str) -> tuple[int, str, str]:
    """Exit status, text and numbers of the one line."""
    done = node.call("kc-check", *arguments)
    (line,) = done.stdout.splitlines()
    text, _, numbers = line.partition(" | ")
    assert text.split(" - ")[0] == ("OK", "WARNING", "CRITICAL", "UNKNOWN")[done.returncode]
    return done.returncode, text, numbers


def test_a_healthy_pair_is_ok(node: FakeNode) -> None:
    healthy(node)
    numbers = "running=2;;;0;2 critical=0;;;0; warning=0;;;0;"
    assert check(node) == (0, "OK - node1 and node2 are healthy", numbers)
    assert json.loads(node.call("kc-check", "--json").stdout)["running"] == 2
    assert node.call("kc-check", "-q").stdout == ""


def test_a_guest_that_is_down_is_critical(node: FakeNode) -> None:
    healthy(node)
    node.drbd("web1", "Connected Secondary/Secondary UpToDate/UpToDate r")
    node.facts({"local/running/web1": None, "pending/web1": "it waits | for memory"})
    status, text, numbers = check(node)
    assert (status, text) == (2, "CRITICAL - web1: not running: it waits / for memory")
    assert numbers == "running=1;;;0;2 critical=1;;;0; warning=0;;;0;"
    node.facts({"local/stopped/web1": "yes 1"})
    assert check(node)[0] == 0, "as a person wanted it"


def test_a_dead_node_is_critical_and_maintenance_a_warning(node: FakeNode) -> None:
    healthy(node)
    node.facts({"local/maintenance": "yes 1"})
    status, line, *_ = check(node)
    assert status == 1 and line.startswith("WARNING - maintenance is on")
    node.facts({"local/maintenance": None})
    node.links(DEAD)
    status, text, _ = check(node)
    assert status == 2 and text.startswith("CRITICAL - node2 is dead: ")


def test_what_cannot_be_told_is_unknown(node: FakeNode) -> None:
    """Never one of our own exit codes: 2 would be critical, 1 a warning."""
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("ping = 192.0.2.1", "ping = no\nsettel = 3"))  # two mistakes
    status, text, numbers = check(node)
    assert status == 3 and "kisscluster.conf: " in text and "?" not in text and not numbers
    done = subprocess.run([*node.argv("kc-check"), "--no-such"], env=node.environment(), text=True, capture_output=True)
    assert (done.returncode, done.stdout) == (3, "UNKNOWN - wrong usage\n")


def test_a_node_without_its_heartbeat_is_critical(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-check"), env=node.environment(), text=True, capture_output=True)
    assert done.returncode == 2 and done.stdout.startswith("CRITICAL - node1: kc-heartbeat is not running | ")


def samples(text: str) -> dict[str, float]:
    """By Prometheus' own parser; every family has its help and its type."""
    parser: Any = pytest.importorskip("prometheus_client.parser")
    families = list(parser.text_string_to_metric_families(text))
    assert families and all(one.documentation and one.type in ("gauge", "counter") and one.samples for one in families)
    found = [sample for family in families for sample in family.samples]
    assert all(sample.name.startswith(OURS) for sample in found)
    return {" ".join([sample.name.removeprefix(OURS), *sample.labels.values()]): sample.value for sample in found}


def test_the_numbers_of_a_healthy_pair(node: FakeNode) -> None:
    healthy(node)
    text = node.call("kc-metrics").stdout
    assert samples(text) == {
        "healthy": 1, "problems critical": 0, "problems warning": 0, "peer_alive": 1,
        "link_up storage": 1, "link_up production": 1, "link_up ping": 1,
        "guest_running web1": 1, "guest_running web2": 0, "guest_down web1": 0, "guest_down web2": 0,
        "guest_mirrored web1": 1, "guest_mirrored web2": 1,
    }
    if promtool := shutil.which("promtool"):
        done = subprocess.run([promtool, "check", "metrics"], input=text, text=True, capture_output=True)
        assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_the_numbers_of_a_pair_that_is_not(node: FakeNode) -> None:
    healthy(node)
    node.links(DEAD)
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    node.drbd("web2", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    found = samples(node.call("kc-metrics").stdout)
    assert {name for name, value in found.items() if value} == {
        "problems critical", "link_up ping", "guest_running web1", "guest_down web2"}
    assert found["problems critical"] == 2
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-metrics"), env=node.environment(), text=True, capture_output=True, check=True)
    assert samples(done.stdout)["healthy"] == 0 and "peer_alive" not in done.stdout, "nobody knows"


def test_what_each_guest_has_used(node: FakeNode) -> None:
    healthy(node)
    with busy_guest(node, "web1") as pid:
        node.facts({"vm/web2/pid": str(pid)})  # left behind, and now the number of another process
        text = node.call("kc-metrics").stdout
        written = int(Path(f"/proc/{pid}/io").read_text().split("write_bytes: ")[1].split()[0])
    found = samples(text)
    assert 0.2 <= found["guest_cpu_seconds_total web1"] < 60
    assert 32 << 20 < found["guest_resident_memory_bytes web1"] < 64 << 20
    assert found["guest_disk_written_bytes_total web1"] == written and "guest_disk_read_bytes_total web1" in found
    assert found["guest_network_receive_bytes_total web1"] == 2 * 7000, "what its two taps have sent"
    assert found["guest_network_transmit_bytes_total web1"] == 2 * 300
    assert "guest_cpu_seconds_total web2" not in found
    assert "# TYPE kisscluster_guest_cpu_seconds_total counter" in text
    assert "# TYPE kisscluster_guest_resident_memory_bytes gauge" in text


def test_a_file_is_replaced_as_a_whole(node: FakeNode) -> None:
    healthy(node)
    folder = node.base / "collector"
    file = folder / "kisscluster.prom"
    assert node.call("kc-metrics", "--output", str(file)).returncode == 69, "there is no such folder"
    folder.mkdir()
    (node.base / "other").write_text("mine")
    file.symlink_to(node.base / "other")
    assert node.call("kc-metrics", "-n", "--output", str(file)).returncode == 0 and file.read_text() == "mine"
    assert node.call("kc-metrics", "--output", str(file)).stdout == ""
    assert samples(file.read_text())["healthy"] == 1 and file.stat().st_mode & 0o777 == 0o644
    assert [path.name for path in folder.iterdir()] == [file.name] and (node.base / "other").read_text() == "mine"
    file.unlink()
    file.mkdir()
    assert node.call("kc-metrics", "--output", str(file)).returncode == 69
    assert [path.name for path in folder.iterdir()] == [file.name], "nothing is left behind"
    done = node.call("kc-metrics", "-n", "--output", "/dev/stdout")
    assert (done.returncode, done.stdout) == (2, ""), "nor is a device replaced"
