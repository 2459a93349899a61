"""The steps of a sequence, for any pair. This file also runs inside the counted machine.

A step is a verb, a node (0 or 1), and maybe the answer of kc-fence-peer. With `writing`, a write is in flight during
the fault. With `slowly`, no resync ends in that step, unless it has nothing to copy.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from random import Random

from kisscluster.base.run import Completed
from kisscluster.cluster.act import drbd
from kisscluster.cluster.decide import sync_marks
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, GOOD_DISK, Drbd, was_cut_in_resync
from kisscluster.cluster.decide.facts import Copy

HANDLERS = {"fence-peer", "unfence-peer", "split-brain", "before-resync-target", "local-io-error"}
REFUSAL, ANSWERS = 1, (1, 4, 4, 5, 5, 7)
WAITS = "waits"
VERBS = ("boot repair replace write secondary outdate adjust connect down again leave discard takeover two migrate one "
         "compare forget primary").split()
STEP = re.compile(rf"(mend|(cut|crash [01]|fail [01])( writing)?|(primary|force|answer) [01] \d"
                  rf"|({'|'.join(VERBS)}) [01])( slowly)?")


@dataclass
class Node(ABC):
    """One end of the resource. It is also the runner for the product's calls of drbdadm."""

    name: str
    volumes: int = 1
    is_on: bool = False
    is_broken: bool = False
    has_algorithm: bool = False
    ahead: bool = False
    promotion_answer: int = 0  # 0: the handler waits for the step `answer`
    written: str = ""  # the result of its last write
    called: set[str] = field(default_factory=set)  # handlers, since the last look
    dry = False

    @abstractmethod
    def do(self, *argv: str) -> Completed: ...

    def query(self, *argv: str) -> Completed:
        return Completed(0, "", "") if argv[1] == "sh-dev" else self.do(*argv)

    @abstractmethod
    def state(self) -> Drbd | None: ...

    @abstractmethod
    def data(self) -> str:
        """The number of the last write on its disk, and whether it has continued alone."""

    @abstractmethod
    def write(self, number: int) -> None:
        """Begin a write. Its end sets `written`."""

    @abstractmethod
    def is_asked(self) -> bool: ...

    @abstractmethod
    def answer(self, code: int) -> None:
        """End each handler that waits."""

    @abstractmethod
    def lose_power(self) -> None: ...

    @abstractmethod
    def break_disk(self) -> None: ...

    @abstractmethod
    def notice_broken_disk(self) -> None: ...

    @abstractmethod
    def mend_disk(self, empty: bool) -> None: ...

    def adjust(self, disconnect: bool = False) -> int:
        """As kc-adjust does."""
        state, self.is_on, self.has_algorithm = self.state(), True, False
        if not self.is_broken and (state is None or state.disk in FAILED_DISK):
            for volume, line in enumerate(drbd.generation(self, self.name).stdout.split()):
                if was_cut_in_resync(line):
                    drbd.invalidate(self, f"{self.name}/{volume}")
        if disconnect:
            drbd.disconnect(self, self.name)
        return drbd.adjust(self, self.name).status

    def promote(self, answer: int, force: bool) -> int:
        was_ahead, self.promotion_answer = self.ahead, answer
        self.ahead |= not self.state().connected
        status = drbd.primary(self, self.name, force).status
        self.ahead, self.promotion_answer = was_ahead if status else self.ahead, 0
        return status

    def discard(self, several: bool) -> int:
        """As kc-resolve does."""
        drbd.disconnect_from_primary(self, self.name)
        self.ahead = False
        if not several:
            return drbd.connect(self, self.name, discard=True).status
        drbd.detach(self, self.name)
        for volume in range(self.volumes):
            drbd.mark_inconsistent(self, f"{self.name}/{volume}")
        return drbd.adjust(self, self.name).status

    def compare(self) -> int:
        """As kc-compare does."""
        return drbd.verify_alg(self, self.name, "crc32c").status or drbd.verify(self, self.name, 0, 8, 64).status

    def look(self) -> str:
        state, (called, self.called) = self.state(), (self.called, set())
        words = [str(state or "down")]
        if state and state.disk in ("UpToDate", "Consistent", "Outdated"):
            words.append(self.data())
        if self.written:
            words.append(f"write={self.written}")
            self.written = WAITS if self.written == WAITS else ""
        return " ".join([*words, *sorted(called & HANDLERS)])


class Pair(ABC):
    """It begins connected, and node 0 is primary."""

    def __init__(self, nodes: list[Node], several: bool) -> None:
        self.nodes, self.several = nodes, several
        self.has_cable, self.writes = True, 0

    @abstractmethod
    def link(self, up: bool) -> None: ...

    @abstractmethod
    def settle(self, slowly: bool) -> None:
        """Wait until nothing changes any more."""

    def begin(self) -> None:
        for node in self.nodes:
            node.is_on = True
            drbd.adjust(node, node.name)
        self.settle(False)
        seen = self.play("primary 0")
        assert seen[0] == "Connected Primary/Secondary UpToDate/UpToDate r data=0", seen

    def play(self, step: str) -> list[str]:
        """Return what each node then shows, and the exit code of the step."""
        assert STEP.fullmatch(step), step
        verb, *words = step.split()
        numbers = [int(word) for word in words if word.isdecimal()]
        node, answer = self.nodes[numbers[0] if numbers else 0], numbers[1] if numbers[1:] else REFUSAL
        status = 0
        if verb in ("cut", "crash", "fail"):
            self._fault(verb, node, "writing" in words)
        else:
            status = self._act(verb, node, answer) or 0
        self.settle("slowly" in words)
        for node, peer in (self.nodes, self.nodes[::-1]):
            self._tick(node, peer)
        return [*(node.look() for node in self.nodes), f"exit {status}"]

    def _fault(self, verb: str, node: Node, writing: bool) -> None:
        writers = self._writers() if writing else []
        if verb == "fail":
            node.is_broken = True
            node.break_disk()
        else:
            self.link(False)
        if writers:
            self._write(writers[0])
        if verb == "fail":
            node.notice_broken_disk()
        elif verb == "crash":
            node.lose_power()
            node.is_on, node.written, node.called = False, "", set()
            self.link(self.has_cable)
        else:
            self.has_cable = False

    def _act(self, verb: str, node: Node, answer: int) -> int | None:
        match verb:
            case "mend":
                self.has_cable = True
                return self.link(True)
            case "write":
                return self._write(node)
            case "answer":
                node.ahead |= answer != REFUSAL
                return node.answer(answer)
            case "repair" | "replace":
                node.is_broken = False
                node.mend_disk(empty=verb == "replace")
                return node.adjust()
            case "boot" | "adjust" | "again":
                return node.adjust(disconnect=verb == "again")
            case "primary" | "force":
                return node.promote(answer, force=verb == "force")
            case "discard":
                return node.discard(self.several)
            case "outdate":
                return int(bool(drbd.outdate(node, node.name)))
            case "two" | "one":
                return int(not drbd.two_primaries(node, node.name, verb == "two"))
            case "compare":
                for each in self.nodes:
                    each.has_algorithm = True
                return node.compare()
            case "forget":
                node.has_algorithm = False
                return drbd.verify_alg(node, node.name, "").status
            case "takeover":
                drbd.disconnect_from_primary(node, node.name)
                return node.promote(4, force=False)
            case "migrate":
                drbd.two_primaries(node, node.name, True)
                return node.promote(answer, force=False)
        calls = {"secondary": drbd.secondary, "leave": drbd.disconnect_from_primary, "connect": drbd.connect,
                 "down": drbd.down}
        return calls[verb](node, node.name).status

    def _writers(self) -> list[Node]:
        """During a migration, only one of the two primaries writes."""
        waits = any(node.written for node in self.nodes)
        return [node for node in self.nodes
                if (state := node.state()) and state.primary and not node.written and not (waits and state.frozen)]

    def _write(self, node: Node) -> None:
        self.writes, node.written = self.writes + 1, WAITS
        node.write(self.writes)

    def _tick(self, node: Node, peer: Node) -> None:
        """Keep the marker `ahead` as kc-failover does. kc-fence-peer waits only for a good and frozen disk."""
        mine, its = (Copy(drbd=each.state(), ahead=each.ahead) for each in (node, peer))
        node.ahead ^= sync_marks.ahead_lags(mine, its, leaving=False)
        if not (mine.drbd and mine.drbd.waiting and mine.disk in GOOD_DISK):
            node.answer(REFUSAL)

    def draw(self, rng: Random) -> str:
        """A step that is possible now. Repairs are more likely than faults, so that the nodes meet again."""
        weights = {"cut": 3} if self.has_cable else {"mend": 8}
        for number, node in enumerate(self.nodes):
            weights |= {f"{verb} {number}": weight for verb, weight in _weights(node).items()}
            weights[f"write {number}"] = 3 if node in self._writers() else 0
        (step,) = rng.choices(list(weights), list(weights.values()))
        verb = step.split()[0]
        if verb in ("primary", "force", "answer"):
            step += f" {rng.choice(ANSWERS)}"
        if verb in ("cut", "crash", "fail") and self._writers() and rng.random() < 0.5:
            step += " writing"
        return f"{step} slowly" if rng.random() < 0.3 else step


def _weights(node: Node) -> dict[str, float]:
    """docs/dev/drbd-model.md says why the product takes no other steps."""
    state = node.state()
    weights = {"repair": 3, "replace": 1} if node.is_broken else {"fail": 1}
    if state is None:
        return weights | ({"adjust": 8, "crash": 1} if node.is_on else {"boot": 10})
    stands_alone = state.connection == "StandAlone"
    is_refused = state.peer_role == "Primary" or not {state.disk, state.peer_disk} & set(GOOD_DISK)
    # The verb, its weight, and whether it is possible
    always = [
        ("crash", 1.5, True),
        ("adjust", 5 if stands_alone else 0.3, True),
        ("connect", 1, stands_alone),
        ("leave", 0.7, not stands_alone),
        ("one", 0.2, True),
        ("compare", 0.2, state.even),
        ("forget", 1, node.has_algorithm),
    ]
    primary = [("secondary", 2, True), ("again", 1.5, state.frozen), ("answer", 8, node.is_asked())]
    secondary = [
        ("primary", 0.5 if is_refused else 4, node.volumes == 1 or not is_refused),
        ("force", 1.5, state.disk in ("Outdated", "Inconsistent") and state.peer_disk != "UpToDate"),
        ("two", 0.2, state.connected),
        ("migrate", 1, state.peer_role == "Primary"),
        ("outdate", 0.2 if state.connected else 1.5, not node.ahead),
        ("discard", 2, stands_alone),
        ("takeover", 2, node.ahead and state.disk in GOOD_DISK and state.peer_disk == "DUnknown"),
        ("down", 0.2, True),
    ]
    rows = always + (primary if state.primary else secondary)
    return weights | {verb: weight for verb, weight, is_possible in rows if is_possible}
