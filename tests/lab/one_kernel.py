"""Our commands on both ends of a DRBD resource with two volumes, inside the counted machine.

One kernel needs two names for it: the guest is r1 on node1, and r2 on node2. Nothing else of the cluster runs.
"""

from kisscluster.cluster.decide.drbd_config import OPTIONS
from tests.lab import counted_machine, package, setup

RESOURCE = """resource r{node} {{ protocol C; {options}
  volume 0 {{ device minor {node}0; disk /dev/ram{node}0; meta-disk internal; }}
  volume 1 {{ device minor {node}1; disk /dev/ram{node}1; meta-disk internal; }}
  on node1 {{ address 127.0.0.1:700{node}; }} on node2 {{ address 127.0.0.1:700{peer}; }} }}
"""
HEARTBEAT = """
import os, time
from kisscluster import VERSION
from kisscluster.base.state import State
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.observe import kernel
run = State("/run/kisscluster")
while True:
    disks = kernel.read()
    facts = {"links": Links(), "peer/local/lan": "steady", "peer/local/version": VERSION}
    for name, peer in (("r1", "r2"), ("r2", "r1")):
        facts[f"peer/ahead/{name}"] = "" if os.path.exists(f"/var/lib/kisscluster/ahead/{peer}") else None
        facts |= {f"drbd/{name}": disks.get(name), f"peer/drbd/{name}": disks.get(peer)}
    for name, value in (facts | {"alive": time.clock_gettime(time.CLOCK_BOOTTIME)}).items():
        run.remove(name) if value is None else run.write(name, str(value))
    time.sleep(0.5)
"""
SSH = """#!/bin/bash
me=${KC_NODE#node}; peer=$((3 - me)); line=${*: -1}
set -o pipefail; KC_NODE=node$peer sh -c "${line// r$me/ r$peer}" | sed "s/\\"r$peer\\"/\\"r$me\\"/"
"""
SETUP = r"""
hostname node1; modprobe drbd; modprobe brd rd_nr=22 rd_size=1024; rm /usr/bin/{ssh,systemctl}
cp drbd.conf /etc; cp ssh /usr/bin; ln -s true /usr/bin/systemctl; cp kisscluster.conf /etc/kisscluster
VAR=/var/lib/kisscluster; mkdir -p $VAR; mount -t tmpfs var $VAR
mkdir -p $VAR/{ahead,split-brain} kisscluster/{wake,lock} /dev/drbd/by-res/r{1,2} /etc/kisscluster/vm
for n in 1 2; do
    cp vm.conf /etc/kisscluster/vm/r$n.conf
    for v in 0 1; do ln -s ../../../drbd$n$v /dev/drbd/by-res/r$n/$v; done
done
# The clock leaps while a file is read for the first time
cat /lib/drbd/drbd* /usr/sbin/drbd* /usr/bin/{dd,find,flock,grep,sed,setpriv,touch} > /dev/null
for command in kc-resolve kc-promote kc-fence-peer; do $command --help > /dev/null; done
python3 heartbeat &
until test -e kisscluster/alive; do sleep 0.1; done

# Wait until so many volumes match, and the nodes have heard that
await() {
    for _ in $(seq 60); do
        sleep 1
        if [ $(grep -c "$2" /proc/drbd) = $1 ]; then sleep 1; return; fi
    done
    cat /proc/drbd; false
}
kc() { sleep 1; status=0; KC_NODE=node$1 "${@:2}" r$1 || status=$?; echo "= exit $status"; }
fresh() {
    drbdadm down r1 r2; rm -f $VAR/*/r?
    for disk in /dev/ram{1,2}{0,1}; do printf none | dd of=$disk bs=4k conv=sync oflag=direct status=none; done
    drbdadm create-md --force r1 r2 &> /dev/null; drbdadm up r1 r2; await 4 cs:Connected
    drbdadm new-current-uuid --clear-bitmap r1/0 r1/1; await 4 UpToDate/UpToDate
}
write() { for v in ${@:2}; do printf node$1 | dd of=/dev/drbd$1$v bs=4k conv=sync oflag=direct status=none; done; }
block() { dd if=/dev/ram$1 bs=4k count=1 iflag=direct status=none | tr -d '\0'; }
data() { echo = data $(block ${1}0) $(block ${1}1); }
roles() { echo = roles $(drbdadm role r$1 | cut -d/ -f1); }
"""


def run(script: str) -> list[str]:
    """Return the results of kc, data and roles. While /run/permit exists, DRBD may continue alone on both nodes."""
    options = OPTIONS.replace(setup.HANDLER, f"test -e /run/permit && exit 4; {setup.HANDLER}")
    resources = "".join(RESOURCE.format(node=node, peer=3 - node, options=options) for node in (1, 2))
    files = {"drbd.conf": "global { usage-count no; disable-ip-verification; }\n" + resources, "heartbeat": HEARTBEAT,
             "ssh": SSH, "kisscluster.conf": setup.kisscluster_conf(deadtime=10), "vm.conf": setup.vm_conf("web1")}
    lines = counted_machine.run(SETUP + script, files, package.deb(), memory="1G")
    print(*lines, sep="\n")
    return [line.removeprefix("= ") for line in lines if line.startswith("= ")]
