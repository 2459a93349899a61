"""The stages of the role vms. They read and write the files where Ansible runs, and pass everything else on."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.action import ActionBase

Result = dict[str, Any]
LARGEST = 1 << 20  # bytes of a file; numbers.yml needs a third of that for 500 guests
ALL = ""  # in place of a guest's name
FIRST_PAUSE, LONGEST_PAUSE = 15, 120  # seconds after which a node that zeroes a disk reports its progress
# For kc-configure's progress line, by the class of a round's step. The first one that occurs is shown.
ACTIVITIES = {
    "CopyPiece": "copying the images of",
    "AwaitStart": "waiting for the start of",
    "CreateDisk": "creating the disks of",
    "PrepareSpace": "zeroing new space for",
    "EnlargeDisk": "enlarging the disks of",
    "RemoveDisk": "deleting the disks of",
    "Mirror": "connecting the disks of",
}


def read_folder(folder: Path) -> Result:
    """The names of all files, and the bytes of those that end with .yml."""
    files, unreadable = {}, {}
    try:
        paths = [path for part in (folder / "vm", folder) for path in part.iterdir() if not path.name.startswith(".")]
    except OSError:
        return {"files": {}, "unreadable": {"vm": f"{folder}/vm: not found"}}
    for path in paths:
        name = str(path.relative_to(folder)).encode(errors="replace").decode()
        try:
            if path.suffix == ".yml" and (not path.is_file() or path.stat().st_size > LARGEST):
                raise OSError(0, f"expected a file of at most {LARGEST >> 20} MiB")
            files[name] = path.read_bytes().decode("latin-1") if path.suffix == ".yml" else ""
        except OSError as error:
            unreadable[name] = f"{name}: {error.strerror}"
    return {"files": files, "unreadable": unreadable}


def write(file: str, text: str, mode: int = 0o644) -> None:
    """Atomically, and synced: a lost number could be allocated twice."""
    with open(f"{file}.new", "w", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, mode)) as stream:
        stream.write(text)
        stream.flush()
        os.fsync(stream.fileno())
    os.rename(f"{file}.new", file)
    folder = os.open(Path(file).parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def merged(results: list[Result], key: str) -> list[tuple[str, str]]:
    """The pairs of guest and text that the nodes have reported, each once."""
    return list(dict.fromkeys((guest, text) for result in results for guest, text in result.get(key, []) if text))


def activity(steps: list[Result]) -> str:
    """The guests' names come last, because the line may be cut."""
    slow = next((kind for kind in ACTIVITIES if any(step["//class"] == kind for step in steps)), "")
    guests = {step["guest"] or "the pair" for step in steps if slow in ("", step["//class"])}
    return f"{ACTIVITIES.get(slow, 'configuring')} {', '.join(sorted(guests))}"


class ActionModule(ActionBase):  # type: ignore[misc]
    def run(self, tmp: None = None, task_vars: Result | None = None) -> Result:
        super().run(tmp, task_vars)
        self.variables = task_vars or {}
        arguments = dict(self._task.args)
        result: Result = getattr(self, arguments.pop("stage"))(**arguments)
        return result

    def ask(self, verb: str, request: object) -> Result:
        """The node's answer. The key `error` has the reason if there is none."""
        result = self._execute_module(
            "kisscluster.pair.guests", {"verb": verb, "request": json.dumps(request)}, task_vars=self.variables
        )
        if result.get("failed"):
            lines = f"{result.get('msg')}\n{result.get('module_stderr', '')}".strip().splitlines()
            return {"error": lines[-1]}
        answer: Result = json.loads(result["answer"])
        return answer

    def show(self, lines: list[str]) -> None:
        for line in lines:
            self._display.display(line)

    def read(self, folder: str, pool: str, first_port: int, first_minor: int, only: list[str] | str) -> Result:
        names = only.split(",") if isinstance(only, str) else only  # as -e gives it
        options = {
            "pool": pool,
            "first_port": int(first_port),
            "first_minor": int(first_minor),
            "only": [*filter(None, names)],
        }
        return {"request": read_folder(Path(folder).expanduser()) | options}

    def look(self, request: Result) -> Result:
        return {"host": self.variables["inventory_hostname"], "version": [0], **self.ask("look", request)}

    def plan(self, folder: str, request: Result, looks: list[Result]) -> Result:
        """The numbers are saved before any step uses them."""
        errors = [f"{look['host']}: {look['error']}" for look in looks if "error" in look]
        plan = {} if errors else self.ask("plan", {"request": request, "nodes": [look["facts"] for look in looks]})
        try:
            if plan.get("numbers") and not self._task.check_mode:
                write(os.path.expanduser(f"{folder}/numbers.yml"), plan["numbers"])
        except OSError as error:
            errors.append(f"{error.filename}: {error.strerror}")
        if errors or "error" in plan:
            return {"rounds": [], "outcome": {"done": False, "errors": errors or [plan["error"]]}}
        self.show(plan["announcements"])
        return {"changed": bool(plan["numbers"]), "rounds": plan.pop("rounds"), "outcome": plan}

    def take(self, steps: list[Result], node: str, earlier: list[Result]) -> Result:
        """A guest's steps are left out once one of them has failed on either node, and all once a node is lost."""
        failed = {guest for guest, _ in merged(earlier, "errors")}
        todo = [step for step in steps if step["node"] == node and not failed & {step["guest"], ALL}]
        answers: list[Result] = [{"words": [(step["guest"], step["words"]) for step in todo]}]
        if todo and not self._task.check_mode:
            if prefix := self.variables.get("vms_progress_prefix"):
                self.show([prefix + activity(todo)])
            answers = list(self.answers(todo, node))
        return {"changed": bool(todo), **{key: merged([*earlier, *answers], key) for key in ("words", "errors")}}

    def answers(self, todo: list[Result], node: str) -> Iterator[Result]:
        """Ask until no step is left. No call lasts for hours, so an interrupted run soon ends on the nodes too."""
        seconds = FIRST_PAUSE
        while True:
            try:
                answer = self.ask("take", [step | {"seconds": seconds} for step in todo])
            except AnsibleConnectionFailure:
                answer = {"error": "it is no longer reachable: run kc-configure again when it is back"}
            if "error" in answer:
                answer = {"errors": [(ALL, f"{node}: {answer['error']}")]}
            self.show(answer.get("progress", []))
            yield answer
            if answer.get("paused") is None:
                return
            paused, *later = todo[answer["paused"] :]
            failed = {guest for guest, _ in answer["errors"]}
            todo = [paused | {"begun": True}, *(step for step in later if step["guest"] not in failed)]
            seconds = min(2 * seconds, LONGEST_PAUSE)

    def report(self, outcome: Result, results: list[Result], file: str) -> Result:
        """Print one line for each guest. The notes and errors go to `file` if there is one."""
        words: dict[str, list[str]] = {}
        for guest, text in merged(results, "words"):
            words.setdefault(guest, []).append(text)
        suffix = " (not applied: only a check)" if self._task.check_mode else ""
        self.show([f"{guest}: {', '.join(texts)}{suffix}" for guest, texts in sorted(words.items())])
        errors = outcome["errors"] + [line for _, line in merged(results, "errors")]
        defaults: Result = {"done": False, "refused": [], "renamed": {}, "old_names": [], "notes": []}
        report: Result = {key: outcome.get(key, default) for key, default in defaults.items()} | {"told": errors}
        if file:
            write(file, json.dumps(report), 0o600)  # an error may quote a password
        else:
            self.show(report["notes"])
        return {"failed": True, "msg": "\n".join(errors)} if errors else {}
