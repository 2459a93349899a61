"""What the Ansible collection calls on a node. Requests and answers are JSON, in which each object names its class."""

import argparse
import json
import os
from dataclasses import fields, is_dataclass
from typing import Any

from kisscluster import VERSION
from kisscluster.base.cli import Call, error_text
from kisscluster.base.definition_text import NUMBERS
from kisscluster.base.definition_yaml import read_keys
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import printable
from kisscluster.base.state_names import Lock, Var
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.configure.act import Actor, Paused
from kisscluster.configure.decide import facts, steps
from kisscluster.configure.decide.numbers import Record, entry_errors
from kisscluster.configure.decide.plan import plan
from kisscluster.configure.decide.progress import is_about_zeroing as is_about_zeroing
from kisscluster.configure.decide.refusals import lack_of_room as lack_of_room
from kisscluster.configure.decide.register import owner_key
from kisscluster.configure.decide.reserved import against_new_guest as against_new_guest
from kisscluster.configure.observe import look

CLASS = "//class"  # no guest, file or disk has this name
CLASSES = {name: kind for module in (facts, steps) for name, kind in vars(module).items() if is_dataclass(kind)}
TIMEOUT = 900.0  # seconds for the lock, and for each program


def encode(value: object) -> str:
    return json.dumps(
        value, default=lambda one: sorted(one) if isinstance(one, set) else {CLASS: type(one).__name__, **vars(one)}
    )


def decode(text: str) -> Any:
    """A newer node may report further facts, which are dropped."""

    def build(found: dict[str, Any]) -> Any:
        if CLASS not in found:
            return found
        kind: Any = CLASSES[found[CLASS]]
        known = [field for field in fields(kind) if field.name in found]
        return kind(
            **{one.name: set(found[one.name]) if one.default_factory is set else found[one.name] for one in known}
        )

    return json.loads(text, object_hook=build)


def retired_identity(local: LocalNode, name: str) -> str:
    """For kc-restore: the identity of the guest that this pair has retired under that name, or ""."""
    entry = read_keys(f"{local.config.definitions}/{NUMBERS}").get(name, {})
    if entry_errors(name, entry) or not (volumes := Record.of(entry).volumes):
        return ""
    return (local.state.read(Var.REGISTER / owner_key(volumes[0].path)) or "").partition(" ")[2]


def take(call: Call, local: LocalNode, todo: list[steps.Step]) -> dict[str, Any]:
    """Take the steps of one round. `words` and `errors` are lists of pairs: a guest and a text.

    `paused` is the place of the step with which the caller has to continue, if any. The steps themselves cannot be
    returned: Ansible would hide them in the answer, as a copy of its secret request.
    """
    actor, words, errors = Actor(call, local), [], dict[str, str]()
    paused = None
    for place, step in enumerate(todo):
        try:
            if step.guest not in errors:
                words.append([step.guest, actor.take(step)])
        except Paused:
            paused = place
            break
        except (Failure, OSError) as error:
            errors[step.guest] = printable(f"vm/{step.guest}.yml: {step.node}: {error_text(error)}")
    return {"words": words, "errors": list(errors.items()), "progress": actor.progress, "paused": paused}


def serve(
    verb: str, text: str, config: str = "/etc/kisscluster/kisscluster.conf", run: str = "/run/kisscluster"
) -> str:
    """Answer `look`, `plan` or `take`. The key `error` shows that nothing was done."""
    given = decode(text)
    if verb == "plan":
        return encode(plan(facts.Request(**given["request"]), given["nodes"]))
    os.umask(0o022)
    options = {"config": config, "run_dir": run, "dry_run": False, "verbose": False, "quiet": True, "timeout": TIMEOUT}
    call = Call("kc-configure", argparse.Namespace(**options))
    try:
        local = load_node(call, shows_errors=True)
        if local.config.mistake:
            raise Failure(Exit.CONFIG, local.config.mistake)
        # A round continues when its caller has died. The next run waits, and plans from what the round has left.
        with call.locked(Lock.CONFIGURE_ROUND):
            if verb == "look":
                version = [int(number) for number in VERSION.split(".")]
                return encode({"facts": look(call, local, facts.Request(**given)), "version": version})
            return encode(take(call, local, given))
    except (Failure, OSError) as error:
        return encode({"error": error_text(error)})
