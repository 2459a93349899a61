"""kc-notify: send a notification when a problem begins, and when it ends."""

import argparse
import os
import shlex
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.alarm_catalogue import Level, topic_of
from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit
from kisscluster.base.finding import finding
from kisscluster.base.node_names import quoted
from kisscluster.base.run import Completed
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.act.wakeups import note_run
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.facts import GONE
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.doctor import judge_firewall
from kisscluster.monitoring.doctor.read_firewall import read_firewall
from kisscluster.monitoring.notify import crashes, flapping, sent_causes
from kisscluster.monitoring.notify.alarm_state import age_causes, forget, read_sent, remember, watch
from kisscluster.monitoring.notify.alarms import alarms_of, names
from kisscluster.monitoring.notify.due_messages import (
    ALL,
    PROBLEM,
    Sent,
    awaiting_boot,
    changed,
    due,
    held_back,
    repeated,
)
from kisscluster.monitoring.notify.hooks import Notification, call_all, hook_folder, programs
from kisscluster.monitoring.notify.message import ALL_RUN, Message, compose, messages, sample_message
from kisscluster.monitoring.status.cluster_status import Overview, look
from kisscluster.monitoring.status.guest_row import Place, State

FAILED = Run.WRONG / "notify"
# Topics whose alarms end when their guest is stopped
ENDED_BY_STOP = ("backup", "both", "crashed", "down", "frozen", "halted", "slowed", "unmoved", "unready")


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--test", action="store_true", help="send a test message, and print each hook's result")


def describe_result(ended: Completed) -> str:
    """Describe a hook's result. Empty if it succeeded silently."""
    output = quoted(ended.message) if ended.message else ""
    return f"exit status {ended.status}: {output}".removesuffix(": ") if ended.status else output


def deliver(call: Call, local: LocalNode, batch: list[Message]) -> list[dict[str, Completed]]:
    """Return each hook's result for each message. A hook that was deleted is not retried."""
    notes: dict[str, dict[int, Notification]] = {}
    folder = hook_folder(local.config)
    hooks = programs(folder) if any(message.owed for message in batch) else []
    for name in hooks:
        for index, message in enumerate(batch):
            if ALL in message.owed or name in message.owed:
                its = compose(local.config, message)
                line = f"printf %s {shlex.quote(its.text)} | {shlex.join([f'{folder}/{name}', *its.words])}"
                if call.runner.announce(line):
                    notes.setdefault(name, {})[index] = its
    out: list[dict[str, Completed]] = [{} for _ in batch]
    for name, ends in call_all(folder, notes, call.timeout).items():
        for index, ended in zip(notes[name], ends, strict=True):
            out[index][name] = ended
    return out


def test(call: Call, local: LocalNode) -> int:
    """Call every hook, and name the files that run-parts(8) skips."""
    folder = hook_folder(local.config)
    names = programs(folder)
    (ends,) = deliver(call, local, [sample_message(local.config)._replace(owed=(ALL,))])
    failed = [name for name, ended in ends.items() if ended.status]
    for name, ended in ends.items():
        if text := describe_result(ended):
            report = call.error if ended.status else call.log
            report(f"{name}: {text}")
    with suppress(OSError):
        for name in sorted(set(os.listdir(folder)) - set(names)):
            call.log(f"{folder}/{name} is not run: it is not executable, or run-parts(8) rejects its name")
    if not names:
        call.error(f"{folder} holds no program: no notification is sent")
    call.answer(done=" ".join(name for name in names if name not in failed), failed=" ".join(failed))
    return Exit.OK if names and not failed else Exit.UNAVAILABLE


def with_context(seen: Overview, local: LocalNode, message: Message) -> Message:
    """Add the state and location of the guests. For a dead peer, add whether it had announced a shutdown."""
    down = tuple(row.name for row in seen.vms if row.state.is_outage)
    if message.event != PROBLEM:
        ended = {item.about for item in message.cause.problems if item.topic in ENDED_BY_STOP}
        stopped = tuple(row.name for row in seen.vms if row.stopped and row.name in ended)
        return message._replace(stopped=stopped, guests=f"down: {names(down)}" if down else "")
    me, peer = local.config.me.name, local.config.peer.name
    if not seen.node.stale and not any(topic_of(key).of_guests for key in message.cause.keys):
        message = message._replace(guests=f"down: {names(down)}" if down else ALL_RUN)
    dead = f"peer.{peer}" in message.cause.keys
    running = [row for row in seen.vms if row.state.is_up]
    more = []
    if seen.node.peer.leaving and not seen.node.alive:
        more.append(f"{peer} had announced a shutdown or reboot.")
    if dead and (taken := [row.name for row in running if row.taken]):
        more.append(f"Now running on {me}: {', '.join(taken)}")
    elif not seen.node.stale:
        places = {me: Place.HERE, peer: Place.PEER}
        on = {node: tuple(row.name for row in running if row.place is place) for node, place in places.items()}
        where = "; ".join(f"on {node}: {names(vms)}" for node, vms in on.items() if vms)
        if where:
            more.append(f"Running {where}")
    if unseen := tuple(row.name for row in seen.vms if row.may_run_on):
        more.append(f"May run on {peer}: {names(unseen)}")
    return message._replace(more=tuple(more))


def send(call: Call, local: LocalNode, batch: list[Message], news: dict[str, Sent], fresh: set[str]) -> bool:
    """Log the messages, call the hooks and record the results. Return false if a hook failed."""
    for message in batch:
        if not fresh.isdisjoint(message.cause.keys):
            for line in (as_value(str(message)), *(f"  {more}" for more in message.more)):  # kc-log leaves those out
                call.log(line, message.cause.level)
    reasons: dict[str, None] = {}
    for message, ends in zip(batch, deliver(call, local, batch), strict=True):
        failed = {name: describe_result(ended) for name, ended in ends.items() if ended.status}
        reasons |= {f"{hook_folder(local.config)}/{name} failed: {why}": None for name, why in failed.items()}
        for key in message.cause.keys:
            itself = key == f"notify.{local.config.me.name}"  # the alarm about a failed hook is not retried
            remember(call, local, key, news[key]._replace(owed=() if itself else tuple(failed)))
    for text in reasons:
        call.error(text, Level.WARNING)
    if reasons and not local.run.has(FAILED):  # a changed text would restart the peer's failback timer
        with suppress(OSError):
            call.write(local.run, FAILED, str(finding("notify:failed", error=next(iter(reasons)))))
    return not reasons


def tidy(call: Call, local: LocalNode) -> None:
    """Delete old records, and publish that kc-notify runs."""
    sent = read_sent(local)
    for key, one in sent.items():
        if one.over(int(clock.wall())):
            forget(call, local, key)
    with suppress(OSError):  # kc-status reports an unwritable folder
        if not any(one.owed for one in sent.values()):
            call.remove(local.run, FAILED)
        if not local.run.has(Run.TELLS):
            call.write(local.run, Run.TELLS, str(int(clock.wall())))
    note_run(call, "kc-notify")


def check_firewall(call: Call, local: LocalNode) -> None:
    """Record the firewall's problems for kc-status, which runs no programs itself."""
    rules = read_firewall(local.config, call.runner)
    vms = known_vms(local)[0] if rules.bridged else []  # guests matter only if it filters bridges
    found = judge_firewall.findings(local.config, vms, rules)
    for topic in judge_firewall.TOPICS:
        with suppress(OSError):
            call.write_or_remove(local.run, Run.WRONG / topic, str(found.get(topic, "")))


def peer_may_boot(seen: Overview) -> bool:
    """It has shut down cleanly, and was not fenced since. Its alarm also reports that this node has lost the LAN."""
    node, died_in_shutdown = seen.node, any(row.taken for row in seen.vms)
    return node.peer.leaving and not (died_in_shutdown or node.proven or node.me.lan == GONE)


def unsettled(local: LocalNode, seen: Overview, sent: dict[str, Sent]) -> set[str]:
    """The alarms that cannot end yet: those of a silent peer, and of a guest that is out or migrates."""
    about = {row.name for row in seen.vms if row.state not in (State.RUNNING, State.STOPPED)}
    if not seen.node.alive:
        about.add(local.config.peer.name)
    return {key for key in sent if key.partition(".")[2] in about}


def work(call: Call) -> int:
    local = load_node(call, shows_errors=True)
    if call.options.test:
        call.progress("sending the test message")
        return test(call, local)
    with call.locked(Lock.NOTIFY, 0):
        check_firewall(call, local)
        crashes.record(call, local)
        config, seen, moment = local.config, look(local), int(clock.wall())
        now = alarms_of(seen.notified, seen.node, config.me.name, config.peer.name)
        age_causes(call, local, now, moment)
        sent = read_sent(local)
        again = repeated(now, sent, moment)
        now |= {key: sent_causes.news_first(now[key], sent[key].known(now[key])) for key in again}
        series = flapping.count(local, seen, now)
        restless = flapping.published(local, seen.node)
        # The published line has no room for the keys of many guests
        restless[f"{flapping.TOPIC}.{config.me.name}"] |= {key for key in series if series[key].is_flapping(moment)}
        changing = changed(now, sent, seen.node, unsettled(local, seen, sent).union(*restless.values())) + again
        known = flapping.already_sent(restless, sent)
        changing = [key for key in changing if key not in known]
        if local.run.locked(Lock.CONFIGURE):
            changing = [key for key in changing if not topic_of(key).configured]
        ages = watch(call, local, seen, changing, again)
        ages |= dict.fromkeys(held_back(now, ages, local.run.age(Run.LINKS) or 0.0), 0.0)
        if (of_peer := peer_may_boot(seen)) or seen.node.me.leaving:
            ages |= dict.fromkeys(awaiting_boot(now, ages, of_peer), 0.0)
        news = due(now, sent, ages, moment)
        found = [with_context(seen, local, message) for message in messages(news, now)]
        flapping.publish(call, local, series)
        delivered = send(call, local, found, news, set(changing))
        tidy(call, local)
    call.answer(told=len(found))
    return Exit.OK if delivered else Exit.UNAVAILABLE


main = Command("kc-notify", "Send a notification when a problem begins, and when it ends.", work, arguments)
