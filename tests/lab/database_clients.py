"""Clients of a guest's PostgreSQL on the LAN. Each remembers which of its rows were confirmed, and when."""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import psycopg2

from tests.lab.net import Net
from tests.lab.progress import LabError

TABLE = "CREATE TABLE orders(client int, number int, padding text, PRIMARY KEY (client, number))"
PACE = 0.5  # seconds between a client's commits
# A client gives a silent server up after a minute
LIMITS = {"connect_timeout": 30, "keepalives_idle": 5, "keepalives_interval": 2, "tcp_user_timeout": 60_000}


class Client(threading.Thread):
    """Commits numbered rows, and connects again after an error. No number is sent twice, so a lost row stays lost."""

    def __init__(self, lan: Net, address: str, number: int) -> None:
        super().__init__(daemon=True)
        self.lan, self.address, self.number = lan, address, number
        self.confirmed: dict[int, float] = {}
        self.errors: list[str] = []
        self.finished = threading.Event()

    def run(self) -> None:
        with Path("/run/netns", self.lan.netns).open() as namespace:
            if ctypes.CDLL(None).setns(namespace.fileno(), 0):  # moves only this thread
                raise LabError("a client cannot enter the LAN")
        rows = itertools.count()
        while not self.finished.wait(PACE):
            try:
                self._commit(rows)
            except psycopg2.Error as error:
                self.errors.append(str(error))

    def _commit(self, rows: Iterator[int]) -> None:
        with contextlib.closing(psycopg2.connect(host=self.address, user="postgres", **LIMITS)) as connection:
            connection.autocommit = True
            for row in rows:
                connection.cursor().execute("INSERT INTO orders VALUES (%s, %s, repeat('x', 1500))", (self.number, row))
                self.confirmed[row] = time.monotonic()
                if self.finished.wait(PACE):
                    return

    def commits_since(self, moment: float) -> int:
        return sum(when > moment for when in list(self.confirmed.values()))

    def longest_wait(self, since: float) -> float:
        """The most seconds from one confirmation to the next, without the client's own pause."""
        times = list(self.confirmed.values())
        return max(later - earlier for earlier, later in itertools.pairwise(times) if later > since) - PACE


@contextlib.contextmanager
def committing(lan: Net, address: str, count: int = 4) -> Iterator[list[Client]]:
    """Clients that fill TABLE until the block ends."""
    clients = [Client(lan, address, number) for number in range(count)]
    for client in clients:
        client.start()
    try:
        yield clients
    finally:
        for client in clients:
            client.finished.set()
        for client in clients:
            client.join(LIMITS["tcp_user_timeout"] / 1000)
