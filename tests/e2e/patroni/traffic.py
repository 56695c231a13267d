"""What goes on while things die: an application that writes, and a look at who accepts writes."""

import threading
import time

from queries import addresses
from wire import Postgres


class Traffic(threading.Thread):
    """Does its step over and over until it is told to stop."""

    def __init__(self, pause, password, options=""):
        super().__init__(daemon=True)
        self.pause, self.password, self.options = pause, password, options
        self.connection = None
        self.stopped = threading.Event()

    def run(self):
        while not self.stopped.wait(self.pause):
            self.step()

    def stop(self):
        self.stopped.set()
        self.join()

    def ask(self, statement):
        """The rows of the answer, or nothing; then the next question takes a new connection."""
        try:
            if not self.connection:
                self.connection = Postgres(self.where(), self.password, self.options)
            return self.connection.run(statement)
        except OSError:
            if self.connection:
                self.connection.close()
            self.connection = None
            return None


class Writer(Traffic):
    """An application. It knows the name of the primary, and asks for its address when a connection breaks."""

    def __init__(self, agent, name, password):
        super().__init__(0.02, password)
        self.agent, self.primary = agent, name
        self.number = 0
        self.acknowledged = []  # (when, number)

    def where(self):
        found = addresses(self.agent, self.primary)
        if not found:
            raise ConnectionError("the name has no address")
        return found[0]

    def step(self):
        self.number += 1
        if self.ask(f"insert into written values ({self.number})") is not None:
            self.acknowledged.append((time.monotonic(), self.number))

    def last(self):
        """When a row was acknowledged last; 0 if none ever was."""
        return self.acknowledged[-1][0] if self.acknowledged else 0.0

    def silence(self, since):
        """The longest time without an acknowledged row."""
        times = [when for when, _ in list(self.acknowledged)]
        pairs = zip(times, times[1:])
        return max((after - before for before, after in pairs if after >= since), default=0.0)


class Watcher(Traffic):
    """Tries whether a node accepts writes. It reigns while every attempt works."""

    def __init__(self, address, password):
        # A primary that was cut off must not hide behind its wait for a replica.
        super().__init__(0.1, password, "-c synchronous_commit=local")
        self.address = address
        self.attempts = 0
        self.reigning = False
        self.reigns = []  # [from, to]

    def where(self):
        return self.address

    def step(self):
        begin = time.monotonic()
        # Refusals would fill a replica's log.
        worked = (
            self.ask("select pg_is_in_recovery()") == [["f"]]
            and self.ask("insert into tried default values") is not None
        )
        self.attempts += 1
        if worked and self.reigning:
            self.reigns[-1][1] = time.monotonic()
        elif worked:
            self.reigns.append([begin, time.monotonic()])
        self.reigning = worked


def together(one, other):
    """Seconds in which both nodes accepted writes."""
    return sum(
        max(0.0, min(end_one, end_other) - max(begin_one, begin_other))
        for begin_one, end_one in list(one.reigns)
        for begin_other, end_other in list(other.reigns)
    )
