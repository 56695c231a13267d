#!/usr/bin/env python3
"""Times events among real `serf` agents in a rack that has lost its uplink. It makes two network namespaces, so it needs root, ip and nft."""

import argparse
import os
import random
import subprocess
import sys
import time
from pathlib import Path

# ruff: noqa: E402
sys.dont_write_bytecode = True  # The directory belongs to the sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / "e2e/harness"))

from processes import Workspace, find_program, positive, workspace
from waiting import exit_on_signals, wait

# The seconds after the cut at which an event is sent.
TIMES = (3, 5, 10, 15)
LIMIT = 2


def run(line: list[str]) -> str:
    return subprocess.run(line, capture_output=True, text=True, timeout=60, check=True).stdout


class Network:
    """Two namespaces with a link between them. This process is in the one of the hosts outside the rack."""

    def __init__(self, space: Workspace, count: int, rack: list[int]) -> None:
        self.rack, self.ip = rack, find_program("ip", "install iproute2")
        holder = space.start(space.directory("rack"), ["unshare", "--net", "sleep", "infinity"]).child.pid
        wait("the rack has a namespace", lambda: os.readlink(f"/proc/{holder}/ns/net") != os.readlink("/proc/self/ns/net"))
        self.inside = ["nsenter", f"--net=/proc/{holder}/ns/net"]
        run([self.ip, "link", "add", "name", "uplink", "type", "veth", "peer", "name", "uplink", "netns", str(holder)])
        for side in ([], self.inside):
            for link in ("lo", "uplink"):
                run([*side, self.ip, "link", "set", link, "up"])
        for host in range(count):
            run([*self.side(host), self.ip, "address", "add", f"{address(host)}/16", "dev", "uplink"])

    def side(self, host: int) -> list[str]:
        return self.inside if host in self.rack else []

    def cut(self) -> None:
        rule = "add table inet cut; add chain inet cut input { type filter hook input priority 0; }; add rule inet cut input iif uplink drop"
        for side in ([], self.inside):
            run([*side, find_program("nft", "install nftables"), rule])


def address(host: int) -> str:
    return f"10.59.{host // 250}.{host % 250 + 1}"


def measure(space: Workspace, programs: list[str], count: int, size: int) -> None:
    rack, marks = random.Random(1).sample(range(count), size), space.directory("marks")
    network = Network(space, count, rack)
    order = rack + [host for host in range(count) if host not in rack]

    def command(host: int, verb: str, *words: str) -> list[str]:
        program = programs[order.index(host) % len(programs)]
        return [*network.side(host), program, verb, f"-rpc-addr={address(host)}:7373", *words]

    def members(host: int) -> int:
        return subprocess.run(command(host, "members"), capture_output=True, text=True, timeout=60, check=False).stdout.count("alive")

    for host in range(count):
        handler = '-event-handler=user=: > "$MARKS/$SERF_USER_EVENT.$SERF_SELF_NAME"'
        agent = command(host, "agent", f"-node=n{host}", f"-bind={address(host)}", f"-join={address(0)}", handler)
        space.start(space.directory(f"n{host}"), ["env", f"MARKS={marks}", *agent])
        wait(f"n{host} has joined", lambda: members(host) > host)
    wait("the rack knows all members", lambda: all(members(host) == count for host in rack), 180)
    time.sleep(5)
    network.cut()
    cut = time.time()
    for after in TIMES:
        time.sleep(max(0, cut + after - time.time()))
        sent = time.time()
        run(command(rack[0], "event", "-coalesce=false", f"after{after}", "x" * 200))
        time.sleep(max(0, sent + LIMIT - time.time()))
        delays = [it.stat().st_mtime - sent for it in marks.glob(f"after{after}.*")]
        print(f"{after:2} s after the cut: {len(delays)} of {size} agents had the event within {LIMIT} s, the last after {max(delays):.2f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=Path, help="the agents run these in turn, and the first sends the events")
    parser.add_argument("--agents", type=positive, default=52)
    parser.add_argument("--rack", type=positive, default=6, help="how many of the agents are cut off")
    args = parser.parse_args()
    if args.rack >= args.agents:
        parser.error(f"--rack {args.rack} leaves no agent outside the rack: it must be below --agents {args.agents}")
    if "UWASA_OWN_NETWORK" not in os.environ:
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], {**os.environ, "UWASA_OWN_NETWORK": "1"})
    exit_on_signals()
    programs = [find_program(str(it), "build it, or give its path") for it in args.programs]
    with workspace() as space:
        measure(space, programs, args.agents, args.rack)


if __name__ == "__main__":
    main()
