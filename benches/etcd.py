#!/usr/bin/env python3
"""Compares three `consul` servers with three of etcd: writes and linearizable reads at the leader, from one client and from 64.

Both have their default settings and sync to the same disk. The load comes from h2load, over HTTP/1.1 for `consul` and gRPC for etcd.
One client also loads `raft-floor`, which does only the round trips and syncs that three servers need.
"""

import argparse
import json
import re
import statistics
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

sys.dont_write_bytecode = True  # The directory belongs to the sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/e2e/harness"))

from agents import Agent, network
from processes import Workspace, positive, workspace
from queries import DIRECT, get
from waiting import exit_on_signals, wait

VALUE = b"v" * 100
LOADS = [(kind, clients) for kind in ["writes", "reads"] for clients in [1, 64]]


@dataclass
class Cluster:
    """The arguments of h2load for each kind of load, and a count that grows with every stored write."""

    requests: dict[str, list[str]]
    stored_writes: Callable[[], int] | None


def body_file(space: Workspace, name: str, content: bytes) -> str:
    (space.root / name).write_bytes(content)
    return f"--data={space.root / name}"


def start_consul(space: Workspace, program: str, ips: list[str]) -> Cluster:
    # The harness would shorten Raft's timeouts; 5 is the default.
    servers = [Agent(program, space.root / f"s{at}", ip, ips, {"performance": {"raft_multiplier": 5}}) for at, ip in enumerate(ips)]
    space.processes.extend(servers)
    leader = wait("consul has a leader", servers[0].leader)
    url = f"http://{leader}:8500/v1/kv/k"
    requests = {"writes": ["--h1", body_file(space, "value", VALUE), "-H", ":method: PUT", url], "reads": ["--h1", f"{url}?consistent"]}
    return Cluster(requests, lambda: int(json.loads(get(leader, 8500, "/v1/agent/self"))["Stats"]["raft"]["applied_index"]))


def start_etcd(space: Workspace, program: str, ips: list[str]) -> Cluster:
    peers = ",".join(f"e{at}=http://{ip}:2380" for at, ip in enumerate(ips))
    for at, ip in enumerate(ips):
        directory = space.directory(f"e{at}")
        words = [program, f"--name=e{at}", f"--data-dir={directory / 'data'}", f"--initial-cluster={peers}"]
        words += [f"--{flag}-peer-urls=http://{ip}:2380" for flag in ["listen", "initial-advertise"]]
        space.start(directory, words + [f"--{flag}-client-urls=http://{ip}:2379" for flag in ["listen", "advertise"]])

    def status(ip: str) -> dict[str, str]:
        with DIRECT.open(f"http://{ip}:2379/v3/maintenance/status", b"{}", 2) as response:
            found = json.load(response)
        return {"leader": found.get("leader", "")} | dict(found["header"])

    def call(method: str, message: bytes) -> list[str]:
        frame = b"\0" + len(message).to_bytes(4, "big") + message
        headers = ["-H", "content-type: application/grpc", "-H", "te: trailers"]
        return [body_file(space, method, frame), *headers, f"http://{leader}:2379/etcdserverpb.KV/{method}"]

    leader = wait("etcd has a leader", lambda: next((ip for ip in ips if (it := status(ip))["leader"] == it["member_id"]), None))
    # Protocol Buffers: field 1 is the key, and field 2 the value.
    key = b"\x0a\x01k"
    requests = {"writes": call("Put", key + bytes([0x12, len(VALUE)]) + VALUE), "reads": call("Range", key)}
    return Cluster(requests, lambda: int(status(leader)["revision"]))


def start_floor(space: Workspace, program: str, ips: list[str]) -> Cluster:
    directory, url = space.directory("floor"), f"http://{ips[0]}:2379/"
    space.start(directory, [program, f"{ips[0]}:2379", str(directory)])
    wait("raft-floor answers", lambda: get(ips[0], 2379, "/"))
    return Cluster({"writes": ["--h1", body_file(space, "value", VALUE), "-H", ":method: PUT", url], "reads": ["--h1", url]}, None)


def rate(cluster: Cluster, kind: str, clients: int, seconds: int) -> float:
    stored = cluster.stored_writes if kind == "writes" else None
    before = stored() if stored else 0
    words = ["h2load", f"--duration={seconds}", f"--clients={clients}", *cluster.requests[kind]]
    output = subprocess.run(words, capture_output=True, text=True, check=True).stdout
    done = int("".join(re.findall(r"(\d+) 2xx", output)))
    # gRPC reports an error with the status 200 too.
    if not done or (stored and stored() - before < 0.99 * done):
        raise SystemExit(f"FAILED: not all {kind} have succeeded:\n{output}")
    return done / seconds


def cell(values: list[float], digits: int) -> str:
    if not values:
        return ""
    return f"{statistics.median(values):,.{digits}f} ({min(values):,.{digits}f}-{max(values):,.{digits}f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("consul")
    parser.add_argument("etcd")
    parser.add_argument("floor", help="the program raft-floor")
    parser.add_argument("--rounds", type=positive, default=5, help="each starts all clusters anew")
    parser.add_argument("--seconds", type=positive, default=3, help="of each load")
    options = parser.parse_args()
    exit_on_signals()
    sides = [(start_consul, options.consul), (start_etcd, options.etcd), (start_floor, options.floor)]
    rates: dict[tuple[str, int], list[list[float]]] = {load: [[], [], []] for load in LOADS}
    for number in range(options.rounds):
        # Ours runs in the middle, so that each ratio is of two runs that follow each other.
        for side in [1, 0, 2] if number % 2 else [2, 0, 1]:
            with workspace() as space:
                (start, program), prefix = sides[side], network(2379, 2380)
                cluster = start(space, str(Path(program).resolve()), [f"{prefix}{host}" for host in [1, 2, 3]])
                for kind, clients in LOADS:
                    if clients == 1 or start is not start_floor:
                        rates[kind, clients][side].append(rate(cluster, kind, clients, options.seconds))
    print("| load | clients | Uwasa, per s | etcd, per s | floor, per s | Uwasa / etcd | Uwasa / floor |\n|---|--:|--:|--:|--:|--:|--:|")
    for (kind, clients), (ours, *others) in rates.items():
        ratios = [cell([ours[at] / other for at, other in enumerate(theirs)], 2) for theirs in others]
        print("|", " | ".join([kind, str(clients), *(cell(it, 0) for it in [ours, *others]), *ratios]), "|")


if __name__ == "__main__":
    main()
