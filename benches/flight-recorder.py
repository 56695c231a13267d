#!/usr/bin/env python3
"""Checks the flight recorder on real `serf` agents, on loopback addresses.

replay  runs small clusters through random faults and commands, and reads every agent's recording
cost    runs one cluster in which every other agent is the baseline, and compares CPU time and memory
"""

import argparse
import base64
import itertools
import json
import random
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True  # The directory belongs to the sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/e2e/harness"))

from processes import Process, Workspace, workspace
from waiting import exit_on_signals, wait

FAST = {
    "reconnect_interval": "1s",
    "reconnect_timeout": "3s",
    "gossip": {
        "probe_interval": "200ms",
        "probe_timeout": "100ms",
        "gossip_interval": "50ms",
        "push_pull_interval": "2s",
        "reap_interval": "1s",
    },
}
CLUSTERS_AT_ONCE = 20


class Agent(Process):
    """An agent of `serf`."""

    def __init__(self, space: Workspace, program: str, ip: str, flags: Sequence[str]) -> None:
        self.program, self.ip = program, ip
        super().__init__(space.directory(ip), [program, "agent", f"-node=n{ip}", f"-bind={ip}", f"-rpc-addr={ip}:7373", *flags])
        space.processes.append(self)
        self.wait_until_ready()

    def wait_until_ready(self) -> None:
        wait(f"the agent on {self.ip} answers", lambda: self.runs() and self.tell("info").returncode == 0)

    def tell(self, command: str, *words: str) -> "subprocess.CompletedProcess[str]":
        line = [self.program, command, f"-rpc-addr={self.ip}:7373", *words]
        return subprocess.run(line, capture_output=True, text=True, timeout=60, check=False)

    def cpu_nanos(self) -> int:
        return sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{self.child.pid}/task").glob("*/schedstat"))

    def anonymous_kib(self) -> int:
        text = Path(f"/proc/{self.child.pid}/smaps_rollup").read_text()
        return int(re.findall(r"Anonymous: +(\d+)", text)[0])


def disturb(agents: list[Agent], rng: random.Random) -> None:
    """One random fault or command."""
    agent, other = rng.sample(agents, 2)
    act = rng.choice(["pause", "restart", "leave", "event", "query", "tags", "keys", "force-leave"])
    if act == "pause":
        agent.freeze()
        time.sleep(rng.uniform(0.2, 3))
        agent.recover()
    elif act in ("restart", "leave"):
        if act == "leave":
            agent.tell("leave")
        agent.kill()
        time.sleep(rng.uniform(0, 3))
        agent.start()
        agent.wait_until_ready()
        agent.tell("join", other.ip)
    else:
        words = {
            "event": ["deploy", "x" * rng.randrange(300)],
            "query": ["-timeout=300ms", "-relay-factor=1", "load", "payload"],
            "tags": ["-set", f"role={rng.randrange(9)}"],
            "keys": rng.choice([["-list"], ["-install", base64.b64encode(rng.randbytes(32)).decode()]]),
            "force-leave": [f"n{other.ip}"],
        }
        agent.tell(act, *words[act])


def one_run(args: argparse.Namespace, run: int) -> tuple[int, int, list[str]]:
    """Returns the numbers of recordings and verdicts, and what went wrong."""
    rng = random.Random(run)
    with tempfile.TemporaryDirectory() as name:
        home = Path(name)
        (home / "fast.json").write_text(json.dumps(FAST))
        flags = [f"-config-file={home}/fast.json", "-event-handler=query=echo up"]
        flags += [f"-encrypt={base64.b64encode(rng.randbytes(32)).decode()}"] if run % 2 else []
        ips = [f"127.{61 + run // 250}.{run % 250}.{host}" for host in range(1, 5)]
        with workspace() as space:
            agents = [Agent(space, args.serf, ip, [*flags, f"-flight-recorder={home}/n{ip}.flight"]) for ip in ips]
            agents[0].tell("join", *ips[1:])
            for _ in range(6):
                disturb(agents, rng)
                time.sleep(0.3)
            for agent in agents:
                # `why` waits until the recording is written.
                agent.tell("why", f"n{agent.ip}")
        files, verdicts, wrong = list(home.glob("*.flight*")), 0, []
        for file in files:
            line = [args.sim, "replay", str(file), "--out", f"{home}/out"]
            done = subprocess.run(line, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                wrong.append(f"run {run}: {done.stdout}{done.stderr}")
                continue
            summary = json.loads((home / "out" / file.stem / "replay.json").read_text())
            if summary["gaps"]:
                wrong.append(f"run {run}: {file.name} has gaps")
            verdicts += sum(it["text"] == "failed" for member in summary["members"] for it in member["changes"])
        return len(files), verdicts, wrong


def replay(args: argparse.Namespace) -> None:
    with ThreadPoolExecutor(CLUSTERS_AT_ONCE) as pool:
        runs = list(pool.map(lambda run: one_run(args, run), range(args.runs)))
    wrong = [text for run in runs for text in run[2]]
    print(f"{len(runs)} runs, {sum(run[0] for run in runs)} recordings, ", end="")
    print(f"{sum(run[1] for run in runs)} failure verdicts: {len(wrong)} did not open whole")
    if wrong:
        sys.exit("\n".join(wrong))


def cost_round(args: argparse.Namespace, side: int) -> list[tuple[float, float, float]]:
    """Hosts of parity `side` are under test. Per load: their relative CPU time, their memory, and the baseline's."""
    with tempfile.TemporaryDirectory() as home, workspace() as space:
        agents = []
        for host in range(args.agents):
            is_tested = host % 2 == side
            recorder = [f"-flight-recorder={home}/{host}"] if is_tested and not args.baseline else []
            program = args.serf if is_tested else args.baseline or args.serf
            agents.append(Agent(space, program, f"127.60.0.{host + 1}", ["-join=127.60.0.1", *recorder]))
        time.sleep(min(10, args.seconds))
        results = []
        for is_busy in (False, True):
            before, end = [it.cpu_nanos() for it in agents], time.monotonic() + args.seconds
            # Senders take turns: an RPC costs more than the gossip that it causes.
            senders = itertools.cycle(agents)
            while time.monotonic() < end:
                time.sleep(0.2)
                if is_busy:
                    next(senders).tell("event", "-coalesce=false", "deploy", "x" * 64)
            cpu = [it.cpu_nanos() - start for it, start in zip(agents, before)]
            halves = (side, 1 - side)
            tested, base = (statistics.median(it.anonymous_kib() for it in agents[half::2]) for half in halves)
            results.append((statistics.mean(cpu[side::2]) / statistics.mean(cpu[1 - side :: 2]), tested, base))
        sizes = [it.stat().st_size for it in Path(home).iterdir()]
        if sizes:
            print(f"largest recording: {max(sizes) // 1024} KiB")
        return results


def cost(args: argparse.Namespace) -> None:
    # The halves swap in each round, which cancels what depends on a host's position in the ring.
    rounds = [cost_round(args, number % 2) for number in range(args.rounds)]
    for load, results in zip(["idle", "five events per second"], zip(*rounds)):
        ratios, tested, base = zip(*results)
        each = ", ".join(f"{it:.3f}" for it in ratios)
        print(f"{load}: CPU time {statistics.geometric_mean(ratios):.3f} times the baseline's ({each}), ", end="")
        print(f"anonymous memory {statistics.mean(tested):.0f} KiB against {statistics.mean(base):.0f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("check", choices=["replay", "cost"])
    parser.add_argument("--serf", default="target/release/serf")
    parser.add_argument("--sim", default="target/release/sim")
    parser.add_argument("--runs", type=int, default=200, help="replay: clusters of four agents")
    parser.add_argument("--agents", type=int, default=52, help="cost: agents of the cluster")
    parser.add_argument("--seconds", type=float, default=60, help="cost: length of each measurement")
    parser.add_argument("--rounds", type=int, default=4, help="cost: clusters, with the halves swapped each time")
    parser.add_argument("--baseline", help="cost: compare with this program, and record nothing")
    args = parser.parse_args()
    exit_on_signals()
    (replay if args.check == "replay" else cost)(args)


if __name__ == "__main__":
    main()
