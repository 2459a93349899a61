"""Every problem that kc-status and kc-notify can show: its level, sentence, remedy and grouping, and whether it
stops an upgrade.

A key is `topic:name`. The topic is released (--json, local/wrong/TOPIC) and is the heading in docs/trouble.md.
Other modules only report a key with its parameters: by `problem()`, or by `finding()` for a state file.
"""

from enum import IntEnum
from typing import NamedTuple

from kisscluster import OLDEST_PEER
from kisscluster.base import decision_reasons as reasons


class Level(IntEnum):
    """Journal priorities (sd-daemon(3)): lower is worse."""

    CRITICAL = 3  # a guest is down, or the next failover would fail or lose data
    WARNING = 4  # anything else; also the flags that an administrator has set, and a resync, which ends by itself
    NOTICE = 5  # a problem has ended


class Topic(NamedTuple):
    """How kc-notify groups and times the alarms of a topic. Their keys name only the topic, so all rows share this."""

    without_peer: bool = False  # a node can see its end without hearing the peer
    after: tuple[str, ...] = ()  # it is hidden while one of these causes is reported
    until: tuple[str, ...] = ()  # it has ended only once these consequences have
    group: str = ""  # topics of one group share a notification
    at_once: bool = False  # it has lasted a while when it appears, and little time is left to act
    asked: bool = False  # the administrator caused it, and only needs a reminder
    weekly: bool = False  # it is sent again each week: nobody notices it until a restore is needed
    of_links: bool = False  # a loose plug causes these topics in turn
    of_guests: bool = False  # guests are out of service, so the subject must not add that all run
    configured: bool = False  # it is expected while kc-configure runs
    staged: bool = False  # its rows are the stages of one fault and its repair, so a further row is no new cause


class Row(NamedTuple):
    """`remedy` is the released name by which a state file passes command and advice to the peer.

    Such a command can use only {what}, {vm}, {peer}, {file} and {secret}: the reading node fills them in.
    `advice` has a line for each way out.
    """

    level: Level
    text: str
    command: str = ""
    advice: str = ""
    remedy: str = ""
    topic: Topic | None = None  # only in a topic's first row
    own: bool = False  # it is about this node, although kc-status prints no name; all of local/wrong/ is
    stops_upgrade: bool = True  # false for what an upgrade fixes, or does not make worse


CRITICAL, WARNING = Level.CRITICAL, Level.WARNING
# fmt: off
# Commands and advice that several rows share
ABSENT = "{node} does not have {guests} yet: {effect}"
APPEARS = "it is attached by itself once you unlock or connect it, but not during maintenance"
ADJUST, EDITOR, RESTART = "kc-adjust -v {vm}", "editor {file}", "systemctl restart kc-heartbeat.service"
EDIT, INSTALL = (EDITOR, "", "edit"), ("apt install {what}", "", "package")
FETCH, HOSTNAME = ("scp -p {peer}:{what} {what}", "", "file"), ("hostnamectl hostname {what}", "", "hostname")
FULL = ("df -h {what}; df -i {what}; "
        "find $(findmnt -no TARGET -T {what}) -xdev -type f -printf '%k KiB %p\\n' | sort -n | tail",
        "free some space: the largest files are shown last", "full")
OWN_LINK = ("the command suits only a direct cable, or a VLAN of the two nodes; "
            "otherwise see /usr/share/doc/kisscluster/networks.md")
CONFIRM = "kc-fence --confirm", "type kc-fence --confirm only once the peer is off for sure, and stays off"
CHOOSE = "kc-resolve {vm}", "choose the copy to keep: the command shows both, and what each choice loses"
# Guests that are down or frozen for one reason share a text, and so a line. decisions.py joins their commands
MAY_RUN = ("out of service: the peer may be running it", CONFIRM[0],
           f"reconnect the peer or switch it on, and nothing is lost\nor {CONFIRM[1]}")
ACCEPT = ("out of service until you decide: {reason}, so the peer may have newer data", "kc-resolve {vm}",
          "{back}, and nothing is lost\nor, only if you have seen that it is off, continue without it, "
          "and lose {loss}")  # also after a proof: the peer may be on again, and cut off
CRASHED = ("kc-log {vm}; systemctl reset-failed kc-vm@{vm}; rm -f /run/kisscluster/local/crashed/{vm}",
           "find the cause, also in the guest's own log; the command ends this alarm")
MEND = "kc-compare --mend {vm}", "first rule out a failing disk: the command trusts the copy that is in use"
BLIND = "until this is fixed, this node starts no guest, and cannot see whether those of the peer run"
FIREWALL = ("this node's firewall keeps the peer out: TCP port {port} is closed to it: "
            "live migration fails, or DRBD cannot reconnect after an interruption")
LVM_OPEN = "no filter keeps this node's LVM out of the guests' disks"
LVM_RULES = 'begin your global_filter with "r|^/dev/drbd|", "r|^/dev/block/147:|"'
NO_DRBD = "the kernel {what} has {found}, and guests need 8.4"
TOO_SMALL = "{node} cannot hold all guests: they need {need} MiB, it has {has} for them"
HANGS = "{node}'s disk {disks} hangs; waiting guests: {guests}; "
SCRATCH = "/var/lib/kisscluster/scratch"
NO_JOBS = "this node refuses backups, boot tests and snapshots: its guests are encrypted, but "
MISSING, NO_FENCE = "it needs {path}, which is not there", "{node}'s fence command would fail: "
POWER_CYCLE = "kc-vm-stop --now {vm} && kc-vm-start {vm}"
RELOAD_NM = " > /etc/NetworkManager/conf.d/kisscluster-{what}.conf && systemctl reload NetworkManager"
# linux-image-amd64 would install that kernel again
REMOVE_KERNEL = "apt remove linux-image-{what} && apt-mark hold linux-image-amd64"
# kc-quorum's path and timer are aliases of kc-failover's, and can be masked on their own
UNITS = "kisscluster.target kc-{{quorum,failover}}.{{path,timer,service}}"
TICK = "kc-quorum.service kc-housekeeping.{{path,timer,service}}"
# Topics that several rows share
LOCAL, LINK = Topic(without_peer=True), Topic(group="links", of_links=True)
FLAG = Topic(without_peer=True, asked=True)
OUTAGE = Topic(without_peer=True, of_guests=True, group="outage")
MIRROR = Topic(after=("peer", "storage", "hung"), group="disks")

ALARMS = {
    # The pair
    "facts:stale": Row(CRITICAL, "{reason}", "systemctl unmask kisscluster.target kc-heartbeat.service; "
        f"systemctl start kisscluster.target; {RESTART}", BLIND, topic=LOCAL, own=True),
    "facts:starting": Row(CRITICAL, reasons.STARTING, "", BLIND, own=True),
    "peer:dead": Row(CRITICAL, "{reason}", "", "{advice}",  # "the peer is dead: ..."
        topic=Topic(without_peer=True, until=("resync",))),
    "peer:unconfirmed": Row(CRITICAL, reasons.UNCONFIRMED, *CONFIRM),
    "peer:away": Row(CRITICAL, "the peer is away: it announced a shutdown or reboot", "",
        "wait for its boot, or switch it on"),
    "peer:silent": Row(CRITICAL, reasons.PEER_UNHEARD, "kc-status"),
    "peer:fenced": Row(CRITICAL, "the peer has returned while its fence command runs, and gets no answer", "",
        "wait for the end of that command, at most a minute; if the peer is then off, switch it on"),
    "peer:card": Row(CRITICAL, "the peer may be off: a network card with Intel AMT or a management board answers "
        "even then", *CONFIRM),
    "peer:alone": Row(CRITICAL, reasons.ALONE,
        "", "repair the network, or switch the peer on"),
    "peer:drilled": Row(CRITICAL, "the drill has reset the peer: it comes back by itself"),
    "peer:timeout": Row(CRITICAL, "if fencing fails for {seconds:g} seconds, " + reasons.UNFENCED),
    "storage:down": Row(CRITICAL, reasons.STORAGE_DOWN, "",
        "check the cable and the card at each end: until it is back, guests write to one node only",
        topic=LINK._replace(until=("resync",))),
    "production:down": Row(WARNING, reasons.LAN_DOWN, "",
        "check the switch and its cables: until then, a node's death may need you for its failover", topic=LINK),
    "production:same_mac": Row(WARNING, "both nodes have the MAC address {mac} on the LAN, so the switch confuses them",
        "cat /etc/machine-id; grep -rsi {mac} /etc/network /etc/systemd/network /etc/NetworkManager /etc/netplan",
        "a cloned system disk causes that: see `production` in /usr/share/doc/kisscluster/trouble.md"),
    "ping:down": Row(CRITICAL, reasons.PING_DOWN, "",
        "repair that device, or set `ping` to one that always answers, in kisscluster.conf on both nodes", topic=LINK),
    "ping:limited": Row(CRITICAL, "the ping address {address} lost {lost} of {sent} pings at {rate:.1f} a second: that "
        "can cancel every failover", "{ping}", "lift that device's limit for pings\nor set `ping` to another address\n"
        "or set `deadtime = {deadtime:g}`, which slows each failover. Change kisscluster.conf on both nodes"),
    "vote:inside": Row(CRITICAL, "the ping address {address} is {owner}: when its node dies, no node takes over",
        EDITOR, "name another one on both nodes{examples}"),
    "ip:blocked": Row(WARNING, reasons.NO_IP, "",
        "compare `ip -brief address` on both nodes, then check their firewalls", topic=LINK),
    "unfit:no_lan": Row(CRITICAL, "{node} has no LAN{effect}", "ip -brief address",
        "check its cable and its switch port",
        topic=Topic(after=("hung", "qemu", "run", "state"), of_links=True)),
    "unfit:unknown": Row(CRITICAL, "{node} has not reported yet whether it has a LAN{effect}"),
    "unfit:unable": Row(CRITICAL, "{node} cannot start any guest{effect}"),
    "unfit:standby": Row(WARNING, "{node} is in standby{effect}", "kc-standby off"),
    "unfit:leaving": Row(WARNING, "{node} is shutting down{effect}"),
    "standby:on": Row(WARNING, "this node is in standby", "kc-standby off", topic=FLAG, own=True),
    "standby:suspended": Row(WARNING, "this node is in standby, but takes the guests because the peer has failed",
        "kc-standby off", own=True),
    "maintenance:on": Row(WARNING, "maintenance is on: neither node starts or moves a guest by itself, "
        "not even when one dies", "kc-maintenance off", topic=FLAG),
    "drill:failed": Row(CRITICAL, "the drill of {node} failed: {reason}", "kc-drill",
        "fix that and repeat the drill, or end this alarm with kc-drill --dismiss", topic=LOCAL),
    "drill:running": Row(CRITICAL, "a drill is running, and resets one node: the standby and the disconnected disks "
        "are part of it", "kc-drill --wait"),
    "fences:one": Row(WARNING, "only one of the nodes has a fence command: that protects nothing", "",
        "set `fence` in kisscluster.conf for both or for none"),
    "fences:no_timeout": Row(WARNING, "kisscluster.conf has no line fence_timeout: add it above [nodes], on both "
        "nodes. With 0 a dead node's guests wait until its fence command or you confirm that it is off, as now; "
        "with 30 they wait for 30 seconds at most", EDITOR, stops_upgrade=False),
    "duplicate:replaced": Row(WARNING, reasons.DUPLICATE,
        RESTART, "switch this machine off; if it is the right one, switch the others off and then type the command",
        topic=LOCAL),
    # The peer gets the new secret first, so a failed ssh changes nothing. Only its storage address is surely its own
    "duplicate:rekey": Row(WARNING, "another machine has the names and the secret of this pair: {machines}",
        "(umask 077 && head -c 33 /dev/urandom | base64 > {secret}.new) && ssh -o HostKeyAlias={peer} {address} "
        "{on_peer} < {secret}.new && mv {secret}.new {secret} && " + RESTART,
        "switch it off, because it may start guests; the command gives this pair a new secret"),
    "duplicate:other": Row(WARNING, "another machine has the names and the secret of this pair: {machines}", "",
        "switch it off"),
    "unsupported:peer": Row(CRITICAL, "{reason}", f"apt install ./kisscluster_{OLDEST_PEER}_all.deb",
        "that stops no guest; /usr/share/doc/kisscluster/upgrade.md shows how to build that package"),
    "version:differs": Row(WARNING, "the nodes run different versions of KISScluster: {mine} on this node, "
        "{theirs} on the peer", "apt install ./kisscluster_{newer}_all.deb",
        "copy that package to the node first, or take it from your repository: apt update && apt install kisscluster",
        stops_upgrade=False),
    "card:answers": Row(WARNING, "the peer's network card on the {network} answers while the peer is off: "
        "that is no sign of life any more", stops_upgrade=False),
    "room:too_small": Row(WARNING, TOO_SMALL + "; after a failover {guests} would stay down"),
    "room:tight": Row(WARNING, TOO_SMALL + "; a failover starts them all, but the kernel may then kill one",
        stops_upgrade=False),
    "room:too_many": Row(WARNING, "{reason}"),
    "config:installed": Row(WARNING, "kisscluster.conf marks {node} as missing, but it is installed: the line is "
        "ignored", "sed -i '/^ *missing *=/d' {file}", "type this on both nodes",
        topic=Topic(without_peer=True, configured=True)),
    "config:differs": Row(WARNING, reasons.CONFIG_DIFFERS + "{files}", "{commands}", "{advice}"),
    "resources:differ": Row(WARNING, "the nodes' files in /etc/drbd.d differ: a guest may stay down after the next "
        "boot{files}", "{commands}", "{advice}", topic=Topic(configured=True)),
    "resources:secret": Row(WARNING, "the nodes have different secrets for DRBD, or only one has a secret: no disk can "
        "connect again", "editor /etc/drbd.d/global_common.conf",
        "give both the same cram-hmac-alg and shared-secret, then type kc-adjust for each guest"),
    "sectors:differ": Row(CRITICAL, "the disks have sectors of {mine} bytes on this node, and of {theirs} on the peer: "
        "the two copies of {guests} can differ unnoticed", "lsblk --output NAME,LOG-SEC",
        "give both nodes the same sector size: see `sectors` in /usr/share/doc/kisscluster/trouble.md"),
    "unlike:mtu": Row(WARNING, "the MTU of {bridges} is {mine} on this node, and {theirs} on the peer: a guest can "
        "lose large packets after a failover", "ip link show type bridge", "set the same MTU on both nodes",
        stops_upgrade=False),
    "unlike:zone": Row(WARNING, "the time zone is {mine} on this node, and {theirs} on the peer: a failover shifts "
        "backup times, and the clocks of guests with `clock = localtime`", "timedatectl set-timezone {zone}",
        "set the right zone on the node that is wrong", stops_upgrade=False),
    "unlike:store": Row(WARNING, "{node} cannot reach the backup store of {guests}: {reason}", "kc-rehearse",
        "create or mount the folder, or give root there access; then the command checks again", stops_upgrade=False),
    "unlike:ups": Row(WARNING, "{node} has no UPS in /etc/nut/upsmon.conf: it would not shut down in a power cut", "",
        "set NUT up on both nodes: see /usr/share/doc/kisscluster/power.md", stops_upgrade=False),
    "clock:utc": Row(WARNING, "`clock = localtime` gives it UTC at every boot, because this node is in UTC",
        "timedatectl list-timezones", "set the guest's time zone on both nodes: timedatectl set-timezone ZONE",
        stops_upgrade=False),
    "power:battery": Row(WARNING, "{node} runs on battery", topic=LOCAL),
    "power:low": Row(WARNING, "{node}'s battery is low: it shuts down"),
    "power:off": Row(WARNING, "{node} went off during a power cut", "", "it starts again when the power is back"),
    "power:unknown": Row(WARNING, "{node} cannot read its UPS: it would not notice a power cut", "kc-power"),
    "power:unmonitored": Row(WARNING, "{node} would not be shut down by NUT: {reason}", "systemctl status nut-monitor",
        "check its lines MONITOR, with the user and password, and SHUTDOWNCMD in /etc/nut/upsmon.conf",
        stops_upgrade=False),
    "power:worn": Row(WARNING, "{node}'s UPS reports a worn battery", "", "replace the battery", stops_upgrade=False),
    "power:weak": Row(WARNING, "{node}'s UPS has a low battery on mains power: a power cut would shut the node down at "
        "once", "", "if this lasts, replace the battery or reduce the load", stops_upgrade=False),
    "power:alarm": Row(WARNING, "{node}'s UPS reports an alarm: {reason}", stops_upgrade=False),
    "power:overload": Row(WARNING, "{node}'s UPS is overloaded: it may fail in a power cut", "", "reduce the load",
        stops_upgrade=False),
    "power:outlets": Row(WARNING, "{node}'s UPS reports that its outlets are off: it may not feed the node",
        stops_upgrade=False),
    "power:discharging": Row(WARNING, "{node}'s UPS reports mains power, but its battery is discharging", "",
        "if the power has failed, this model needs `onlinedischarge` in ups.conf", stops_upgrade=False),
    "power:waiting": Row(WARNING, "{node} starts no guest until the power is back and steady", "rm {file}",
        "to end the wait, type the command on both nodes"),
    "unseen:file": Row(WARNING, "only root may read {file}", topic=LOCAL),

    # One node. The state rows and space:low also describe /run/kisscluster, under the topic run
    "state:full": Row(CRITICAL, "{what} is full", *FULL, topic=LOCAL),
    "state:readonly": Row(CRITICAL, "{what} is read-only", "journalctl -kp warning -n 20; findmnt -T {what}",
        "its disk is probably failing: `mount -o remount,rw` helps only if the kernel logs no error", "readonly"),
    "state:unusable": Row(CRITICAL, "{folder} cannot be used: {error}"),
    "hung:resets": Row(CRITICAL, HANGS + "{node} resets itself when that has lasted {seconds:g} s, and {peer} takes "
        "over", "", "to prevent the reset, type `kc-maintenance on` on {peer}", topic=Topic(at_once=True)),
    "hung:stays": Row(CRITICAL, HANGS + "{node} does not reset itself as long as {reason}", "",
        "before you reset {node} or switch it off, read `hung` in /usr/share/doc/kisscluster/trouble.md"),
    "slow:disk": Row(WARNING, "{node}'s disk {disks} needs seconds for a request, which slows guests on both nodes",
        "journalctl -k -p warning", "check that disk and its controller"),
    "slow:link": Row(WARNING, "the storage link has slowed to {speed} Mbit/s, from {best}",
        "grep -s . /sys/class/net/*/speed",
        "replace its cable: guests write slowly, and a migration may become a restart"),
    "reset:hung": Row(WARNING, "{node} was reset or switched off at {time}, when its disk {disks} hung",
        "kc-standby off", "check that disk and its controller: until you type the command, {node} gets no guests back",
        topic=Topic(group="peer")),
    "reset:again": Row(WARNING, "{node} keeps failing, last at {time}",
        "kc-standby off", "find the cause: until you type the command, {node} gets no guests back"),
    "uplink:dead": Row(CRITICAL, "a network of the guests is down on this node: {bridges}",
        "ip -brief link; bridge link", "check the card, its cable and its switch port", "uplink", topic=OUTAGE),
    "bond:degraded": Row(WARNING, "a bond or bridge of this node has no signal on {cards}", "ip -brief link",
        "another card still works; check the cable and its switch port", "bond", topic=LOCAL, stops_upgrade=False),
    "space:low": Row(WARNING, "{what} is nearly full", *FULL, topic=LOCAL),
    "scratch:plain": Row(WARNING, NO_JOBS + f"{SCRATCH} is not",
        "lvcreate -y -L 20G -n kc_scratch {what} && mkfs.ext4 -q -m 0 /dev/{what}/kc_scratch"
        f" && sed -i /kc_scratch/d /etc/fstab && echo /dev/{{what}}/kc_scratch {SCRATCH} ext4"
        " nofail,x-systemd.wanted-by=$(systemd-escape -p /dev/{what}/kc_scratch).device >> /etc/fstab"
        f" && systemctl daemon-reload && mount -m {SCRATCH}",
        "the command gives that folder an encrypted volume: for its size, see /usr/share/doc/kisscluster/encryption.md",
        "scratch", topic=LOCAL, stops_upgrade=False),
    "scratch:unmounted": Row(WARNING, NO_JOBS + "its volume for {what} is not mounted", "mount -m {what}",
        "if the command fails, see /usr/share/doc/kisscluster/encryption.md", "unmounted", stops_upgrade=False),
    "swap:plain": Row(WARNING, "this node's guests are encrypted, but their memory can be swapped to {what}, which is "
        "not", "swapoff {what}", "the command switches it off until the next boot: to encrypt it, see "
        "/usr/share/doc/kisscluster/encryption.md", "swap", topic=LOCAL, stops_upgrade=False),
    "raid:degraded": Row(WARNING, "a software RAID is degraded: {arrays}",
        "cat /proc/mdstat; mdadm --detail /dev/{what}", "replace the failed disk, and add the new one with mdadm --add",
        "raid", topic=LOCAL),
    "raid:inactive": Row(WARNING, "a software RAID has not started: {arrays}",
        "cat /proc/mdstat; mdadm --detail /dev/{what}",
        "assemble it; if it is left over on a reused disk, stop it and erase its superblock", "assemble"),
    "raid:rebuilding": Row(WARNING, "a software RAID is degraded, and is being rebuilt: {arrays}", "cat /proc/mdstat",
        "wait for the rebuild", "rebuild"),
    "run:unwritable": Row(CRITICAL, "{what} cannot be written to: is it full?", *FULL, topic=LOCAL),
    "config:invalid": Row(WARNING, "the configuration is wrong: {error}", *EDIT),
    "config:missing": Row(WARNING, "the configuration is wrong: {error}", *FETCH),
    "config:hostname": Row(WARNING, "the configuration is wrong: {error}", *HOSTNAME),
    # kc-status prints these two after the word "configuration"
    "config:guest_invalid": Row(WARNING, "a guest's file has an error: {error}", EDITOR, own=True),
    "config:guest_missing": Row(WARNING, "a guest's file is missing: {error}", FETCH[0], own=True),
    "heartbeat:outdated": Row(WARNING, "kc-heartbeat works with an older configuration or secret",
        "ssh {peer} cat {secret} | cmp - {secret} && " + RESTART, "", "heartbeat", topic=LOCAL),
    "secret:unreadable": Row(CRITICAL, "the secret cannot be used: {error}"),
    "secret:mode": Row(CRITICAL, "the secret cannot be used: {error}", "chmod 0600 {what}", "", "mode"),
    "secret:invalid": Row(CRITICAL, "the secret cannot be used: {error}",  # a failed ssh makes no second secret
        "ssh {peer} 'test -e {secret} || kc-keygen -q' && scp -p {peer}:{secret} {secret}", "", "secret"),
    "secret:differs": Row(CRITICAL, "the peer uses another secret", "scp -p {peer}:{secret} {secret} && " + RESTART,
        "", "theirs"),
    "secret:renewed": Row(CRITICAL, "the peer uses another secret, which is older than this node's",
        "scp -p {secret} {peer}:{secret} && ssh {peer} " + RESTART, "", "ours"),
    "idle:stalled": Row(CRITICAL, "kc-failover {reason} on this node",  # "has not run to its end for 45 s"
        f"systemctl unmask {UNITS}; systemctl start {UNITS}", "no guest is started or moved there", "idle",
        topic=Topic(after=("hung",))),
    "tick:stalled": Row(WARNING, "{program} {reason} on this node", f"systemctl unmask {TICK}; systemctl start {TICK}",
        "guests still fail over, but other problems may go unnoticed", "tick", topic=Topic(after=("hung",))),
    "notify:stalled": Row(WARNING, "kc-notify {reason}: this node sends no notifications",
        "systemctl unmask kc-notify.{{timer,service}}; systemctl start kc-notify.timer", "", "mute",
        topic=Topic(without_peer=True, after=("facts", "run"))),
    "notify:failed": Row(WARNING, "{error}", "kc-notify --test", "", "notify"),  # "PROGRAM failed: ..."
    # Only what would be critical if it lasted is counted. A node without its LAN cannot run the guests in a failover
    "restless:flapping": Row(CRITICAL, "{counts}", "kc-log --since '2 hours ago'",
        "for a cable, check its plugs, then replace it; otherwise read the output of the command", "log",
        topic=LOCAL),
    # The advice is part of the text, because a peer with 0.10 knows only the released remedies
    "restless:gaps": Row(CRITICAL, "{counts}; that can cancel a failover: {advice}", *EDIT),
    "fence:syntax": Row(CRITICAL, NO_FENCE + "the shell does not understand it", *EDIT),
    "fence:program": Row(CRITICAL, NO_FENCE + "{path} is not there, or cannot be run", *EDIT),
    "fence:package": Row(CRITICAL, NO_FENCE + "it needs {what}, which is not there", *INSTALL),
    "fence:file": Row(CRITICAL, NO_FENCE + "it needs {what}, which is not there", *FETCH),
    # br_netfilter sets these values when it is loaded, so it must be loaded before systemd-sysctl runs
    "bridged:cut_off": Row(CRITICAL, "this node's firewall cuts the guests on {bridge} off from the LAN",
        "echo br_netfilter > /etc/modules-load.d/kisscluster-bridge.conf"
        " && printf 'net.bridge.bridge-nf-call-%s=0\\n' iptables ip6tables > /etc/sysctl.d/kisscluster-bridge.conf"
        " && systemctl restart systemd-sysctl.service", "", "bridged", topic=OUTAGE),
    "firewall:firewalld": Row(WARNING, FIREWALL,
        "firewall-cmd --permanent --zone=trusted --add-source={what} && firewall-cmd --reload", "", "firewalld",
        topic=LOCAL),
    "firewall:ufw": Row(WARNING, FIREWALL, "ufw allow from {what}", "", "ufw"),
    "firewall:firewalld_link": Row(WARNING, FIREWALL,
        "firewall-cmd --permanent --zone=trusted --change-interface={what} && firewall-cmd --reload",
        OWN_LINK, "zonelink"),
    "firewall:ufw_link": Row(WARNING, FIREWALL, "ufw allow in on {what}", OWN_LINK, "ufwlink"),
    "firewall:nft": Row(WARNING, FIREWALL, "editor /etc/nftables.conf && systemctl reload nftables.service", "", "nft"),
    "kernel:next": Row(WARNING, "after a reboot this node cannot start any guest: " + NO_DRBD, REMOVE_KERNEL, "",
        "kernel", topic=LOCAL),
    "qemu:no_guest": Row(CRITICAL, "this node cannot start any guest: {reason}"),  # a qemu or unready row
    "qemu:module": Row(CRITICAL, "DRBD is not loaded", "modprobe drbd", "", "module"),
    "qemu:only_kernel": Row(CRITICAL, NO_DRBD),
    "qemu:kernel": Row(CRITICAL, NO_DRBD, REMOVE_KERNEL + " && reboot",
        "this boots the previous kernel; when apt asks whether to abort the removal, answer no", "boot"),
    "drbdadm:fails": Row(WARNING, "drbdadm fails on {node}: {reason}"),  # one of the next two rows
    "drbdadm:file": Row(WARNING, "{error}", "editor /etc/drbd.d/{what} && drbdadm sh-nop", "", "drbd"),
    "drbdadm:hostname": Row(WARNING, "the host name is {host}, which DRBD's files do not know", *HOSTNAME),
    # Only kc-doctor shows these. Most of its checks are in monitoring/doctor/judge_setup.py
    "setup:networkd": Row(WARNING, "{interface} {fault}, and DRBD gives up then: "
        "expected ConfigureWithoutCarrier=yes and IgnoreCarrierLoss=yes", "editor {what} && networkctl reload", "",
        "networkd"),
    "setup:carrier": Row(WARNING, "{what} loses its address when the storage cable is pulled, and DRBD gives up then",
        "printf '[device-%s]\\nmatch-device=interface-name:%s\\nignore-carrier=yes\\n' {what} {what}" + RELOAD_NM,
        "", "carrier"),
    "setup:unmanaged": Row(WARNING, "NetworkManager may take the address of {what} away after a boot",
        "printf '[keyfile]\\nunmanaged-devices+=interface-name:%s\\n' {what}" + RELOAD_NM, "", "unmanaged"),
    "setup:deprecated": Row(WARNING, "QEMU has deprecated {machine}, the machine type of hardware {number}, and a "
        "later release will drop it", "man kisscluster-vm", "{step} once both nodes have it; then restart each guest"),
    "setup:hotplug": Row(WARNING, "both ifupdown (allow-hotplug) and systemd-networkd configure {card}: this node can "
        "lose that network at each boot", "systemctl mask {unit}"),
    "setup:port": Row(WARNING, "{card} is a port of {bridge}, but has the address {addresses}: this can cut the node "
        "off from the LAN", "grep -rsw {card} /etc/network /etc/systemd/network /etc/NetworkManager /etc/netplan",
        "let only the bridge have addresses, then reboot; the command shows what configures the port"),
    "setup:reachable": Row(WARNING, "this node has an IPv6 address on {bridge}, so its guests can reach the node",
        "echo net/ipv6/conf/{bridge}/disable_ipv6=1 | tee /etc/sysctl.d/kisscluster-{bridge}.conf | sysctl -p -",
        "if the node needs an address there, give it a static one"),
    "setup:uplink": Row(WARNING, "no network card is a port of {bridge}: its guests do not reach the LAN",
        "ip -brief address; bridge link",
        "add the LAN card, and remove whatever else configures it: see /usr/share/doc/kisscluster/networks.md"),
    "setup:spanning_tree": Row(WARNING, "spanning tree on {bridge} cuts a guest off for up to {seconds:g} s after each "
        "start or migration", "ip -details link show {bridge}; bridge link",
        "switch it off, unless that makes a loop: see /usr/share/doc/kisscluster/networks.md"),
    "setup:password": Row(WARNING, "every user can read a password in {file}, line {lines}", EDITOR,
        "move it to a file that only root can read, then change it: see /usr/share/doc/kisscluster/passwords.md"),
    "setup:password_file": Row(WARNING, "every user can read the password file {file}", "chmod 600 {file}",
        "then change the password"),
    "setup:flushes": Row(WARNING, "DRBD has {options}: a power cut can lose confirmed writes",
        "grep -n flushes /etc/drbd.conf /etc/drbd.d/*",
        "remove that on both nodes, then type kc-adjust for each guest"),
    "setup:lvm_open": Row(WARNING, LVM_OPEN,
        "printf '%s\\n' 'devices {{' '    global_filter = [ \"r|^/dev/drbd|\" ]' '}}' >> /etc/lvm/lvmlocal.conf"),
    "setup:lvm_rules": Row(WARNING, LVM_OPEN, EDITOR, LVM_RULES),
    "setup:lvm_hidden": Row(WARNING, "LVM ignores your global_filter in {file}: the one for DRBD replaces it",
        "editor /etc/lvm/lvm.conf /etc/lvm/lvmlocal.conf && pvs",
        f"run the playbook install again, or {LVM_RULES} and delete the other; pvs must still list all disks"),
    "setup:lvm_scan": Row(WARNING, "with scan_lvs = 1, LVM looks into the guests' logical volumes",
        "grep -n scan_lvs /etc/lvm/*.conf", "set it to 0, or reject these volumes in global_filter"),
    "setup:libvirt_disk": Row(WARNING, "libvirt's guest {what} has the disk of {guest}: running both destroys its data",
        "virsh dumpxml {what} > {what}.xml && virsh undefine --keep-nvram {what}", "", "libvirt"),
    "setup:libvirt_memory": Row(WARNING, "libvirt's guests take {mib} MiB: beside them this node cannot hold all "
        "guests", "virsh list", "", "virsh"),

    # A rehearsal. The first two rows frame one of the others as {reason}, and show its remedy
    "unready:failed": Row(CRITICAL, "could not start on {node}: {reason}"),
    "unready:untried": Row(CRITICAL, "could not be tried on {node}: {reason}"),
    "unready:late": Row(CRITICAL, "{error}", remedy="late"),  # a busy node did not answer in time
    "unready:error": Row(CRITICAL, "{error}"),
    "unready:definition": Row(CRITICAL, "{error}", *EDIT),
    "unready:syntax": Row(CRITICAL, "drbdadm: {error}", "editor /etc/drbd.d/{vm}.res && " + ADJUST, "", "syntax"),
    "unready:resource": Row(CRITICAL, "there is no DRBD resource of that name: {error}",
        "scp -p {peer}:/etc/drbd.d/{vm}.res /etc/drbd.d/ && " + ADJUST, "", "resource"),
    "unready:masked": Row(CRITICAL, "{what} is masked", "systemctl unmask {what}", "", "masked"),
    "unready:bridge": Row(CRITICAL, "there is no bridge {what}", "ip -brief link show type bridge; grep bridge {file}",
        "", "bridge"),
    "unready:memory": Row(CRITICAL, "it needs {need} MiB, and this node has {mib} for its guests", *EDIT),
    "unready:port": Row(CRITICAL, "it listens on {port}, and so does {other}", *EDIT),
    "unready:device": Row(CRITICAL, "its `extra` needs {path}, which is not there", *EDIT),
    "unready:package": Row(CRITICAL, MISSING, *INSTALL),
    "unready:file": Row(CRITICAL, MISSING, *FETCH),
    "unready:kvm": Row(CRITICAL, MISSING, "modprobe kvm_intel || modprobe kvm_amd; ls -l /dev/kvm",
        "if modprobe fails, switch virtualisation on in the BIOS", "kvm"),
    "disk:no_group": Row(CRITICAL, "its disk is missing: there is no {missing}", "lsblk --fs; vgs",
        APPEARS + "; for a new disk, type vgcreate and then kc-configure: see /usr/share/doc/kisscluster/replace.md",
        "group", topic=Topic(until=("disk", "resync"), staged=True)),  # one physical disk serves many guests
    "disk:no_volume": Row(CRITICAL, "its disk is missing: its volume does not exist, or is not active",
        "lvcreate --yes --size $(ssh {peer} blockdev --getsize64 /dev/{what})b --name {what}",
        "if lvs lists it, type `vgchange -ay`", "volume"),
    "disk:blank": Row(CRITICAL, "its disk was never initialised", "drbdadm create-md {vm} && " + ADJUST, "", "blank"),
    "disk:answers": Row(CRITICAL, "its disk has failed, and answers again", ADJUST, "", "attach"),

    # A guest's disk
    "disk:missing": Row(CRITICAL, "its disk on {node} is missing", "lsblk --fs", APPEARS),
    "disk:stale": Row(CRITICAL, "its disk on {node} has old data: its software RAID runs without any of the members "
        "that were in sync last", "kc-adjust --discard-stale {vm}",
        "boot that node with the right disk in place of the old one, and do not use mdadm --add for it\n"
        "or, if that disk is lost, resync this copy whole"),
    "disk:replace": Row(CRITICAL, "its disk on {node} has failed", "",
        "replace it: see /usr/share/doc/kisscluster/replace.md"),
    "disk:repair": Row(CRITICAL, "its disk on {node} has failed", "",
        "repair it if you can: it may have what the other copy lacks"),
    "resource:down": Row(CRITICAL, "its DRBD disk is not up on {node}", ADJUST),
    "resource:absent": Row(CRITICAL, ABSENT, "kc-configure"),
    "resource:by_hand": Row(CRITICAL, ABSENT, "for vm in {names}; do scp -p {source}:/etc/drbd.d/$vm.res /etc/drbd.d/"
        " && scp -p {source}:{folder}/$vm.conf {folder}/; done", "copy the files; kc-status then shows how to create "
        "the disks"),
    "apart:leaving": Row(CRITICAL, "its disk is not mirrored: the two copies are not connected", topic=MIRROR),
    "apart:unreported": Row(CRITICAL, "its disk is not mirrored: the two copies are not connected"),
    "apart:standalone": Row(CRITICAL, "its disk is not mirrored: the two copies are not connected", ADJUST),
    "apart:unreachable": Row(CRITICAL, "its disk is not mirrored: the two copies are not connected", "",
        "check the firewalls"),
    "apart:listening": Row(CRITICAL, "its disk is not mirrored: it connects once the peer reports that its copy is not "
        "frozen", "", "see kc-status on the peer"),
    "apart:old_instance": Row(CRITICAL, "its disk is not mirrored: the peer still has its old, frozen instance", "",
        "reset the peer, unless it does so by itself within a minute"),
    "apart:no_resync": Row(CRITICAL, "its disk is not mirrored: the copy on {node} is {state}, and no resync starts",
        "", "do not reconnect them: see `apart` in /usr/share/doc/kisscluster/trouble.md"),
    "apart:missed_end": Row(CRITICAL, "it cannot fail over: {node} has missed the end of the resync",
        "drbdadm pause-sync {vm}; drbdadm resume-sync {vm}"),
    "resync:running": Row(WARNING, "its copy on {node} is being brought up to date", topic=MIRROR),
    "resync:verify": Row(WARNING, "the two copies of its disk are being compared"),
    "split:both": Row(CRITICAL, "split brain: both copies were written to", *CHOOSE),
    "split:disputed": Row(CRITICAL, "DRBD and KISScluster disagree about which copy is newer", *CHOOSE),
    "unequal:blocks": Row(CRITICAL, "its two copies are not the same, {result}: after a failover it would read other "
        "data there", *MEND),
    "unequal:few": Row(WARNING, "its two copies are not the same, {result}: swap can cause that, but so can a failing "
        "disk", *MEND, stops_upgrade=False),
    "unequal:leftovers": Row(WARNING, "its first comparison found differences, and skips the rest: a disk that "
        "was not zeroed when it was created or enlarged has other old data on each node",
        "kc-compare --mend --share 100 {vm}", "first rule out a failing disk: the command trusts the copy that is in "
        "use. Choose a quiet time: it can take hours, in which the guest's disk is slower and it often cannot fail "
        "over", stops_upgrade=False),
    "size:bad": Row(WARNING, "at the size of its disk {number}, DRBD can leave the last 256 KiB out of a resync",
        "kc-configure", "the command enlarges it once both copies are in sync; for a disk that you made by hand, see "
        "`size` in /usr/share/doc/kisscluster/trouble.md", stops_upgrade=False),
    "uncompared:overdue": Row(WARNING, "its two copies were not compared to the end for over a month; {reason}",
        "kc-compare --share 100 {vm}", "the command compares without pauses, which slows the guest's disk"),
    "frozen:waiting": Row(CRITICAL, "its writes are frozen: they continue once a good copy of its disk is reached",
        topic=OUTAGE),
    "frozen:no_disk": Row(CRITICAL, "its writes are frozen: its disk on this node has failed", "",
        "switch the peer on: its copy is needed"),
    "frozen:partly_good": Row(CRITICAL, "its writes stay frozen: only a part of its disk is good on this node, and the "
        "peer has rebooted", "", "reset this node: first read `frozen` in /usr/share/doc/kisscluster/trouble.md"),
    "frozen:peer_may_run": Row(CRITICAL, *MAY_RUN),
    "frozen:old_copy": Row(CRITICAL, *ACCEPT),
    "frozen:unsure": Row(CRITICAL, *ACCEPT),

    # A guest
    "down:pending": Row(CRITICAL, "not running: {reason}", "", "{advice}", topic=OUTAGE),  # mostly from pending/VM
    "down:good_copy": Row(CRITICAL, "not running: its only good copy is on {node}, and {reason}", "", "{advice}"),
    "down:no_disk": Row(CRITICAL, "not running: its disk on this node has failed", "",
        "switch the peer on: its copy is needed"),
    "down:first_copy": Row(CRITICAL, "not running: its disk was not declared the first copy",
        "kc-adjust --first-copy {vm}"),
    "down:peer_may_run": Row(CRITICAL, *MAY_RUN),
    "down:cut_off": Row(CRITICAL, "may run on the peer, if that is only cut off: {reason}, so the peer may have newer "
        "data", "kc-resolve {vm}", "reconnect the peer or switch it on, and nothing is lost\nor, only if you have seen "
        "that it is off, continue without it, and lose {loss}"),
    "down:old_copy": Row(CRITICAL, *ACCEPT),
    "down:unsure": Row(CRITICAL, *ACCEPT),
    "down:split": Row(CRITICAL, "not running: both copies were written to, and the peer is away", "kc-resolve {vm}",
        "reconnect the peer or switch it on, and then choose a copy\nor, only if you have seen that it is off, "
        "continue without it, and lose all that it wrote alone"),
    "down:newest_failed": Row(CRITICAL, "not running: the peer's disk failed with data that this node lacks",
        "kc-resolve {vm}", "repair that disk\nor accept the loss"),
    "down:newest_missing": Row(CRITICAL, "not running: the peer's missing disk has data that this node lacks",
        "kc-resolve {vm}", "unlock or connect that disk, and nothing is lost\nor accept the loss"),
    "down:unmet": Row(CRITICAL, "not running: the copies have not met since the boot, and the peer's may have the last "
        "writes", "kc-resolve {vm}", "{advice}, and nothing is lost\nor accept the loss"),
    "down:crashing": Row(CRITICAL, "not running: its QEMU failed again and again on {node}",
        "journalctl -u kc-vm@{vm} -n 20; kc-vm-start {vm}", "correct the error that its journal shows"),
    "down:off": Row(CRITICAL, "not running: the guest switched itself off on {node}", "kc-vm-start {vm}"),
    "crashed:once": Row(WARNING, "it crashed and was started again: {times}at {time}, on {node}", *CRASHED,
        topic=Topic(staged=True), stops_upgrade=False),
    "crashed:often": Row(CRITICAL, "it keeps crashing: {times}at {time}, on {node}", *CRASHED),
    "unfinished:interrupted": Row(CRITICAL, "not running: a restore or rollback was interrupted", "{command}",
        "run it again", topic=Topic(of_guests=True, configured=True)),
    "unfinished:removal": Row(CRITICAL, "not running: the import or removal of a disk is not finished", "kc-configure"),
    "unfinished:pair": Row(CRITICAL, "kc-restore --all is not finished; missing guests: {guests}", "kc-restore --all",
        "do without them, and end this warning with `rm {files}`\nor run it again, and follow what it prints",
        stops_upgrade=False),
    "unseen:restore": Row(WARNING, "not running: only root can see whether {command} is still at work"),
    "both:running": Row(CRITICAL, "runs on both nodes: its home is {home}", "systemctl stop kc-vm@{vm}",
        "stop the other one at once: the writes of one of the two will be lost", topic=Topic(of_guests=True)),
    "halted:paused": Row(CRITICAL, "the guest is halted, QEMU reports {state}", "kc-monitor {vm} qmp cont",
        topic=Topic(of_guests=True)),
    "halted:io_error": Row(CRITICAL, "the guest is halted, QEMU reports {state}", "kc-monitor {vm} qmp cont",
        "a disk gave an error, or is full: fix that first"),
    "halted:suspended": Row(CRITICAL, "the guest is halted, QEMU reports {state}", "kc-monitor {vm} qmp system_wakeup"),
    "halted:reset": Row(CRITICAL, "the guest is halted, QEMU reports {state}",
        "kc-monitor {vm} reset && kc-monitor {vm} qmp cont", "the command resets it"),
    "halted:hangs": Row(CRITICAL, "its QEMU hangs", POWER_CYCLE, "the command cuts its power"),
    "halted:taken": Row(CRITICAL, "its QEMU may hang: another program has occupied its monitor for five minutes",
        "kc-monitor {vm} qmp query-status", "the command names that program: end it"),
    "halted:unthawed": Row(CRITICAL, "it may be frozen: its agent has not confirmed a thaw since a backup or snapshot",
        POWER_CYCLE, "it is thawed when the agent answers; if the guest hangs, the command cuts its power"),
    "halted:unflushed": Row(CRITICAL, "it is paused in its migration until {node}'s disk has stored its last writes",
        "", "check that disk and its controller, or reset {node}"),
    "halted:unreleased": Row(CRITICAL, "it is paused in its migration until {node} has released its disk", "",
        "end any program that has it open; otherwise check that disk and its controller, or reset {node}"),
    "unmoved:failed": Row(WARNING, "live migration failed: {reason}", "kc-migrate {vm} --to {destination}",
        topic=Topic(after=("peer",))),
    "slowed:migration": Row(WARNING, "its live migration slows it down by half or more", "",
        "this ends with the migration: kc-status shows the time left"),
    "unmovable:restart": Row(WARNING, "cannot migrate live, so a planned move restarts it: {reason}"),
    "keys:old": Row(WARNING, "Secure Boot lacks some of Microsoft's keys of 2023, so it may not boot after updates", "",
        "add them with Debian 13's python3-virt-firmware, or switch Secure Boot off: "
        'see "Secure Boot keys of 2023" in /usr/share/doc/kisscluster/guests.md', stops_upgrade=False),
    "usb:lost": Row(WARNING, "on {node} it would lack its USB device: {reason}", "",  # one of the next two rows
        'see "A USB dongle" in /usr/share/doc/kisscluster/guests.md', stops_upgrade=False),
    "usb:absent": Row(WARNING, "no USB device with {device} is plugged in", stops_upgrade=False),
    "usb:denied": Row(WARNING, "QEMU's user may not open {path}", stops_upgrade=False),
    "definition:deleted": Row(WARNING, "its definition was deleted: it gets no second copy on a new disk", "{command}"),
    "snapshot:void": Row(WARNING, "{reason}", "kc-snapshot --delete {vm}",  # "its snapshot of ... is void: ..."
        stops_upgrade=False),
    "backup:overdue": Row(WARNING, "no good backup {since}: {reason}", "kc-backup {vm}",
        topic=Topic(without_peer=True, weekly=True)),
    "backup:unusable": Row(WARNING, "it cannot use the store for backups: {reason}", "kc-restore",
        "correct that; kc-restore then lists the backups"),
    "backup:exposed": Row(WARNING, "other users have access to {file}, a secret of the backups", "chmod 600 {file}"),
    "backup:unpruned": Row(WARNING, "the space of its old backups has not been freed since {since}: {reason}",
        "kc-backup --prune {vm}"),
    "backup:held": Row(WARNING, "{reason}", "kc-backup --prune {vm}", "then the command deletes them"),
    "backup:pair": Row(WARNING, "for two days now, {reason}", "kc-backup --pair"),
    "backup:unconfigured": Row(WARNING, "no backups any more: the line `backup` is gone", EDITOR,
        "restore the line on both nodes, or write `backup = no` if that is intended"),
    "backup:ended": Row(WARNING, "no backups any more: its earlier pair made them, and this one has `backup = no`",
        EDITOR, "give it its own `backup`, or `backup: no` if that is intended; then type kc-configure"),
    "backup:ambiguous": Row(WARNING, "line {line} of {file} has a value that a shell would read differently",
        EDITOR, "write the value out, without variables, in single quotes and on a line of its own"),
    "unbootable:unreadable": Row(WARNING, "its newest backup cannot be read: {reason}",
        "kc-backup {vm} && kc-prove {vm}", "check the store; the command tests a new backup", topic=Topic(weekly=True)),
    "unbootable:unread": Row(WARNING, "its backup takes too long to read between two backups, so it is not checked",
        "kc-prove {vm}", "when typed by hand, kc-prove takes as long as it needs"),
    "unbootable:room": Row(WARNING, "its backup gets no boot test: {reason}", "kc-prove {vm}",
        "make room in that folder, and the command tests it", stops_upgrade=False),
    "unbootable:newest": Row(WARNING, "it does not boot from its newest backup any more: {reason}",
        "kc-backup {vm} && kc-prove {vm}", "check what has changed in the guest; the command tests a new backup"),
}
# fmt: on

REMEDIES = {row.remedy: row for row in ALARMS.values() if row.remedy}
TOPICS = {key.partition(":")[0]: row.topic for key, row in ALARMS.items() if row.topic}


def topic_of(name: str) -> Topic:
    """`name` is a topic, or an alarm's key such as down.web1."""
    return TOPICS.get(name.partition(".")[0], Topic())


def rows_of(topic: str, key: str = "") -> list[Row]:
    """The rows that a problem may have: a state file names only the topic.

    A newer peer's unknown one is critical. An upgrade asks that peer too, which knows whether it must stop.
    """
    if key:
        return [ALARMS[key]]
    rows = [row for name, row in ALARMS.items() if name.startswith(f"{topic}:")]
    return rows or [Row(CRITICAL, "", stops_upgrade=False)]


def level_of(topic: str, key: str = "") -> Level:
    return min(row.level for row in rows_of(topic, key))
