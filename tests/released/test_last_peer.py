"""The last release is the oldest peer. It drops a whole heartbeat for one field or fact that it does not know."""

import subprocess
import sys
from dataclasses import replace

from kisscluster import OLDEST_PEER
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.base.state_types import Folder, Name
from kisscluster.cluster.decide.migration import reasons
from kisscluster.cluster.decide.migration.protocol import declining
from kisscluster.cluster.heartbeat.protocol import is_fact, seal
from tests.lab import history
from tests.lab.package import RELEASED
from tests.lint.project import text
from tests.unit.cluster.heartbeat.payloads import KEY, PAYLOAD

READ = """import sys, kisscluster
from kisscluster.cluster.heartbeat.protocol import unseal
print(kisscluster.VERSION, *unseal(bytes.fromhex(sys.argv[1]), sys.stdin.buffer.read()).facts)"""
READ_REFUSALS = """import sys
from kisscluster.cluster.decide.migration import compression, protocol, reasons
for line in sys.argv[1:]:
    reason = protocol.declined(line)
    print(reason.passes, reason.blames_compression, reason == reasons.TOO_BUSY, compression.method_of(line))"""


def files(catalogue, prefix=""):
    names = [name for name in vars(catalogue).values() if isinstance(name, Name)]
    return [f"{prefix}{name}/web1" if isinstance(name, Folder) else f"{prefix}{name}" for name in names]


def test_last_release_reads_a_heartbeat_with_every_fact_that_a_node_can_send(tmp_path):
    names = [name for name in (*files(Run), *files(Var), *files(Flags, "local/")) if is_fact(name, "")]
    assert {"local/version", "local/stopped/web1", "ahead/web1", "decision"} <= set(names)
    datagram = seal(KEY, replace(PAYLOAD, facts=dict.fromkeys(names, "")))
    library = history.extract(RELEASED[-1], tmp_path, "lib", "ansible") / "lib"
    read = subprocess.check_output([sys.executable, "-c", READ, KEY.hex()], input=datagram, cwd=library, env={})
    assert read.decode().split() == [OLDEST_PEER, *dict.fromkeys(names)]


def test_last_release_finds_the_causes_of_failed_migrations_in_our_words(tmp_path):
    ours = [reason for reason in vars(reasons).values() if isinstance(reason, reasons.Reason)]
    library = history.extract(RELEASED[-1], tmp_path, "lib", "ansible") / "lib"
    lines = [declining(16010, reason) for reason in ours]
    read = subprocess.check_output([sys.executable, "-c", READ_REFUSALS, *lines], cwd=library, env={}, text=True)
    assert reasons.TOO_BUSY in ours and read.splitlines() == [
        f"{reason.passes} {reason.blames_compression} {reason == reasons.TOO_BUSY} None" for reason in ours]


def test_package_refuses_the_same_versions_as_the_commands():
    assert f"\nprevious={OLDEST_PEER}\n" in text("debian/kisscluster.preinst")
