"""After the story, an administrator tries the pair by hand."""

from __future__ import annotations

import os
import readline
import select
import shutil
import socket
import subprocess
import sys
import termios
import threading
import tty
from contextlib import suppress

from tests.demo.story import LOOK, Narrator
from tests.lab.pair import NODES, Network
from tests.lab.virtual import VirtualPair

HELP = """\
  status                        run kc-status on both nodes
  shell NODE                    open a root shell there; try kc-migrate web1, kc-log or reboot; exit leaves it
  off NODE, on NODE             pull its power cord, or put it back
  unplug NODE lan, plug ...     pull its LAN cable, or put it back
  unplug storage, plug ...      the same for the cable between the nodes
  quit                          remove the pair
NODE is node1 or node2. Events are printed as they happen."""
PROMPT = "demo> "
ERASE_LINE = "\r\033[K"
DAY = 86400


def offer(nodes: VirtualPair, narrator: Narrator) -> None:
    termios.tcflush(sys.stdin, termios.TCIFLUSH)  # a key pressed during the story is no answer
    with suppress(EOFError, KeyboardInterrupt):
        if input("\nKeep the pair, and try it yourself? [y/N] ").strip().lower() not in ("y", "yes"):
            return
        narrator.chapter(HELP)
        while (words := _ask(narrator)) not in (["quit"], ["exit"], ["q"]):
            try:
                run_command(nodes, narrator, words)
            except subprocess.TimeoutExpired:
                print("The node does not answer.")


def _ask(narrator: Narrator) -> list[str]:
    """Read a command. Meanwhile events are printed above the prompt."""
    answered = threading.Event()

    def watch() -> None:
        while not answered.wait(LOOK):
            if narrator.look(prefix=ERASE_LINE):
                print(PROMPT + readline.get_line_buffer(), end="", flush=True)

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        return input(PROMPT).lower().split()
    finally:
        answered.set()
        watcher.join()


def run_command(nodes: VirtualPair, narrator: Narrator, words: list[str]) -> None:
    """Carry out one line of HELP."""
    match words:
        case []:
            pass
        case ["status"]:
            for node in NODES:
                if _is_up(nodes, node):
                    narrator.show_status(node)
        case ["shell", node] if node in NODES:
            if _is_up(nodes, node):
                shell(nodes, node)
                narrator.chapter(f"You have left {node}.")
        case ["off" | "on" as verb, node] if node in NODES:
            if nodes.is_on(node) == (verb == "on"):
                print(f"{node} is {verb} already.")
            else:
                narrator.power(node, verb == "on")
        case ["unplug" | "plug" as verb, node, "lan"] if node in NODES:
            _cable(nodes, narrator, f"{node}'s LAN cable", [node], "production", verb == "plug")
        case ["unplug" | "plug" as verb, "storage"]:
            _cable(nodes, narrator, "The storage link's cable", list(NODES), "storage", verb == "plug")
        case _:
            print(f"Expected one of these:\n{HELP}")


def _is_up(nodes: VirtualPair, node: str) -> bool:
    if not nodes.is_on(node):
        print(f"{node} is off.")
        return False
    if not nodes.machines[node].answers(5 * nodes.slowdown):
        print(f"{node} does not answer yet.")
        return False
    return True


def _cable(nodes: VirtualPair, narrator: Narrator, name: str, ends: list[str], network: Network, up: bool) -> None:
    narrator.chapter(f"{name} is {'plugged in' if up else 'pulled'}.")
    for node in ends:
        nodes.cable(node, network, up)


def shell(nodes: VirtualPair, node: str) -> None:
    """Connect this terminal to a shell on the node's console. It needs no network, so it survives a pulled cable."""
    columns, rows = shutil.get_terminal_size()
    login = f"stty sane rows {rows} cols {columns}; cd; exec bash --login"
    command = f"TERM=xterm HOME=/root setsid --wait --ctty sh -c '{login}' <>/dev/hvc0 >&0 2>&0"
    keyboard, settings, qemu = sys.stdin.fileno(), termios.tcgetattr(sys.stdin), nodes.machines[node]
    with socket.socket(socket.AF_UNIX) as console:
        console.connect(str(nodes.directory / node / "shell.sock"))
        session = threading.Thread(target=qemu.run, args=(command, DAY), daemon=True)
        session.start()
        tty.setraw(keyboard)
        try:
            with suppress(ConnectionError):  # the node was switched off
                while session.is_alive():
                    _relay(keyboard, console)
        finally:
            termios.tcsetattr(keyboard, termios.TCSADRAIN, settings)


def _relay(keyboard: int, console: socket.socket) -> None:
    ready = select.select([keyboard, console.fileno()], [], [], LOOK)[0]
    if keyboard in ready:
        console.sendall(os.read(keyboard, 4096))
    if console.fileno() in ready:
        text = console.recv(4096)
        if not text:
            raise ConnectionResetError
        sys.stdout.buffer.write(text)
        sys.stdout.flush()
