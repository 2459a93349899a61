"""The catalogue of state files: each one's name, the modules that write it, and whether it is durable.

    local.run.has(Run.RUNNING / "web1")         /run/kisscluster/local/running/web1
    local.run.has(Run.RUNNING.peer / "web1")    /run/kisscluster/peer/local/running/web1
    call.locked(Lock.BACKUP.of("web1"))         /run/kisscluster/lock/web1:backup

kisscluster-state(5) says what the files hold. Scripts and a peer of another version rely on the paths.
"""

from typing import Literal

from kisscluster.base.state_types import (
    FlagFolder,
    FlagName,
    RecordKind,
    RunFile,
    RunFolder,
    RunPattern,
    VarFile,
    VarFolder,
    VarPrefix,
)

Wakeup = Literal["failover", "quorum", "housekeeping"]  # the files of Run.WAKE


class Run:
    """Below /run/kisscluster, which a reboot clears. Heartbeats carry local/ to the peer, except for STOPPING."""

    # What kc-heartbeat has observed
    ALIVE = RunFile("alive").by("exchange_facts")
    LINKS = RunFile("links").by("exchange_facts")
    WORKS_WITH = RunFile("works_with").by("kc_heartbeat")  # a digest of what it read at its start
    DRBD = RunFolder("drbd").by("exchange_facts")
    EVEN = RunFolder("even").by("exchange_facts")
    YIELDS = RunFolder("yields").by("exchange_facts")
    HUNG = RunFolder("hung").by("exchange_facts")
    NO_RESET = RunFile("noreset").by("exchange_facts")  # why this node does not reset itself for a hung disk
    SLOW = RunFile("slow").by("exchange_facts")
    GAPS = RunFile("gaps").by("exchange_facts")  # those that would have cancelled a failover
    PEER = RunFolder("peer").by("exchange_facts")
    PEER_AHEAD = RunFolder("peer/ahead").by("exchange_facts")
    PEER_BOOT = RunFile("peer/boot").by("exchange_facts")
    PEER_CARD = RunFolder("peer/card").by("exchange_facts")
    PEER_DUPLICATES = RunFile("peer/duplicates").by("exchange_facts")

    # What kc-heartbeat adds to its heartbeats. It may not write to local/, so these files exist only below peer/.
    AGE = RunFile("local/age").by("daemon")
    DEADTIME = RunFile("local/deadtime").by("daemon")
    DUPLICATES = RunFile("local/duplicates").by("daemon")
    HAS_DRILL = RunFile("local/drills").by("daemon")  # this release has kc-drill
    INTERVAL = RunFile("local/interval").by("daemon")  # also shows that this release knows the contest
    LAN = RunFile("local/lan").by("daemon")
    SWITCH = RunFile("local/switch").by("daemon")
    VERSION = RunFile("local/version").by("daemon")
    TAKES_OVER = RunFile("local/takeover").by("disk_watch")  # a reset of the peer would count as its death
    SENT_HUNG = RunFolder("local/hung").by("disk_watch")
    SENT_NO_RESET = RunFile("local/noreset").by("disk_watch")
    SENT_SLOW = RunFile("local/slow").by("disk_watch")
    SENT_SNAPSHOT = RunFolder("local/snapshot").by("exchange_facts")

    # The decision, and kc-failover's work
    WAKE = RunFolder("wake").by("cli daemon DRBD")
    HEARTBEAT = RunFolder("heartbeat").by("state")  # kc-heartbeat's own folder
    LAST_RUN = RunFolder("last").by("wakeups")
    DECISION = RunFile("decision").by("votes")
    LOCAL = RunFolder("local").by("flags votes failure_record")  # see Flags
    FIT = RunFile("local/fit").by("votes")
    STEADY = RunFile("local/steady").by("votes")
    LEAVING = RunFile("local/leaving").by("systemd lead")
    PLAN = RunFile("plan").by("kc_failover")
    BEGUN = RunFolder("begun").by("kc_failover")
    TURN = RunFile("turn").by("kc_failover")
    CLAIM = RunFolder("claim").by("markers")
    PENDING = RunFolder("pending").by("markers kc_failover kc_promote")
    MISSING_DISK = RunFolder("local/missing").by("missing_disk")
    UNSTARTED = RunFolder("unstarted").by("periodic")

    # Fencing
    PROVEN = RunFile("local/proven").by("kc_fence")
    CONFIRMED = RunFile("local/confirmed").by("kc_fence")
    UNREACHABLE = RunFile("local/unreachable").by("kc_fence")
    FENCING = RunFile("fencing").by("kc_fence")  # the CLOCK_BOOTTIME until which the peer may be switched off
    FENCE_LOGGED = RunFile("lock/fence.told").by("kc_fence")  # when the silence began, and the last logged status
    FENCE_OUTPUT = RunFile("lock/fence.talk").by("kc_fence")

    # Guests
    VM = RunFolder("vm").by("qemu")  # a folder for each guest, with QEMU's sockets
    PID = RunPattern("vm/{}/pid").by("QEMU")
    CONFINED = RunFolder("confined").by("confine")
    CONSOLE = RunFolder("console").by("QEMU")
    RUNNING = RunFolder("local/running").by("kc_vm_start receive")
    DEFINITION = RunFolder("local/definition").by("kc_vm_start")
    SHOWN = RunFolder("local/shown").by("kc_vm_start")
    OLD_KEYS = RunFolder("local/oldkeys").by("kc_vm_start")
    STOPPING = RunFolder("local/stopping").by("kc_vm_stop stopping send guest")
    FAILED = RunFolder("local/failed").by("kc_vm_stop")
    CRASHED = RunFolder("local/crashed").by("crashes")
    OFF = RunFolder("local/off").by("kc_vm_stop guest")
    HALTED = RunFolder("local/halted").by("running_guests")
    SILENT = RunFolder("silent").by("running_guests")
    WATCHED = RunFolder("watched").by("running_guests")

    # Migrations
    OUTGOING = RunFolder("local/outgoing").by("flags send")
    INCOMING = RunFolder("local/incoming").by("receive negotiation")
    MIGRATION = RunFolder("migration").by("flags send steering")
    PROGRESS = RunFolder("local/progress").by("steering")
    BUSY = RunFolder("busy").by("steering")
    PLANNED = RunFolder("planned").by("flags steering")
    MISSED = RunFolder("local/missed").by("context")
    FAILURES = RunFolder("failures").by("context")  # how often a migration has failed in a row
    MOVED_AWAY = RunFolder("local/kept").by("kc_migrate")
    STAYS_PAUSED = RunFolder("local/paused").by("send")  # the receiver must not resume this guest
    OFFER = RunFolder("local/offer").by("negotiation")
    METHOD = RunFolder("method").by("negotiation")  # whether the current migration is compressed
    PLAIN = RunFolder("plain").by("negotiation")
    QUEUES = RunFolder("local/queues").by("running_guests")
    RESTART = RunFolder("restart").by("kc_failover")  # requests a stop that is taken back if its reason passes
    PRESSED = RunFolder("pressed").by("restart")  # for how many seconds the guest was asked to shut down
    EMPTYING = RunFile("local/emptying").by("kc_failover")
    LANLESS = RunFile("lanless").by("scheduling")  # see cluster/decide/migration/lan_clock.py
    DEADLINES = RunFolder("deadline")  # the next two: the CLOCK_BOOTTIME by which migrations must end
    LEAVE_DEADLINE = RunFile("deadline/leave").by("leaving")  # exists while guests migrate
    POWER_DEADLINE = RunFile("deadline/power").by("kc_power")
    LINK_SPEED = RunFile("link").by("weighing")
    BEST_SPEED = RunFile("link.best").by("weighing")  # of the storage link's card, since the boot
    ZSTD = RunFile("local/zstd").by("weighing")
    WEIGHT = RunFolder("weight").by("weighing")
    WEIGHING = RunFile("weighing").by("weighing")

    # This node's configuration, hardware and faults
    CONFIG = RunFile("local/config").by("votes")
    CONFIG_CACHE = RunFile("understood").by("config_cache")
    CONFIG_SAVED = RunFile("kept").by("periodic")
    CONF_FILE = RunFolder("local/conffile").by("file_digests")
    RES_FILE = RunFolder("local/resfile").by("file_digests")
    HANDMADE = RunFolder("local/handmade").by("file_digests")  # guests without a definition
    PROCESSOR = RunFile("local/processor").by("periodic")
    KVM = RunFile("local/kvm").by("periodic")
    WIRED = RunFolder("local/wired").by("periodic")  # the bridges that have had a card since the boot
    OFFLINE = RunFolder("local/offline").by("periodic")
    WRONG = RunFolder("local/wrong").by("periodic kc_rehearse kc_notify flapping daemon")  # by topic

    # The peer's hardware, kept while it reboots
    KEPT_PROCESSOR = RunFile("processor").by("periodic")
    KEPT_KVM = RunFile("kvm").by("periodic")
    KEPT_QEMU = RunFile("qemu").by("periodic")
    KEPT_MEMORY = RunFile("memory").by("periodic")

    # The rehearsal
    REHEARSAL = RunFolder("rehearsal").by("trial_start")  # a mount point
    REHEARSED = RunFile("rehearsed").by("kc_rehearse")
    QEMU = RunFile("local/qemu").by("kc_rehearse")
    RESOURCES = RunFile("local/resources").by("kc_rehearse")
    UNREADY = RunFolder("local/unready").by("kc_rehearse kc_vm_stop")
    UNMOVABLE = RunFolder("local/unmovable").by("kc_rehearse")
    USB = RunFolder("local/usb").by("kc_rehearse")
    LISTENS = RunFolder("listens").by("kc_rehearse")
    RETRIED = RunFolder("retried").by("kc_rehearse")
    MEMORY = RunFile("local/memory").by("traits accept_overcommit")
    AUTH = RunFolder("local/auth").by("traits")
    MAC = RunFolder("local/mac").by("traits")
    MTU = RunFolder("local/mtu").by("traits")
    SECTORS = RunFolder("local/sectors").by("traits")
    STORE = RunFolder("local/store").by("traits")
    ZONE = RunFolder("local/zone").by("traits")
    REACHED = RunFolder("reached").by("traits")

    # Notifications
    TELLS = RunFile("local/tells").by("kc_notify")
    TOLD = RunFolder("told").by("alarm_state")
    NEWS = RunFolder("news").by("alarm_state")
    SERIES = RunFolder("series").by("flapping")

    # Backups, snapshots and nightly jobs
    FREEZING = RunFolder("local/freezing").by("live_guest receive")  # it migrates with the guest
    BACKUP = RunFolder("backup").by("live_guest")  # what a backup has changed in the guest's QEMU
    SNAPSHOT = RunFolder("snapshot").by("snapshot_service")
    SNAPSHOT_SOCKET = RunPattern("snapshot/.{}").by("snapshot_control")
    COMPARING = RunFile("local/comparing").by("kc_compare")
    SANDBOX = RunFolder("box").by("sandbox")
    TRIED = RunFolder("tried").by("kc_night")  # a folder for each kind of job
    PAIR_TRIED = RunFile("tried/pair").by("kc_night")  # when a save began that has not succeeded
    EXCHANGED = RunFile("exchanged").by("job_history")  # a digest of the records that both nodes have
    RESTIC_LOCKS = RunFolder("repository-locks").by("peer_locks")  # the uptime at which each was first seen

    # The UPS
    UPS = RunFile("local/ups").by("kc_power")
    UPS_ALARM = RunFile("local/upsalarm").by("kc_power")
    UPS_UNMONITORED = RunFile("local/upsmon").by("kc_power")
    POWER_LOGGED = RunFile("lock/power.told").by("kc_power")
    POWER_LOGIN = RunFile("lock/power.login").by("kc_power")
    POWER_LOW = RunFile("lock/power.low").by("kc_power")
    POWER_OUTPUT = RunFile("lock/power.talk").by("api")

    # The drill
    DRILL = RunFile("local/drill").by("session")  # its ID, this node's phase, and details
    DRILL_ASKED = RunFile("drill.asked").by("kc_drill")
    DRILL_JOINED = RunFile("drill.joined").by("kc_drill")  # the peer may still ask for a drill that was called off
    DRILL_OUTCOME = RunFile("drill.outcome").by("session kc_drill")
    DRILL_FILES = RunFolder("drill").by("guest")
    DRILL_IMAGE = RunFile("drill/image").by("guest")
    DRILL_DEVICE = RunFile("drill/disk").by("guest")

    # kc-configure
    CONFIGURE = RunFolder("configure").by("act")  # steps whose absence no other fact would show
    INVENTORY = RunFile("inventory.json").by("playbook")
    PLAYBOOK_REPORT = RunFile("refused").by("playbook")
    PLAYBOOK_LOG = RunFile("ansible.log").by("playbook")


class Lock:
    """Below /run/kisscluster. Whoever takes a lock creates it. Only root can read lock/."""

    FOLDER = RunFolder("lock")
    GUEST = RunPattern("lock/{}")  # the role of its disk
    HANDLER = RunPattern("lock/fence-{}")
    HANDLER_ASKED = RunPattern("lock/asked:{}")  # taken by drbd/drbdadm, before the handler has started
    BACKUP = RunPattern("lock/{}:backup")
    FREEZE = RunPattern("lock/{}:freeze")  # the owner's alone: a child that inherits BACKUP may hang
    RESTORE = RunPattern("lock/{}:restore")
    REWRITE = RunPattern("lock/{}:rewrite")
    SNAPSHOT = RunPattern("lock/{}:snapshot")
    PAIR_BACKUP = RunFile("lock/_pair:backup")
    PAIR_RESTORE = RunFile("lock/_pair:restore")
    COMPARE = RunFile("lock/compare")
    VERIFY = RunFile("lock/compare:portion")  # one portion of a comparison, or a repair
    CONFIGURE = RunFile("lock/configure")
    CONFIGURE_ROUND = RunFile("lock/configure:round")
    DRILL = RunFile("lock/drill")
    FAILOVER = RunFile("lock/failover")
    FENCE = RunFile("lock/fence")
    NIGHT = RunFile("lock/night")
    NOTIFY = RunFile("lock/notify")
    POWER = RunFile("lock/power")
    QUORUM = RunFile("lock/quorum")
    HOUSEKEEPING = RunFile("lock/housekeeping")
    PROVING = RunFile("proving")
    REHEARSING = RunFile("rehearsing")


class Var:
    """Below /var/lib/kisscluster. A power loss may undo the last change of a file that is not durable."""

    TOP = VarFolder(".")

    # The copies of a guest's disk
    AHEAD = VarFolder("ahead").by("markers", durable=True)
    TAKEOVER = VarFolder("takeover").by("markers", durable=True)
    SPLIT_BRAIN = VarFolder("split-brain").by("DRBD", durable=True)
    SAME = VarFolder("same").by("periodic")

    # The pair
    WORDS = VarFolder("words").by("flags votes failure_record", durable=True)  # see Flags
    PEER_CARD = VarFolder("card").by("periodic", durable=True)
    PEER_KVM = VarFile("kvm").by("periodic", durable=True)
    MET = VarFile("met").by("periodic", durable=True)
    GOOD = VarFolder("good").by("last_good_config", durable=True)
    GOOD_RUNNING = VarFolder("good/running").by("last_good_config", durable=True)
    GOOD_NODE = VarFile("good/node").by("last_good_config", durable=True)

    # Backups, snapshots and nightly jobs
    PAST = VarFolder("past").by("comparisons job_history", durable=True)  # see Past
    PAIR_SAVED = VarFile("pair.saved").by("save", durable=True)  # when, and a digest of the guests
    PAIR_FAILED = VarFile("pair.failed").by("kc_night")  # since when the pair cannot be saved, and why
    RESTORED = VarFolder("restored").by("restore_all", durable=True)
    RESTORE_BEGUN = VarFile("restored/begun").by("restore_all", durable=True)  # the saved pair, until all are back
    RESTORE_AWAITED = VarFile("restored/guests.yml").by("restore_all", durable=True)  # its list of guests
    STORE_MOUNTS = VarFile("store-mounts").by("mounts")  # like fstab(5): the mounts on which a store has been
    SNAPSHOT = VarFolder("snapshot").by("kc_snapshot snapshot_service", durable=True)
    SCREEN = VarFolder("screen").by("boot_screens")

    # The lack of memory that an upgrade from 0.3 or older has found
    ACCEPTED_GUESTS = VarFolder("overcommit/guests").by("accept_overcommit", durable=True)  # MiB and processors
    ACCEPTED_MEMORY = VarFile("overcommit/memory").by("accept_overcommit", durable=True)  # this node's MiB for guests

    # The other tools
    TOLD = VarFolder("told").by("alarm_state")  # not durable: a failover may need the disk
    POWER_HOLD = VarFile("power/hold").by("kc_power", durable=True)
    POWER_WAKE = VarFile("power/wake").by("kc_power", durable=True)
    DRILL = VarFile("drill").by("kc_drill watch", durable=True)  # a drill has begun, and is not cleaned up yet
    IMPORT = VarPrefix("import.").by("stages", durable=True)  # the guest's disks are not filled yet
    REGISTER = VarFolder("register").by("register", durable=True)
    DEFINITIONS = VarFolder("definitions.git").by("definition_history")


class Past:
    """The records of each guest's nightly jobs, below Var.PAST. Each has a time and a text."""

    BACKUP = RecordKind("backup")  # when and where the last one was made
    BACKUP_DETAILS = RecordKind("backup.last")  # its other fields, and when the store last had it
    BACKUP_FAILED = RecordKind("backup.failed")
    BACKUP_SINCE = RecordKind("backup.since")  # since when missed nights count

    PRUNE = RecordKind("prune")  # when its store was pruned
    PRUNE_FAILED = RecordKind("prune.failed")
    PRUNE_WANTED = RecordKind("prune.wanted")  # since when that is necessary
    PRUNE_HELD = RecordKind("prune.held")  # a node, and why it keeps the guest's surplus backups
    PRUNE_SETTINGS = RecordKind("prune.periods")  # those of the last deletion
    PRUNE_REFUSED = RecordKind("prune.refused")  # yes, if the store only adds

    PROVE = RecordKind("prove")  # when it last booted from its backup
    PROVE_FAILED = RecordKind("prove.failed")
    PROVE_BAD = RecordKind("prove.bad")  # when it last did not boot
    PROVE_READ = RecordKind("prove.read")  # when its newest backup was last read whole; a text is why that failed
    PROVE_LONG = RecordKind("prove.long")  # when the next backup last cut off a long read

    COMPARE = RecordKind("compare")  # the last result: of a whole comparison, of a part that differs, or of a repair
    COMPARE_FAILED = RecordKind("compare.failed")
    COMPARE_SINCE = RecordKind("compare.since")  # since when comparisons are expected
    COMPARE_ONCE = RecordKind("compare.once")  # how much of its disks has ever been compared
    COMPARE_PLACE = RecordKind("compare.place")  # the progress of an unfinished comparison
    COMPARE_WHOLE = RecordKind("compare.whole")  # when a comparison last reached the end; the text is when it began


class Flags:
    """What `flags.set_flag` stores: durably below Var.WORDS, and for the peer below Run.LOCAL."""

    STANDBY = FlagName("standby")
    MAINTENANCE = FlagName("maintenance")
    STOPPED = FlagFolder("stopped")
    UNFINISHED = FlagFolder("unfinished")
    GENERATION = FlagFolder("generation")
    DRILLED = FlagName("drilled")  # the results of past drills
    PAIR = FlagName("pair")  # its identifier in the labels of backups
    FIRST_FAILS = FlagName("firstfails")
    SECOND_FAILS = FlagName("secondfails")


def planned_file(name: str) -> VarFile:
    """A file that a step of kc-configure names. The planner may have another version; all its files are durable."""
    return VarFile(name).by("stages", durable=True)
