"""Run the tests of a make target: `python3 -m tests.runner long`, `worlds` or `rare`."""

from __future__ import annotations

import argparse
import os
import signal
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator

from tests.lab import host
from tests.runner import changes, targets, worlds
from tests.runner.part import LOGS, Lane, Part, collect
from tests.runner.result import Outcome

# For two processors. Most parts wait for their nodes, but the limits of the laboratories allow only so much load.
# An idle pair takes a third of a slow processor, so more pairs at once only make each of them live longer.
AT_ONCE = 2
MINUTE, LOOK = 60.0, 0.2
UNSTEADY = 3  # more of them fail the run
SLOWEST = 10
ENDINGS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
INTERRUPTED = 130  # the exit status


def has_room(part: Part, running: list[Part], at_once: int) -> bool:
    rivals = [one for one in (part, *running) if one.lane is not Lane.SPARE]
    if len(rivals) > 1 and any(one.alone for one in rivals):
        return False
    places = 1 if part.lane is Lane.SIDE else at_once  # more load would only keep the pairs alive for longer
    return sum(one.lane is part.lane for one in running) < places


def advance(waiting: list[Part], running: list[Part], at_once: int) -> None:
    """Start the parts that have room. When none waits for the main lane, the others use it."""
    if waiting and all(part.lane is not Lane.MAIN for part in waiting):
        waiting[0].lane = Lane.MAIN
    for part in list(waiting):
        if has_room(part, running, at_once):
            waiting.remove(part)
            running.append(part)
            part.start()
    for part in running:
        if part.lane is Lane.SPARE:
            part.give_way(any(one.alone for one in running))


def play(parts: list[Part], at_once: int = 1) -> None:
    """All of them, some at once; a line a minute shows what runs."""
    waiting, began, shown = list(parts), time.monotonic(), 0.0
    running: list[Part] = []
    try:
        while waiting or running:
            running = [part for part in running if not part.is_over()]
            advance(waiting, running, at_once)
            if time.monotonic() - began >= shown:
                shown += MINUTE
                show(time.monotonic() - began, running, waiting)
            time.sleep(LOOK)
    finally:
        for part in running:
            part.interrupt()
        for part in running:
            part.end()


def clock(seconds: float) -> str:
    return f"{int(seconds) // 60:2}:{int(seconds) % 60:02}"


def show(seconds: float, running: list[Part], waiting: list[Part]) -> None:
    now = []
    for part in running:
        found = part.result
        bad = f", {found.count('failed')} failed" if found.count("failed") else ""
        name = found.running.split("/")[-1].split("::")[-1] or "begins"
        now.append(f"{part.name} {len(found.tests)}/{found.planned or '?'}{bad} ({name[:50]})")
    then = f"; {len(waiting)} parts wait" if waiting else ""
    print(f"{clock(seconds)}  {', '.join(now)}{then}", flush=True)


def again(tests: list[Outcome]) -> Iterator[Outcome]:
    """The failed ones that pass alone; where there are too many, the run has failed anyway."""
    for number, test in enumerate(tests):
        print(f"once more, alone: {test.name}", flush=True)
        part = Part(f"again-{number}", [test.name])
        play([part])
        if not part.broke and part.result.count("passed") == len(part.result.tests):
            yield test


def show_left_out(tests: list[Outcome]) -> None:
    """For each reason, the files and the number of their tests."""
    reasons: dict[str, Counter[str]] = defaultdict(Counter)
    for test in tests:
        if test.outcome == "skipped" and test.text:  # an expected failure has run, and has no text
            reasons[test.text.strip()][test.name.partition("::")[0]] += 1
    for reason, files in sorted(reasons.items(), key=lambda item: item[1].total()):
        print(f"\nleft out: {reason}")
        for file, count in sorted(files.items()):
            print(f"{count:6}  {file}")


def report(parts: list[Part], unsteady: list[Outcome]) -> bool:
    """The failures, the times, and the counts; True when all is well."""
    results = [part.result for part in parts]
    failed = [test for found in results for test in found.failed() if test not in unsteady]
    broken = [part for part in parts if part.broke]
    for test in failed:
        print(f"\n=== {test.outcome}: {test.name}\n{test.text}")
    for part in broken:
        end = part.log.read_text(errors="replace")[-3000:]
        print(f"\n=== {part.name}: {part.broke}; the end of {part.log}:\n{end}")
    width = max((len(part.name) for part in parts), default=0) + 2
    print(f"\n{'part':{width}} time   passed  failed  skipped")
    for part, found in zip(parts, results, strict=True):
        print(f"{part.name:{width}}{clock(part.seconds)}  {found.count('passed'):7} {len(found.failed()):7} "
              f"{found.count('skipped'):8}")
    print("\nthe slowest tests")
    tests = [test for found in results for test in found.tests.values()]
    for test in sorted(tests, key=lambda test: -test.seconds)[:SLOWEST]:
        print(f"{test.seconds:6.0f} s  {test.name}")
    show_left_out(tests)
    if unsteady:
        print(f"\nunsteady tests: each failed, and passed alone. It is a fault to be found; {UNSTEADY} are allowed.")
        for test in unsteady:
            print(f"\n--- {test.name}\n{test.text}")
    passed, skipped = (sum(found.count(outcome) for found in results) for outcome in ("passed", "skipped"))
    if failed:
        print("\nfailed")  # once more, for the end of a log
        for test in failed:
            print(f"  {test.name}\n      {test.reason}")
    print(f"\n{passed + len(unsteady)} passed, {len(failed) + len(broken)} failed, {skipped} skipped")
    return not failed and not broken


def selected(target: str, name: str | None) -> dict[str, list[str]]:
    """The tests by file. `name` is a part, or "all". Without it, `worlds` follows the changes, and `rare` takes all."""
    tests = collect(worlds.MARKS[target])
    if name is None and target == "worlds":
        return {file: tests[file] for file in changes.choose(tests)}
    return {file: tests[file] for file in tests if name in (None, "all", worlds.named_part(file))}


def run(target: str, name: str | None = None, afresh: bool = False) -> int:
    parts = targets.long() if target == "long" else worlds.remaining(target, selected(target, name), afresh)
    if not parts:
        return 0
    if reason := host.obstacle("containers"):  # they need the most
        print(f"Some tests cannot run, because {reason}. They are listed at the end.", flush=True)
    play(parts, AT_ONCE)
    unsteady: list[Outcome] = []
    if os.environ.get("CI") and target == "long":
        failed = [test for part in parts for test in part.result.failed() if test.is_laboratory]
        unsteady = list(again(failed)) if len(failed) <= UNSTEADY else []
    return 0 if report(parts, unsteady) else 1


def interrupt(*_: object) -> None:
    """Further signals must not cut the tidying short."""
    for number in ENDINGS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def main(*words: str) -> int:
    parser = argparse.ArgumentParser(prog="tests.runner", description=__doc__)
    parser.add_argument("target", choices=["long", *worlds.MARKS])
    parser.add_argument("--part", choices=[*worlds.NAMED, "all"], help="of `worlds` or `rare`")
    parser.add_argument("--afresh", action="store_true", help="forget which of these tests have passed")
    options = parser.parse_args(words)
    LOGS.mkdir(parents=True, exist_ok=True)
    for number in ENDINGS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
            signal.signal(number, interrupt)
    try:
        return run(options.target, options.part, options.afresh)
    except KeyboardInterrupt:
        print(f"\ninterrupted; the output so far is in {LOGS}")
        return INTERRUPTED


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
