"""kc-metrics prints the pair's state for Prometheus."""

import shutil
import subprocess
from pathlib import Path

from prometheus_client import parser

from tests.cli.busy_process import busy_guest
from tests.cli.drbd_states import DISCONNECTED, PRIMARY_ALONE
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy

PREFIX = "kisscluster_"


def samples(text: str) -> dict[str, float]:
    """Parse the text with Prometheus' own parser. Every family must have its help and its type."""
    families = list(parser.text_string_to_metric_families(text))
    assert families and all(one.documentation and one.type in ("gauge", "counter") and one.samples for one in families)
    found = [sample for family in families for sample in family.samples]
    assert all(sample.name.startswith(PREFIX) for sample in found)
    return {" ".join([sample.name.removeprefix(PREFIX), *sample.labels.values()]): sample.value for sample in found}


def test_metrics_of_a_healthy_pair_are_complete_and_valid(node: FakeNode) -> None:
    make_healthy(node)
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


def test_metrics_show_a_dead_peer_and_a_guest_that_is_down(node: FakeNode) -> None:
    make_healthy(node)
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE)
    node.drbd("web2", DISCONNECTED)
    found = samples(node.call("kc-metrics").stdout)
    assert {name for name, value in found.items() if value} == {
        "problems critical", "link_up ping", "guest_running web1", "guest_down web2"}
    assert found["problems critical"] == 2
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-metrics"), env=node.environment(), text=True, capture_output=True, check=True)
    assert samples(done.stdout)["healthy"] == 0 and "peer_alive" not in done.stdout, "unknown"


def test_metrics_show_each_guests_processor_memory_disk_and_network_use(node: FakeNode) -> None:
    make_healthy(node)
    with busy_guest(node, "web1") as pid:
        node.facts({"vm/web2/pid": str(pid)})  # a stale pid file that names another process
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


def test_metrics_output_replaces_a_symlink_but_no_folder_or_device_and_leaves_no_temporary_file(node: FakeNode) -> None:
    make_healthy(node)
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
