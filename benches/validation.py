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


def stored(summary: Path) -> dict[str, Figure] | None:
    """Returns the figures of a finished, conclusive run."""
    try:
        result = json.loads(summary.read_text())
    except (FileNotFoundError, json.JSONDecodeError):
        return None
    runs = result["real"]["runs"]
    # A missed expectation is a measurement: Serf's rules miss some by design.
    if any(it["fail"] for it in result["invariants"]) or any(run["exits"] for run in runs):
        sys.exit(f"an invariant was violated, or an agent exited: see {summary.parent}")
    if any(run["inconclusive"] for run in runs):
        return None
    return {figure["figure"]: figure for figure in result["real"]["figures"]}


def measure(sim: Path, scenario: str, program: Path, out: Path) -> dict[str, Figure]:
    """Returns the figures of one conclusive run. A result that `out` already holds is used again."""
    summary, log = out / f"{scenario}-real/summary.json", out / f"{scenario}.txt"
    file_name = FILES / f"{scenario}.toml"
    source = str(file_name) if file_name.exists() else scenario
    attempts = 0
    while (figures := stored(summary)) is None:
        if attempts == ATTEMPTS:
            sys.exit(f"{scenario} on {program} stays inconclusive: lower --at-once")
        attempts += 1
        out.mkdir(parents=True, exist_ok=True)
        with log.open("w") as file:
            command = [str(sim), "run", source, "--real", str(program), "--out", str(out)]
            status = subprocess.run(command, stdout=file, stderr=file, check=False).returncode
        print(f"{scenario} on {program}: exit status {status}", file=sys.stderr)
        if status not in (0, 1, INCONCLUSIVE):
            sys.exit(f"{scenario} did not run on {program}: see {log}")
    return figures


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
    if args.at_once < 1:
        parser.error(f"--at-once {args.at_once}: give at least 1")
    programs, other_serf = args.programs.absolute(), args.peer.absolute()
    sim = programs / "sim"
    jobs = {(name, "uwasa"): programs / ("serf" if name in GOSSIP else "consul") for name in chosen}
    jobs |= {(name, "peer"): other_serf for name in chosen if name in GOSSIP}
    for program in {sim, *jobs.values()}:
        if not program.is_file():
            parser.error(f"{program} does not exist: build or install it, or give --programs or --peer")
    pool = ThreadPoolExecutor(args.at_once)
    try:
        runs = {key: pool.submit(measure, sim, key[0], it, args.out / key[1]) for key, it in jobs.items()}
        results = {key: run.result() for key, run in runs.items()}
    finally:
        # After Ctrl-C or a failure, the runs that wait must not start.
        pool.shutdown(cancel_futures=True)
    print("| scenario | figure | simulator | Uwasa | simulator, Serf's rules | HashiCorp's `serf` |")
    print("|---|---|--:|--:|--:|--:|")
    for name in chosen:
        for label in known[name]:
            figure = results[name, "uwasa"][label]
            other = results[name, "peer"][label] if name in GOSSIP else None
            unit = f", {figure['unit']}" if figure["unit"] else ""
            print(f"| `{name}` | {label}{unit} | {cells(figure)} | {cells(other)} |")


if __name__ == "__main__":
    main()
