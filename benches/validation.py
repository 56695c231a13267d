#!/usr/bin/env python3
"""Runs scenarios on real programs, and prints their figures beside the simulator's as one table."""

import argparse
import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

HALF_EVENT = "an event reaches half of the nodes"
EVENT = "an event reaches all nodes"
CRASH = "all nodes know of a crash"
RECOVERY = "converged after the last fault"
FALSE_POSITIVES = "false positives"
FAILOVER = "writes resume after the loss of a leader"
NO_WRITES = "writes were unavailable"
BYTES = "bytes sent per node"

# The figures that each scenario is about.
GOSSIP = {
    "52-nodes": ["the cluster has formed", EVENT, CRASH, "all nodes know of a leave", BYTES],
    "2-nodes": ["the cluster has formed", BYTES],
    "claim": [HALF_EVENT, EVENT],
    "lossy-25": [EVENT, CRASH, FALSE_POSITIVES, BYTES],
    "one-way": [FALSE_POSITIVES],
    "one-cut-off": [RECOVERY, FALSE_POSITIVES],
    "cut-off-rack": [HALF_EVENT, EVENT],
    "zone-cut": [RECOVERY, FALSE_POSITIVES],
    "first-to-last": ["half of the nodes know of a crash", CRASH],
    "full-packets": [HALF_EVENT, EVENT],
}
SERVERS = {
    "three-servers": [FAILOVER, "writes, p99 latency", BYTES],
    "five-servers-jepsen": [FAILOVER, NO_WRITES],
    "split-brain": [FAILOVER, NO_WRITES],
    "lock-holder-dies": [CRASH, BYTES],
    "leader-killed": [FAILOVER, NO_WRITES],
    "leader-paused": [NO_WRITES],
    "lock-holder-killed": ["until a lost lock was acquired again"],
    "service-killed": ["DNS gave a dead instance"],
    "zone-a-cut": [NO_WRITES, "DNS gave an unreachable instance"],
}
# These scenarios are not in the library.
FILES = Path(__file__).resolve().parents[1] / "reports/validation/scenarios"
INCONCLUSIVE = 4
ATTEMPTS = 3
TOLERANCE = 0.15

Figure = dict[str, Any]


def measure(sim: Path, scenario: str, program: Path, out: Path) -> dict[str, Figure]:
    """Returns the figures of one conclusive run. A result that `out` already holds is used again."""
    summary = out / f"{scenario}-real/summary.json"
    file_name = FILES / f"{scenario}.toml"
    source = str(file_name) if file_name.exists() else scenario
    for attempt in range(ATTEMPTS + 1):
        if summary.exists():
            real = json.loads(summary.read_text())["real"]
            if not any(run["inconclusive"] for run in real["runs"]):
                return {figure["figure"]: figure for figure in real["figures"]}
        if attempt == ATTEMPTS:
            break
        out.mkdir(parents=True, exist_ok=True)
        log = out / f"{scenario}.txt"
        with log.open("w") as file:
            command = [str(sim), "run", source, "--real", str(program), "--out", str(out)]
            status = subprocess.run(command, stdout=file, stderr=file, check=False).returncode
        print(f"{scenario} on {program}: exit status {status}", file=sys.stderr)
        if status not in (0, 1, INCONCLUSIVE):
            sys.exit(f"{scenario} did not run on {program}: see {log}")
    sys.exit(f"{scenario} on {program} stays inconclusive: lower --at-once")


def number(value: float | None, unit: str) -> str:
    if value is None:
        return "never"
    return f"{value:.3g}" if unit == "s" and value < 1000 else f"{value:.0f}"


def cells(figure: Figure | None) -> str:
    if figure is None:
        return " | "
    unit, real, simulated = figure["unit"], figure["real"], figure["simulated"]
    low, high = (number(value, unit) for value in figure["band"])
    is_close = None not in (real, simulated) and abs(real - simulated) <= TOLERANCE * simulated
    mark = "" if figure["inside"] or is_close else "**"
    return f"{number(simulated, unit)} ({low}–{high}) | {mark}{number(real, unit)}{mark}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all")
    parser.add_argument("--programs", type=Path, default=Path("target/release"), help="has sim, serf and consul")
    parser.add_argument("--peer", type=Path, default=Path("/usr/bin/serf"), help="HashiCorp's serf")
    parser.add_argument("--out", type=Path, default=Path("target/validation"), help="keeps the runs")
    parser.add_argument("--at-once", type=int, default=2, help="how many runs share the machine")
    args = parser.parse_args()
    known = GOSSIP | SERVERS
    if unknown := set(args.scenarios) - set(known):
        parser.error(f"{', '.join(sorted(unknown))}: choose from {', '.join(known)}")
    chosen = [name for name in known if name in (args.scenarios or known)]
    sim = args.programs / "sim"
    with ThreadPoolExecutor(args.at_once) as pool:
        own, peer = {}, {}
        for name in chosen:
            program = args.programs / ("serf" if name in GOSSIP else "consul")
            own[name] = pool.submit(measure, sim, name, program, args.out / "uwasa")
            if name in GOSSIP:
                peer[name] = pool.submit(measure, sim, name, args.peer, args.out / "peer")
    print("| scenario | figure | simulator | Uwasa | simulator, Serf's rules | HashiCorp's `serf` |")
    print("|---|---|--:|--:|--:|--:|")
    for name in chosen:
        for label in known[name]:
            figure = own[name].result()[label]
            other = peer[name].result()[label] if name in peer else None
            unit = f", {figure['unit']}" if figure["unit"] else ""
            print(f"| `{name}` | {label}{unit} | {cells(figure)} | {cells(other)} |")


if __name__ == "__main__":
    main()
