"""A key, and a valid heartbeat."""

from kisscluster.cluster.heartbeat.protocol import Payload

KEY = b"k" * 64
PAYLOAD = Payload("demo", "node2", "storage", "ab" * 16, 7, {"cd" * 16: 5},
               {"drbd/web1": "Connected Secondary/Secondary UpToDate/UpToDate r", "even/web1": "", "local/fit": "yes"})
