"""Draw a story: the steps of user.py, one on each line.

Hypothesis draws without the product, because it tries many short stories before a long one, and playing takes seconds.
"""

from __future__ import annotations

import hypothesis
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

NAMES = ("erp", "erp-old", "db", "mail.example", "shop")  # few, so that they are used again
MAX_GUESTS, RULES, DRAFTS = 3, 20, 25
NODES = st.sampled_from(["node1", "node2"])
KINDS = st.sampled_from(["three-disks", "plain", "imported", "scratch-disk"])
STORES = st.sampled_from([*["folder", "second-folder", "double-slash", "umlaut"] * 3, "restic", "restic-umlaut"])
WISHES = st.builds("{} {}".format, st.sampled_from([2, 1, 3, 7]), st.sampled_from([0, 3]))
MISHAPS = st.sampled_from(["mistype", "unmount", "fill_store", *(f"wrong_clock {days}" for days in (-30, -2, 400))])
# What follows a change. Most faults show only when a backup is made, deleted or restored.
USES = st.lists(st.sampled_from([
    "nights 1", "nights 2", "restore {vm} node1", "restore {vm} node2", "back_up {vm}", "nights 1",
    "restore_oldest {vm} node1", "back_up_all node2", "prune {vm}", "revert 1"]), max_size=2)
TURNS = st.lists(st.sampled_from(["old-secret", "urgent", "interrupted"]), unique=True)
HARDWARE = st.sampled_from(["disk", "nic", "slot", "clock", "hardware"])
PICK = st.integers(0, 5)


class Life(RuleBasedStateMachine):
    """It knows which names are probably in use."""

    def __init__(self, drafts: list[list[str]]) -> None:
        super().__init__()
        self.lines: list[str] = []
        self.names: list[str] = []
        drafts.append(self.lines)

    def guest(self, pick: int) -> str:
        return self.names[pick % len(self.names)]

    def free(self, pick: int) -> str:
        names = [name for name in NAMES if name not in self.names]
        return names[pick % len(names)]

    def add(self, vm: str, *lines: str) -> None:
        self.lines += [line.format(vm=vm) for line in lines]

    @initialize(store=STORES, wish=WISHES, node=NODES, kind=KINDS)
    def install(self, store, wish, node, kind):
        self.names.append(NAMES[0])
        self.add(NAMES[0], f"use_store {store}", f"keep {wish}", f"create {{vm}} {node} {kind}", "nights 2")

    @precondition(lambda self: len(self.names) < MAX_GUESTS)
    @rule(pick=PICK, node=NODES, kind=KINDS, is_clone=st.booleans(), uses=USES)
    def create(self, pick, node, kind, is_clone, uses):
        how = f"clone {self.guest(pick)} {{vm}}" if is_clone else f"create {{vm}} {node} {kind}"
        self.names.append(self.free(pick))
        self.add(self.names[-1], how, *uses)

    @rule(pick=PICK, uses=USES, starts=st.booleans())
    def stop(self, pick, uses, starts):
        self.add(self.guest(pick), "stop {vm}", *uses, *(["start {vm}"] if starts else []))

    @rule(pick=PICK, to=PICK, node=NODES, reuses=st.booleans(), uses=USES)
    def rename(self, pick, to, node, reuses, uses):
        old, new = self.guest(pick), self.free(to)
        self.add(old, f"rename {old} {new}")
        self.names.append(new)
        if reuses and len(self.names) <= MAX_GUESTS:
            self.add(old, f"create {old} {node} plain", *uses)
        else:
            self.names.remove(old)
        self.add(new, *uses)

    @rule(pick=PICK, to=PICK, uses=USES)
    def put_aside(self, pick, to, uses):
        self.add(self.guest(pick), f"put_aside {{vm}} {self.free(to)}", "start {vm}", *uses)

    @precondition(lambda self: len(self.names) > 1)
    @rule(pick=PICK, disks=st.sampled_from(["keep", "remove"]))
    def retire(self, pick, disks):
        self.add(self.guest(pick), f"retire {{vm}} {disks}")
        self.names.remove(self.guest(pick))

    @rule(pick=PICK, disks=st.sampled_from(["remove", "keep"]), restores=st.booleans(), kind=KINDS, uses=USES)
    def retire_and_use_the_name_again(self, pick, disks, restores, kind, uses):
        again = ["restore {vm}"] if restores else []
        self.add(self.guest(pick), f"retire {{vm}} {disks}", *again, f"create {{vm}} node1 {kind}", *uses)

    @rule(pick=PICK, volume=st.sampled_from(["keep", "delete"]), again=st.booleans(), before=USES, after=USES)
    def remove_disk(self, pick, volume, again, before, after):
        added = ["add_disk_again {vm}"] if again else []
        self.add(self.guest(pick), f"remove_disk {{vm}} {volume}", *before, *added, *after)

    @rule(pick=PICK, key=HARDWARE, restart=st.sampled_from(["now", "later"]), uses=USES, node=NODES,
          restore=st.sampled_from(["restore_oldest", "restore"]))
    def change_hardware(self, pick, key, restart, uses, node, restore):
        self.add(self.guest(pick), f"change_hardware {{vm}} {key} {restart}", *uses, f"{restore} {{vm}} {node}")

    @rule(pick=PICK, commits=st.sampled_from([1, 1, 2, 3]), uses=USES)
    def revert(self, pick, commits, uses):
        self.add(self.guest(pick), f"revert {commits}", "create {vm}", *uses)

    @rule(pick=PICK, store=STORES, uses=USES)
    def change_store(self, pick, store, uses):
        self.add(self.guest(pick), f"use_store {store}", *uses)

    @rule(pick=PICK, wish=WISHES, whose=st.sampled_from(["", " {vm}"]), uses=USES)
    def change_retention(self, pick, wish, whose, uses):
        self.add(self.guest(pick), f"keep {wish}{whose}", *uses)

    @rule(days=st.sampled_from([0, 30, 365]), nights=st.integers(1, 4))
    def time_passes(self, days, nights):
        self.add("", f"wait {days}", f"nights {nights}")

    @rule(count=st.integers(1, 3))
    def miss_nights(self, count):
        self.add("", f"miss_nights {count}", "nights 4")

    @rule(pick=PICK, change=st.sampled_from(["replace_machine", "rename_pair works"]), uses=USES)
    def change_pair(self, pick, change, uses):
        self.add(self.guest(pick), change, *uses)

    @rule(pick=PICK, how=st.sampled_from(["rehearse", "rehearse", "rehearse_carelessly 1", "rehearse_carelessly 3"]),
          uses=USES)
    def rehearse(self, pick, how, uses):
        self.add(self.guest(pick), how, *uses)

    @rule(pick=PICK, uses=USES)
    def protect(self, pick, uses):
        self.add(self.guest(pick), "protect {vm}", *uses)

    @rule(pick=PICK, mishaps=st.lists(MISHAPS, min_size=1, max_size=2), during=USES, after=USES)
    def mishap(self, pick, mishaps, during, after):
        self.add(self.guest(pick), *mishaps, *during, "repair", *after)

    @rule(pick=PICK, mishap=MISHAPS)
    def unnoticed_mishap(self, pick, mishap):
        self.add(self.guest(pick), mishap, "nights 2", "back_up {vm}", "repair")

    @rule(days=st.sampled_from([-2, -30, 400]))
    def clock_stays_wrong(self, days):
        self.add("", f"wrong_clock {days}", "nights 1")

    @rule(pick=PICK, cluster=st.sampled_from(["branch", "office"]), uses=USES)
    def second_pair(self, pick, cluster, uses):
        self.add(self.guest(pick), f"second_pair {{vm}} {cluster}", *uses)

    @rule(pick=PICK, before=st.sampled_from(["nights 1", "timer", "write {vm}"]), turns=TURNS, uses=USES)
    def lose_both_nodes(self, pick, before, turns, uses):
        self.add(self.guest(pick), before, " ".join(["lose_both_nodes", *turns]), *uses)


def story(seed: int) -> list[str]:
    """The most varied of the seed's drafts."""
    drafts: list[list[str]] = []
    settings = hypothesis.settings(max_examples=DRAFTS, stateful_step_count=RULES, database=None, deadline=None,
                                   suppress_health_check=list(hypothesis.HealthCheck))
    run_state_machine_as_test(hypothesis.seed(seed)(lambda: Life(drafts)), settings=settings)
    return max(drafts, key=lambda lines: len({line.split()[0] for line in lines}))
