"""The catalogue of state files: each one's name, the modules that write it, and whether it is durable.

    local.run.has(Run.RUNNING / "web1")         /run/kisscluster/local/running/web1
    local.run.has(Run.RUNNING.peer / "web1")    /run/kisscluster/peer/local/running/web1
    call.locked(Lock.BACKUP.of("web1"))         /run/kisscluster/lock/web1:backup

kisscluster-state(5) describes the files for scripts. All others are internal, and a comment describes each here.
The peer may run the last release, which reads local/. What is below /var/lib/kisscluster must stay readable.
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
    EVEN = RunFolder("even").by("exchange_facts")  # a marker: see docs/dev/data-safety.md
    YIELDS = RunFolder("yields").by("exchange_facts")  # a marker: see docs/dev/data-safety.md
    HUNG = RunFolder("hung").by("exchange_facts")  # the guests whose disks hang
    NO_RESET = RunFile("noreset").by("exchange_facts")  # why this node does not reset itself for a hung disk
    SLOW = RunFile("slow").by("exchange_facts")  # the disks that are slow
    GAPS = RunFile("gaps").by("exchange_facts")  # those that would have cancelled a failover
    PEER = RunFolder("peer").by("exchange_facts")  # the peer's facts, as of its last heartbeat
    PEER_AHEAD = RunFolder("peer/ahead").by("exchange_facts")  # its Var.AHEAD; the value shows its Var.TAKEOVER
    PEER_BOOT = RunFile("peer/boot").by("exchange_facts")  # an ID that changes whenever its kc-heartbeat starts
    PEER_CARD = RunFolder("peer/card").by("exchange_facts")  # its MAC addresses; "always" if ARP is answered while off
    PEER_DUPLICATES = RunFile("peer/duplicates").by("exchange_facts")  # DUPLICATES, as this node hears them

    # What kc-heartbeat adds to its heartbeats. It may not write to local/, so these files exist only below peer/.
    AGE = RunFile("local/age").by("daemon")  # the uptime, for a second after the nodes make contact
    DEADTIME = RunFile("local/deadtime").by("daemon")  # as configured, in seconds
    DUPLICATES = RunFile("local/duplicates").by("daemon")  # recent MACs of others with the pair's names and secret
    HAS_DRILL = RunFile("local/drills").by("daemon")  # without it, 0.10 refuses a drill
    INTERVAL = RunFile("local/interval").by("daemon")  # as configured, in seconds
    LAN = RunFile("local/lan").by("daemon")  # the word `lan` of LINKS
    SWITCH = RunFile("local/switch").by("daemon")  # the ping address answers, so only the peer has lost its LAN
    VERSION = RunFile("local/version").by("daemon")  # reads 0.1 for a peer that reports none
    TAKES_OVER = RunFile("local/takeover").by("disk_watch")  # a reset of the peer would count as its death
    SENT_HUNG = RunFolder("local/hung").by("disk_watch")  # HUNG
    SENT_NO_RESET = RunFile("local/noreset").by("disk_watch")  # NO_RESET
    SENT_SLOW = RunFile("local/slow").by("disk_watch")  # SLOW
    PARTLY_GOOD = RunFolder("local/partly").by("exchange_facts")  # only some volumes of a primary copy are good
    SENT_SNAPSHOT = RunFolder("local/snapshot").by("exchange_facts")  # SNAPSHOT, without the size

    # The decision, and kc-failover's work
    WAKE = RunFolder("wake").by("cli daemon DRBD")
    HEARTBEAT = RunFolder("heartbeat").by("state")  # kc-heartbeat's wake-up files, and the targets of ALIVE and LINKS
    EARLY = RunFile("heartbeat/early").by("daemon exchange_facts")  # the peer is about to count as silent
    LAST_RUN = RunFolder("last").by("wakeups")  # by command, the uptime of its last run; kc-status reports an old one
    DECISION = RunFile("decision").by("votes")
    LOCAL = RunFolder("local").by("flags votes failure_record")  # see Flags
    FIT = RunFile("local/fit").by("votes")
    STEADY = RunFile("local/steady").by("votes")
    LEAVING = RunFile("local/leaving").by("systemd lead")  # this node is being shut down, or is in a drill
    PLAN = RunFile("plan").by("kc_failover")  # its last actions
    BEGUN = RunFolder("begun").by("kc_failover")  # the uptime at which a guest's start was queued
    TURN = RunFile("turn").by("kc_failover")  # a guest waits for its turn to start
    CLAIM = RunFolder("claim").by("markers")  # asks the peer to yield the disk: see docs/dev/data-safety.md
    FROZE = RunFolder("froze").by("kc_fence_peer reconnected")  # several volumes were frozen, and are not yet in sync
    PENDING = RunFolder("pending").by("markers kc_failover kc_promote")
    MISSING_DISK = RunFolder("local/missing").by("missing_disk")  # a disk has not appeared since the boot, or is stale
    UNMET = RunFolder("local/unmet").by("kc_adjust")  # a marker: see docs/dev/data-safety.md
    UNSTARTED = RunFolder("unstarted").by("periodic")  # the start is queued, and has had no effect yet

    # Fencing
    PROVEN = RunFile("local/proven").by("kc_fence")  # the peer is proven off
    CONFIRMED = RunFile("local/confirmed").by("kc_fence")  # a person has confirmed that
    UNREACHABLE = RunFile("local/unreachable").by("kc_fence")  # kc-fence has given up
    FENCING = RunFile("fencing").by("kc_fence")  # the CLOCK_BOOTTIME until which the peer may be switched off
    FENCE_LOGGED = RunFile("lock/fence.told").by("kc_fence")  # when the silence began, and the last logged status
    FENCE_OUTPUT = RunFile("lock/fence.talk").by("kc_fence")

    # Guests
    VM = RunFolder("vm").by("qemu")  # a folder for each guest, with QEMU's sockets
    PID = RunPattern("vm/{}/pid").by("QEMU")  # the process ID of the guest's QEMU
    CONFINED = RunFolder("confined").by("confine")  # the limits that each QEMU has got
    CONSOLE = RunFolder("console").by("QEMU")  # a mount point: each guest's unit has its serial console's log here
    RUNNING = RunFolder("local/running").by("kc_vm_start receive")
    DEFINITION = RunFolder("local/definition").by("kc_vm_start")  # a digest of what its QEMU was started with
    SHOWN = RunFolder("local/shown").by("kc_vm_start")  # the processor features that the guest sees
    OLD_KEYS = RunFolder("local/oldkeys").by("kc_vm_start")  # its variables lack Secure Boot's new keys
    STOPPING = RunFolder("local/stopping").by("kc_vm_stop stopping send guest")  # it is being shut down
    FAILED = RunFolder("local/failed").by("kc_vm_stop")
    CRASHED = RunFolder("local/crashed").by("crashes")  # how often it has crashed, and when
    OFF = RunFolder("local/off").by("kc_vm_stop guest")
    HALTED = RunFolder("local/halted").by("running_guests")  # why, such as "paused" or "unthawed"
    SILENT = RunFolder("silent").by("running_guests")  # its QEMU does not answer
    WATCHED = RunFolder("watched").by("running_guests")  # when its QEMU was last asked

    # Migrations. DRBD may allow two primaries while one of the first two exists.
    OUTGOING = RunFolder("local/outgoing").by("flags send")  # the sender's stage: "go", then "gone" or "over"
    INCOMING = RunFolder("local/incoming").by("receive negotiation")  # the receiver's port, or its refusal
    UNFLUSHED = RunFolder("local/unflushed").by("arrival")  # the receiver has Var.ARRIVING: the sender stays primary
    MIGRATION = RunFolder("migration").by("flags send steering")
    PROGRESS = RunFolder("local/progress").by("steering")  # for kc-status on either node
    BUSY = RunFolder("busy").by("steering")  # the guest writes so fast that it may get a long pause
    PLANNED = RunFolder("planned").by("flags steering")  # kc-failover has requested it; the guest's rate of writing
    MISSED = RunFolder("local/missed").by("context")  # why the last migration failed: "DECISION CAUSE: TEXT"
    FAILURES = RunFolder("failures").by("context")  # how often a migration has failed in a row
    MOVED_AWAY = RunFolder("local/kept").by("kc_migrate")  # a person has moved the guest, so it gets no failback
    STAYS_PAUSED = RunFolder("local/paused").by("send")  # the receiver must not resume this guest
    OFFER = RunFolder("local/offer").by("negotiation")  # the sender offers compression
    METHOD = RunFolder("method").by("negotiation")  # whether the current migration is compressed
    PLAIN = RunFolder("plain").by("negotiation")  # a compressed migration has failed, so the next is plain
    QUEUES = RunFolder("local/queues").by("running_guests")  # why the peer's QEMU is expected to refuse one
    RESTART = RunFolder("restart").by("kc_failover")  # requests a stop that is taken back if its reason passes
    PRESSED = RunFolder("pressed").by("restart")  # for how many seconds the guest was asked to shut down
    EMPTYING = RunFile("local/emptying").by("kc_failover")  # guests are leaving, so a reset for a hung disk waits
    LANLESS = RunFile("lanless").by("scheduling")  # see cluster/decide/migration/lan_clock.py
    DEADLINES = RunFolder("deadline")  # the next two: the CLOCK_BOOTTIME by which migrations must end
    LEAVE_DEADLINE = RunFile("deadline/leave").by("leaving")  # exists while guests migrate
    POWER_DEADLINE = RunFile("deadline/power").by("kc_power")  # on battery
    LINK_SPEED = RunFile("link").by("weighing")  # the storage link's speed: by its card, and as measured
    BEST_SPEED = RunFile("link.best").by("weighing")  # of the storage link's card, since the boot
    ZSTD = RunFile("local/zstd").by("weighing")
    WEIGHT = RunFolder("weight").by("weighing")  # the last sample of a large guest's memory
    WEIGHING = RunFile("weighing").by("weighing")  # touched when samples are requested

    # This node's configuration, hardware and faults
    CONFIG = RunFile("local/config").by("votes")  # a digest of the configuration
    CONFIG_CACHE = RunFile("understood").by("config_cache")  # the parsed configuration
    CONFIG_SAVED = RunFile("kept").by("periodic")  # a digest that shows when Var.GOOD is out of date
    # The next two: the digest and time of a guest's file, while the nodes differ
    CONF_FILE = RunFolder("local/conffile").by("file_digests")  # of vm/VM.conf; "all" is kisscluster.conf
    RES_FILE = RunFolder("local/resfile").by("file_digests")  # of its DRBD resource
    HANDMADE = RunFolder("local/handmade").by("file_digests")  # guests without a definition
    PROCESSOR = RunFile("local/processor").by("periodic")  # its kind
    KVM = RunFile("local/kvm").by("periodic")  # the protections that KVM offers to guests
    WIRED = RunFolder("local/wired").by("periodic")  # the bridges that have had a card since the boot
    OFFLINE = RunFolder("local/offline").by("periodic")  # a bridge of the guest that has no card with a signal
    WRONG = RunFolder("local/wrong").by("periodic kc_rehearse kc_notify flapping daemon")  # reasons, by topic

    # The peer's hardware, kept while it reboots
    KEPT_PROCESSOR = RunFile("processor").by("periodic")  # its PROCESSOR
    KEPT_KVM = RunFile("kvm").by("periodic")  # its KVM
    KEPT_QEMU = RunFile("qemu").by("periodic")  # its QEMU
    KEPT_MEMORY = RunFile("memory").by("periodic")  # its MEMORY

    # The rehearsal. kc-status compares what it publishes below local/ with the peer's.
    REHEARSAL = RunFolder("rehearsal").by("trial_start")  # a mount point
    REHEARSED = RunFile("rehearsed").by("kc_rehearse")  # a digest that shows when the rehearsal is out of date
    QEMU = RunFile("local/qemu").by("kc_rehearse")  # its version
    RESOURCES = RunFile("local/resources").by("kc_rehearse")  # a digest of the DRBD settings
    UNREADY = RunFolder("local/unready").by("kc_rehearse kc_vm_stop")
    UNMOVABLE = RunFolder("local/unmovable").by("kc_rehearse")
    USB = RunFolder("local/usb").by("kc_rehearse")  # why a guest's USB device is not usable here
    LISTENS = RunFolder("listens").by("kc_rehearse")  # the ports that it found for a guest
    RETRIED = RunFolder("retried").by("kc_rehearse")  # touched when it lets a failed guest start again
    MEMORY = RunFile("local/memory").by("traits")  # this node's room for guests
    AUTH = RunFolder("local/auth").by("traits")  # a short digest of DRBD's secret
    MAC = RunFolder("local/mac").by("traits")  # of the LAN's interface
    MTU = RunFolder("local/mtu").by("traits")  # by bridge
    SECTORS = RunFolder("local/sectors").by("traits")  # the sector sizes of each guest's disks
    STORE = RunFolder("local/store").by("traits")  # whether each guest's backup store is reachable
    ZONE = RunFolder("local/zone").by("traits")  # the time zone
    REACHED = RunFolder("reached").by("traits")  # by store, the last result for STORE

    # Notifications
    TELLS = RunFile("local/tells").by("kc_notify")  # since when kc-notify runs
    TOLD = RunFolder("told").by("alarm_state")  # Var.TOLD, in case /var is full
    NEWS = RunFolder("news").by("alarm_state")  # what is yet to be reported, as TOPIC.NAME
    SERIES = RunFolder("series").by("flapping")  # how often a fault has recurred

    # Backups, snapshots and nightly jobs
    FREEZING = RunFolder("local/freezing").by("live_guest receive")  # it may be frozen or paused; migrates with it
    BACKUP = RunFolder("backup").by("live_guest")  # what a backup has changed in the guest's QEMU
    SNAPSHOT = RunFolder("snapshot").by("snapshot_service")  # the size in bytes of a guest's snapshot
    SNAPSHOT_SOCKET = RunPattern("snapshot/.{}").by("snapshot_control")  # the socket of its service
    COMPARING = RunFile("local/comparing").by("kc_compare")  # the guest that is being compared
    SANDBOX = RunFolder("box").by("sandbox")  # the state files of a boot test's guest
    TRIED = RunFolder("tried").by("kc_night")  # KIND/VM: when a job was last started
    PAIR_TRIED = RunFile("tried/pair").by("kc_night")  # when a save began that has not succeeded
    EXCHANGED = RunFile("exchanged").by("job_history")  # a digest of the records that both nodes have
    RESTIC_LOCKS = RunFolder("repository-locks").by("peer_locks")  # the uptime at which each was first seen

    # The UPS
    UPS = RunFile("local/ups").by("kc_power")  # its state
    UPS_ALARM = RunFile("local/upsalarm").by("kc_power")  # the text of its own alarm
    UPS_UNMONITORED = RunFile("local/upsmon").by("kc_power")  # why upsmon would not shut this node down
    POWER_LOGGED = RunFile("lock/power.told").by("kc_power")  # the last logged line
    POWER_LOGIN = RunFile("lock/power.login").by("kc_power")  # the uptime at which upsmon's login was last seen
    POWER_LOW = RunFile("lock/power.low").by("kc_power")  # the battery is low
    POWER_OUTPUT = RunFile("lock/power.talk").by("api")

    # The drill
    DRILL = RunFile("local/drill").by("session")  # its ID, this node's phase, and details
    DRILL_ASKED = RunFile("drill.asked").by("kc_drill")  # the request for a drill
    DRILL_JOINED = RunFile("drill.joined").by("kc_drill")  # its ID; the peer may still ask for one that was called off
    DRILL_OUTCOME = RunFile("drill.outcome").by("session kc_drill")  # an exit status and a sentence
    DRILL_FILES = RunFolder("drill").by("guest")  # the next two
    DRILL_IMAGE = RunFile("drill/image").by("guest")  # the tiny guest's disk
    DRILL_DEVICE = RunFile("drill/disk").by("guest")  # a link to that image's loop device

    # kc-configure
    CONFIGURE = RunFolder("configure").by("act")  # steps whose absence no other fact would show
    INVENTORY = RunFile("inventory.json").by("playbook")  # Ansible's, with the nodes that were last reached
    PLAYBOOK_REPORT = RunFile("refused").by("playbook")  # JSON: the refused files, the errors and the notes
    PLAYBOOK_LOG = RunFile("ansible.log").by("playbook")


class Lock:
    """Below /run/kisscluster. Whoever takes a lock creates it, or exits with 75. Only root can read lock/.

    A fixed name has a colon or a leading underscore, which no guest's name has. The others are in reserved.OWN.
    """

    FOLDER = RunFolder("lock")  # all but the last two
    GUEST = RunPattern("lock/{}")  # the role of its disk
    HANDLER = RunPattern("lock/fence-{}")  # kc-fence-peer decides
    HANDLER_ASKED = RunPattern("lock/asked:{}")  # taken by drbd/drbdadm, before the handler has started
    BACKUP = RunPattern("lock/{}:backup")  # a backup, or the taking or deleting of a snapshot
    FREEZE = RunPattern("lock/{}:freeze")  # the owner's alone: a child that inherits BACKUP may hang
    RESTORE = RunPattern("lock/{}:restore")  # a restore from the guest's backups
    REWRITE = RunPattern("lock/{}:rewrite")  # its disks are being overwritten
    SNAPSHOT = RunPattern("lock/{}:snapshot")  # held by the snapshot's service
    PAIR_BACKUP = RunFile("lock/_pair:backup")  # the pair is being saved
    PAIR_RESTORE = RunFile("lock/_pair:restore")  # kc-restore --all
    COMPARE = RunFile("lock/compare")  # kc-compare, which may have run since before an upgrade
    VERIFY = RunFile("lock/compare:portion")  # one portion of a comparison, or a repair
    CONFIGURE = RunFile("lock/configure")  # kc-configure, on both nodes; the peer may have another release
    CONFIGURE_ROUND = RunFile("lock/configure:round")  # one round of its steps
    DRILL = RunFile("lock/_drill")  # kc-drill
    FAILOVER = RunFile("lock/_failover")  # kc-failover
    FENCE = RunFile("lock/_fence")  # kc-fence
    NIGHT = RunFile("lock/_night")  # kc-night
    NOTIFY = RunFile("lock/_notify")  # kc-notify
    POWER = RunFile("lock/_power")  # kc-power
    QUORUM = RunFile("lock/_quorum")  # kc-quorum, and each change of a flag
    EARLY = RunFile("lock/quorum:early")  # kc-quorum has started early, and has not ended
    HOUSEKEEPING = RunFile("lock/_housekeeping")  # kc-housekeeping
    PROVING = RunFile("proving")  # a boot test
    REHEARSING = RunFile("rehearsing")  # kc-rehearse


class Var:
    """Below /var/lib/kisscluster. A power loss may undo the last change of a file that is not durable."""

    TOP = VarFolder(".")  # the folder itself

    # The copies of a guest's disk
    AHEAD = VarFolder("ahead").by("markers", durable=True)
    TAKEOVER = VarFolder("takeover").by("markers", durable=True)
    ARRIVING = VarFolder("arriving").by("arrival kc_promote", durable=True)  # primary only to receive a migration
    SPLIT_BRAIN = VarFolder("split-brain").by("DRBD kc_failover", durable=True)
    RAID = VarFolder("raid").by("stale_raid", durable=True)
    SAME = VarFolder("same").by("periodic")  # touched each minute while the copies are in sync: the age of a stale copy

    # The pair
    WORDS = VarFolder("words").by("flags votes failure_record", durable=True)  # see Flags
    PEER_CARD = VarFolder("card").by("periodic", durable=True)
    PEER_KVM = VarFile("kvm").by("periodic", durable=True)  # the peer's Run.KVM
    MET = VarFile("met").by("periodic", durable=True)  # the peer's version, once it has been heard
    GOOD = VarFolder("good").by("last_good_config", durable=True)  # the last valid version of each configuration file
    GOOD_RUNNING = VarFolder("good/running").by("last_good_config", durable=True)  # what each guest was started with
    GOOD_NODE = VarFile("good/node").by("last_good_config", durable=True)  # this node's name

    # Backups, snapshots and nightly jobs
    PAST = VarFolder("past").by("comparisons job_history", durable=True)  # see Past
    PAIR_SAVED = VarFile("pair.saved").by("save", durable=True)  # when, and a digest of the guests
    PAIR_FAILED = VarFile("pair.failed").by("kc_night")  # since when the pair cannot be saved, and why
    RESTORED = VarFolder("restored").by("restore_all", durable=True)
    RESTORE_BEGUN = VarFile("restored/begun").by("restore_all", durable=True)  # the saved pair, until all are back
    RESTORE_AWAITED = VarFile("restored/guests.yml").by("restore_all", durable=True)  # its list of guests
    STORE_MOUNTS = VarFile("store-mounts").by("mounts")  # like fstab(5): the mounts on which a store has been
    SNAPSHOT = VarFolder("snapshot").by("kc_snapshot snapshot_service", durable=True)  # its time, state and folder
    SNAPSHOT_HARDWARE = VarFolder("snapshot.hardware").by("snapshot_hardware", durable=True)  # its guest's, as JSON
    SCREEN = VarFolder("screen").by("boot_screens")
    SCRATCH = VarFolder("scratch").by("scratch_folder")  # guests' data while a job needs them; may be a mount point

    # The lack of memory that an earlier upgrade from 0.3 or older has found. Nothing creates these files any more.
    ACCEPTED_GUESTS = VarFolder("overcommit/guests")  # MiB and processors
    ACCEPTED_MEMORY = VarFile("overcommit/memory").by("", durable=True)  # the MiB for guests; its removal is synced

    # The other tools. TOLD is not durable, because a failover may need the disk.
    TOLD = VarFolder("told").by("alarm_state")  # each alarm's last notification, its causes, and the hooks that owe it
    POWER_HOLD = VarFile("power/hold").by("kc_power", durable=True)
    POWER_WAKE = VarFile("power/wake").by("kc_power", durable=True)  # switch a silent peer on after a power cut
    DRILL = VarFile("drill").by("kc_drill watch", durable=True)  # a drill has begun, and is not cleaned up yet
    IMPORT = VarPrefix("import.").by("stages", durable=True)  # the guest's disks are not filled yet
    REGISTER = VarFolder("register").by("register", durable=True)  # past UUIDs, and removed and deleted disks
    DEFINITIONS = VarFolder("definitions.git").by("definition_history")  # this node's repository of them


class Past:
    """The records of each guest's nightly jobs, below Var.PAST. Each has a time and a text."""

    BACKUP = RecordKind("backup")  # when and where the last one was made
    BACKUP_DETAILS = RecordKind("backup.last")  # its other fields, and when the store last had it
    BACKUP_FAILED = RecordKind("backup.failed")  # why the job last failed
    BACKUP_SINCE = RecordKind("backup.since")  # since when missed nights count

    PRUNE = RecordKind("prune")  # when its store was pruned
    PRUNE_FAILED = RecordKind("prune.failed")  # why the job last failed
    PRUNE_WANTED = RecordKind("prune.wanted")  # since when that is necessary
    PRUNE_HELD = RecordKind("prune.held")  # a node, and why it keeps the guest's surplus backups
    PRUNE_SETTINGS = RecordKind("prune.periods")  # those of the last deletion
    PRUNE_REFUSED = RecordKind("prune.refused")  # yes, if the store only adds

    PROVE = RecordKind("prove")  # when it last booted from its backup
    PROVE_FAILED = RecordKind("prove.failed")  # why the job last failed
    PROVE_BAD = RecordKind("prove.bad")  # when it last did not boot
    PROVE_READ = RecordKind("prove.read")  # when its newest backup was last read whole; a text is why that failed
    PROVE_ROOM = RecordKind("prove.room")  # why the scratch folder was last too small for the nightly test
    PROVE_LONG = RecordKind("prove.long")  # when the next backup last cut off a long read

    COMPARE = RecordKind("compare")  # the last result: of a whole comparison, of a part that differs, or of a repair
    COMPARE_FAILED = RecordKind("compare.failed")  # why the job last failed
    COMPARE_SINCE = RecordKind("compare.since")  # since when comparisons are expected
    COMPARE_ONCE = RecordKind("compare.once")  # how much of its disks was ever seen equal, repaired or zeroed
    COMPARE_PLACE = RecordKind("compare.place")  # the progress of an unfinished comparison
    COMPARE_WHOLE = RecordKind("compare.whole")  # when a comparison last reached the end; the text is when it began


class Flags:
    """What `flags.set_flag` stores: durably below Var.WORDS, and for the peer below Run.LOCAL."""

    STANDBY = FlagName("standby")
    MAINTENANCE = FlagName("maintenance")
    STOPPED = FlagFolder("stopped")
    UNFINISHED = FlagFolder("unfinished")  # keeps a guest down while its disks are overwritten, filled or removed
    GENERATION = FlagFolder("generation")  # the VM generation ID, if it is no longer the guest's UUID
    DRILLED = FlagName("drilled")  # the results of past drills
    PAIR = FlagName("pair")  # its identifier in the labels of backups
    FIRST_FAILS = FlagName("firstfails")  # the last failure of the first node in kisscluster.conf
    SECOND_FAILS = FlagName("secondfails")  # and of the second


def planned_file(name: str) -> VarFile:
    """A file that a step of kc-configure names. The planner may have another version; all its files are durable."""
    return VarFile(name).by("stages", durable=True)
