"""Names that a guest cannot have, because DRBD, LVM or this package keeps them for itself."""

import re

from kisscluster.cluster.decide.facts import DRILL_GUEST

# DRBD's keywords: if one resource has such a name, drbdadm reads no resource at all
GRAMMAR = frozenset(
    (
        "address after after-resync-target after-sb-0pri after-sb-1pri after-sb-2pri al-extents al-updates "
        "allow-two-primaries alternate-link-address always-asbp ask become-primary-on before-resync-source "
        "before-resync-target bwlimit c-delay-target c-fill-target c-max-rate c-min-rate c-plan-ahead "
        "cmd-timeout-long cmd-timeout-medium cmd-timeout-short common compression congestion-extents "
        "congestion-fill connect-int cpu-mask cram-hmac-alg csums-after-crash-only csums-alg data-integrity-alg "
        "degr-wfc-timeout device dialog-refresh disable-ip-verification disable-write-same discard-my-data "
        "discard-zeroes-if-aligned disk disk-barrier disk-drain disk-flushes disk-timeout fencing "
        "flexible-meta-disk floating global handlers include initial-split-brain inside ipv4 ipv6 ko-count "
        "local-io-error max-bio-bvecs max-buffers max-epoch-size md-flushes memlimit meta-disk minor net no "
        "no-disk-barrier no-disk-drain no-disk-flushes no-md-flushes no-tcp-cork on on-congestion on-io-error "
        "on-no-data-accessible options out-of-sync outdate-peer outdated-wfc-timeout outside ping-int "
        "ping-timeout plugin pri-lost pri-lost-after-sb pri-on-incon-degr protocol proxy rate rcvbuf-size "
        "read-balancing resource resync-after resync-rate rr-conflict rs-discard-granularity sci sdp "
        "shared-secret size skip sndbuf-size socket-check-timeout split-brain ssocks stacked-on-top-of "
        "stacked-timeouts startup syncer tcp-cork timeout udev-always-use-vnr unfence-peer unplug-watermark "
        "usage-count use-rle verify-alg volume wfc-timeout yes"
    ).split()
)
# names that lvm(8) reserves
LVM = re.compile(
    r"(pvmove|snapshot).*|.*_(cdata|cmeta|corig|cpool|cvol|imeta|iorig|mimage|mlog|pmspare|rimage|"
    r"rmeta|tdata|tmeta|vdata|vorigin|wcorig).*"
)
# Such a guest's locks have the names of other files in lock/
LOCKS = frozenset("asked compare configure fence.talk fence.told power.login power.low power.talk power.told".split())
OWN = LOCKS | {DRILL_GUEST}  # only a new guest is refused: the others mostly work


def by(name: str) -> str:
    if name in GRAMMAR:
        return "DRBD"
    return "LVM" if LVM.fullmatch(name) else ""


def against_new_guest(name: str) -> str:
    """Like by(), but also with the names that an existing guest may keep."""
    return "KISScluster" if name in OWN else by(name)


def refusal(name: str, owner: str) -> str:
    return f"expected another name: {name} is reserved by {owner}"
