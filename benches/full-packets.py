#!/usr/bin/env python3
"""Times an event among real `serf` agents on loopback addresses, while changes of long tags fill their packets."""

import argparse
import statistics
import subprocess
import sys
import time
from pathlib import Path

# ruff: noqa: E402
sys.dont_write_bytecode = True  # The directory belongs to the sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / "e2e/harness"))

from processes import Workspace, positive, workspace
from waiting import exit_on_signals, wait


def command(program: str, ip: str, verb: str, *words: str) -> list[str]:
    return [program, verb, f"-rpc-addr={ip}:7373", *words]


def output(line: list[str]) -> str:
    return subprocess.run(line, capture_output=True, text=True, timeout=60, check=False).stdout


def measure(space: Workspace, programs: list[str], count: int) -> list[float]:
    """The seconds until each agent has started its handler."""
    ips, client = [f"127.59.0.{host + 1}" for host in range(count)], programs[0]
    marks = space.directory("marks")
    for host, ip in enumerate(ips):
        flags = [f"-node=n{host}", f"-bind={ip}", f"-join={ips[0]}", '-event-handler=user=: > "$MARK"']
        agent = command(programs[host % len(programs)], ip, "agent", *flags)
        space.start(space.directory(ip), ["env", f"MARK={marks / ip}", *agent])
        wait(f"{ip} has joined", lambda: output(command(client, ip, "members")).count("alive") > host)
    for ip in ips:
        # The command returns only when its change has been gossiped.
        space.start(space.directory(f"tags-{ip}"), command(client, ip, "tags", "-set", f"long={'x' * 480}"))
    time.sleep(2)
    sent = time.time()
    output(command(client, ips[0], "event", "-coalesce=false", "deploy", "x" * 400))
    wait("all have the event", lambda: len(list(marks.iterdir())) == count, 180)
    return sorted(it.stat().st_mtime - sent for it in marks.iterdir())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=Path, help="the agents run these in turn, and the first sends the event")
    parser.add_argument("--agents", type=positive, default=50)
    args = parser.parse_args()
    exit_on_signals()
    with workspace() as space:
        delays = measure(space, [str(it.absolute()) for it in args.programs], args.agents)
    print(f"half of {args.agents} agents had the event after {statistics.median(delays):.2f} s, and all after {delays[-1]:.2f} s")


if __name__ == "__main__":
    main()
