"""Replaces kc-rehearse inside a virtual node, and reports every rehearsal as passed.

An emulated node has no time for rehearsals beside its guests. The containers test them.
"""

from kisscluster.base.config import load
from kisscluster.base.state import State
from kisscluster.cluster.for_tools.rehearsal_inputs import expected_fingerprint
from kisscluster.cluster.observe.state_files import LocalNode

if __name__ == "__main__":
    run = State("/run/kisscluster")
    place = LocalNode(run, State("/var/lib/kisscluster"), load("/etc/kisscluster/kisscluster.conf"))
    run.write("rehearsed", expected_fingerprint(place))
