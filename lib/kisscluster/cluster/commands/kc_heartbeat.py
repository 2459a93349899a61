"""kc-heartbeat: exchange heartbeats on both networks, ping the ping address, and write the results to state files."""

import ctypes
import os
from contextlib import suppress

from kisscluster.base import journal
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import load
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.secret import heartbeat_digest, read_secret
from kisscluster.base.state_names import Run
from kisscluster.cluster.act.reset import prepare_reset
from kisscluster.cluster.heartbeat.daemon import Daemon
from kisscluster.cluster.heartbeat.sockets import REAL
from kisscluster.cluster.observe.last_good_config import load_config

MCL_CURRENT, MCL_FUTURE, MCL_ONFAULT = 1, 2, 4
CAPABILITY_VERSION_3, CAP_NET_RAW = 0x20080522, 13


def lock_memory(call: Call) -> None:
    """A daemon that waits for a swapped-out page looks dead. MCL_ONFAULT locks only the pages that are used."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT):
        call.log(f"mlockall: {os.strerror(ctypes.get_errno())}", journal.DEBUG)


def keep_only_net_raw() -> None:
    """The unit also grants CAP_DAC_OVERRIDE, to open /proc/sysrq-trigger. A network daemon must not keep that."""
    libc = ctypes.CDLL(None, use_errno=True)
    header = (ctypes.c_uint32 * 2)(CAPABILITY_VERSION_3, 0)
    sets = (ctypes.c_uint32 * 6)()  # effective, permitted and inheritable; then their upper halves
    failed = libc.capget(header, sets)
    for index in range(len(sets)):
        kept = 1 << CAP_NET_RAW if index < 3 else 0
        sets[index] &= kept
    if failed or libc.capset(header, sets):
        raise Failure(Exit.PERMISSION, f"cannot drop its capabilities: {os.strerror(ctypes.get_errno())}")


def work(call: Call) -> int:
    reset = None if call.dry else prepare_reset()
    if os.geteuid() != 0:
        keep_only_net_raw()
    # a dry run checks the file itself, so it must not fall back to the last good version
    config = load(call.config_file) if call.dry else load_config(call.config_file, call.state)
    if config.mistake:
        call.warn(f"{config.mistake}: using the last valid version")
    credentials = os.environ.get("CREDENTIALS_DIRECTORY")
    key = read_secret(config.secret, f"{credentials}/secret" if credentials else None)
    if not call.runner.announce(f"exec kc-heartbeat --config {call.config_file} --run-dir {call.run.root}"):
        return Exit.OK
    lock_memory(call)
    daemon = Daemon(config, key, call.run, call.state, REAL._replace(reset=reset))
    with suppress(OSError):  # the daemon reports a full /run itself
        call.run.write(Run.WORKS_WITH, heartbeat_digest(config, key))
    os.set_blocking(2, False)
    daemon.forever()
    return Exit.OK


PURPOSE = "Exchange heartbeats with the peer, and record the state of the links."
DANGER = "it resets this node if a guest's disk hangs for hang_timeout. The guests here lose power."
main = Command("kc-heartbeat", PURPOSE, work, danger=DANGER)
