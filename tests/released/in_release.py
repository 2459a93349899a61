"""Print a release's record as JSON. The arguments name the parts.

record.py runs this file in the release's tree, so the imports are that release's code and scenes.
"""

import json
import sys
from typing import Any

from kisscluster import VERSION
from kisscluster.cluster.heartbeat.protocol import Payload, seal
from tests.released import offer
from tests.released.outputs import output
from tests.released.scenes import SCENES

# One of each kind, and those about the node that its peer's rules read
FACTS = {
    "decision": "home both nodes are healthy", "drbd/web1": "Connected Primary/Secondary UpToDate/UpToDate r",
    "even/web1": "", "yields/web2": "", "claim/web2": "home", "ahead/web2": "", "local/running/web1": "",
    "local/stopped/web2": "yes 3", "local/outgoing/web1": "go", "local/incoming/web2": "16010 ready",
    "local/standby": "no 4", "local/maintenance": "yes 7", "local/fit": "yes", "local/lan": "steady",
    "local/interval": "0.2", "local/deadtime": "2", "local/version": VERSION,
}


def heartbeat() -> dict[str, Any]:
    """A datagram, and what it was made of."""
    fields: dict[str, Any] = {"cluster": "demo", "node": "node2", "network": "storage", "boot": "ab" * 16, "seq": 12345,
                              "heard": {"cd" * 16: 678}, "facts": FACTS, "first": "", "end": "~"}
    secret = (offer.SAMPLES / "secret").read_text().strip()
    return {"secret": secret, "datagram": seal(secret.encode(), Payload(**fields)).hex(" ", -32), "fields": fields}


if __name__ == "__main__":
    print(json.dumps({
        "version": VERSION,
        "parts": {name: offer.PARTS[name]() for name in sys.argv[1:] if name in offer.PARTS},
        "outputs": {command: {name: output(command, scene) for name, scene in scenes.items()}
                    for command, scenes in SCENES.items()},
        "heartbeat": heartbeat(),
    }))
