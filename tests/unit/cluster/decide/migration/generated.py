"""Any facts that a side of a migration may meet, whether or not they fit together."""

from hypothesis import strategies as st

from kisscluster.cluster.decide.migration import reasons
from kisscluster.cluster.decide.migration.reasons import Cause, Reason
from tests.unit import facts as f

BOTH_PRIMARY = "Connected Primary/Primary UpToDate/UpToDate r"
REASONS = st.sampled_from([Reason(cause, cause.name) for cause in Cause])
OPTIONAL_REASONS = st.none() | st.none() | st.none() | REASONS
GUESTS = st.sampled_from(["", "running", "paused", "inmigrate", "finish-migrate", "postmigrate", "io-error"])
NODES = st.sampled_from([
    f.node(), f.node(), f.node(), f.node(f.SILENT), f.node(f.DEAD), f.node(stale="kc-heartbeat is not running"),
    f.node(f.DEAD._replace(starting=True)), f.node(me={"leaving": True}), f.node(peer={"standby": True})])
DISKS = st.sampled_from([f.PRIMARY, BOTH_PRIMARY, f.PEER_PRIMARY, f.FROZEN, f.ALONE, None])
OUTGOING = st.sampled_from(["go", "gone", "over", ""])
INCOMING = st.sampled_from(["", "16010", "16010 ready", "16010 no: never"])
SENDERS = st.builds(
    f.vm, DISKS, st.builds(f.copy, incoming=INCOMING, unflushed=st.booleans()),
    outgoing=OUTGOING, missed=st.sampled_from(["", reasons.PEER_SILENT.text]))
RECEIVERS = st.builds(f.vm, DISKS, st.builds(f.copy, DISKS, outgoing=OUTGOING), incoming=st.just("16010"))
