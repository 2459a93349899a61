"""UEFI variables that have just been written survive a backup, a migration and a restart on the peer."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.container.conftest import make_healthy
from tests.container.uefi_guest import TIMEOUT, add_guest, wait_for_guest
from tests.lab import flash, migration
from tests.lab.pair import NODES

SOCKET = "/run/kisscluster/vm/win11/qtest"
FIRST, MEMORY = 4096, 64
GUEST = f"""node = node1
memory = {MEMORY}
cpus = 1
bridge = br0
accel = tcg
stop_timeout = 1
hardware = 9
firmware = uefi
extra = "{flash.options(SOCKET)}"
"""


@pytest.mark.hours
def test_new_uefi_variables_survive_a_backup_migrations_and_a_restart_on_the_peer(containers):
    pair, variables = containers, bytearray()

    def ask(node, requests):
        pair.write(node, "/run/requests", requests)
        return pair.run(node, f"{flash.client(SOCKET)} < /run/requests").stdout

    def add(node, data):
        ask(node, flash.programming(FIRST + len(variables), data))
        variables.extend(data)

    def check(node):
        wait_for_guest(pair, node)
        assert flash.parse(ask(node, flash.reading(FIRST, len(variables)))) == variables

    def migrate(node):
        pair.wait(lambda: not pair.run(node, "kc-migrate -n win11", check=False).returncode, TIMEOUT, "it can migrate")
        return pair.run(node, "kc-migrate win11", 180, check=False)

    make_healthy(pair)
    for node in NODES:
        pair.run(node, flash.INSTALL_FIRMWARE)
    add_guest(pair, GUEST)

    add("node1", b"backup")
    pair.run("node1", "mkdir /root/store && kc-backup win11 /root/store", 120)
    assert pair.run("node1", f"tail -c +{FIRST + 1} /root/store/win11_*/firmware.fd | head -c 6").stdout == "backup"

    migration.fill(pair, "node1", "win11", MEMORY, migration.RANDOM)
    migration.narrow(pair, 8)
    with ThreadPoolExecutor() as pool:
        attempt = pool.submit(migrate, "node1")
        status = "kc-monitor win11 qmp query-migrate"
        pair.wait(lambda: '"active"' in pair.run("node1", status, check=False).stdout, 2 * TIMEOUT, "it migrates")
        add("node1", b"meanwhile")
        migration.narrow(pair, 0)
    assert "it wrote UEFI variables meanwhile" in attempt.result().stderr
    check("node1")

    for source, target in (NODES, NODES[::-1]):
        add(source, b"migration")
        assert (done := migrate(source)).returncode == 0, done.stderr
        check(target)

    add("node1", b"restart")
    pair.run("node1", "kc-vm-stop --now win11 && kc-standby --wait on && kc-vm-start win11", 180)
    check("node2")
