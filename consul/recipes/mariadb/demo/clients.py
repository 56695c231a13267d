"""Clients that write numbered rows, and record which server acknowledged each."""

import contextlib
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

import pymysql
from hosts import PASSWORD

TIMEOUT = 1  # seconds


@dataclass(frozen=True)
class Write:
    client: str
    number: int
    server: str
    sent: float
    acknowledged: float


class Client(threading.Thread):
    """Writes to the first address that `resolve` gives, and resolves again after every error."""

    def __init__(self, name: str, resolve: Callable[[], list[str]], pause: float) -> None:
        super().__init__(name=name, daemon=True)
        self.resolve, self.pause = resolve, pause
        self.attempts = 0
        self.writes: list[Write] = []
        self.stopped = threading.Event()

    def run(self) -> None:
        while not self.stopped.wait(0.1):
            self.attempts += 1
            with contextlib.suppress(OSError, pymysql.MySQLError):
                if servers := self.resolve():
                    self.write(servers[0])

    def write(self, server: str) -> None:
        with pymysql.connect(
            host=server, user="application", password=PASSWORD, autocommit=True,
            connect_timeout=TIMEOUT, read_timeout=TIMEOUT,
        ) as connection, connection.cursor() as cursor:
            while not self.stopped.wait(self.pause):
                self.attempts += 1
                sent = time.monotonic()
                cursor.execute("INSERT INTO demo.written VALUES (%s, %s)", (self.name, self.attempts))
                self.writes.append(Write(self.name, self.attempts, server, sent, time.monotonic()))

    def stop(self) -> None:
        self.stopped.set()
        self.join()
