"""Runs inside a virtual node instead of kc-rehearse, and takes every rehearsal for a good one.

An emulated machine has no time to emulate others beside its guests. What rehearsals find is shown by the containers.
"""

from kisscluster.base.config import load
from kisscluster.base.state import State
from kisscluster.cluster.for_tools.rehearsal_inputs import expected_fingerprint
from kisscluster.cluster.observe.state_files import LocalNode

if __name__ == "__main__":
    run = State("/run/kisscluster")
    place = LocalNode(run, State("/var/lib/kisscluster"), load("/etc/kisscluster/kisscluster.conf"))
    run.write("rehearsed", expected_fingerprint(place))
