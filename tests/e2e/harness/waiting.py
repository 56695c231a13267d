"""Polling for a condition, which is also where a signal ends a run."""

import signal
import sys
import time
from collections.abc import Callable
from typing import TypeVar

TIMEOUT = 90  # seconds: a busy machine is not a defect
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

T = TypeVar("T")
signals: list[int] = []


def defer_signals() -> None:
    """Lets a signal end the run at the next poll, and never between starting a process and recording it."""
    for number in SIGNALS:
        signal.signal(number, lambda number, _: signals.append(number))


def exit_on_signals() -> None:
    """For runs that seldom poll: lets a signal end the run at once, but with the cleanup of its workspace."""
    for number in SIGNALS:
        signal.signal(number, lambda number, _: sys.exit(f"interrupted by {signal.Signals(number).name}"))


def wait(what: str, ask: Callable[[], T | None], limit: float = TIMEOUT) -> T:
    """Polls `ask` until its result is true, and returns that result."""
    end = time.monotonic() + limit
    while True:
        if signals:
            raise SystemExit(f"interrupted by {signal.Signals(signals[0]).name}")
        try:
            if found := ask():
                return found
        except OSError:
            pass  # Nobody listens yet, or no longer.
        if time.monotonic() > end:
            raise SystemExit(f"FAILED: waited {limit} s in vain until {what}")
        time.sleep(0.05)


def observe(seconds: float) -> None:
    """Lets time pass in which something must not happen."""
    end = time.monotonic() + seconds
    wait("time has passed", lambda: time.monotonic() > end)
