#!/usr/bin/env python3
"""Runs the incidents of `sim rehearse` on HashiCorp's real agents, and prints their figures beside the simulated ones."""

import argparse
import csv
import json
import math
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HOSTS = 'title = "20 hosts"\nduration = "1m"\nnodes = 20\nregions = ["a", "b", "c"]\n'
CLUSTERS = {"serf": HOSTS, "consul": HOSTS + "servers = 3\n"}
# A real run cannot send events through `consul`, and cannot tell the traffic between zones from the rest.
UNOBSERVED = {("consul", "event.deploy.t100")} | {(agent, "cross_zone_bytes_per_second") for agent in CLUSTERS}
INCONCLUSIVE = 4
TOLERANCE = 0.15

Line = dict[str, str]


def run(*command: object, accepted: tuple[int, ...] = (0,)) -> None:
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode not in accepted:
        sys.exit(f"{' '.join(words)}: exit status {done.returncode}\n{done.stdout}{done.stderr}")


def read(table: Path) -> list[Line]:
    with table.open(encoding="utf-8") as file:
        return list(csv.DictReader(file))


def samples(seeds: list[Line], figure: str) -> list[float]:
    """Returns the figure of each seed in ascending order. A figure of clients is that of their worst zone."""

    def value(seed: Line) -> float:
        cells = [cell for name, cell in seed.items() if f".{name.split(' (')[0]}".endswith(f".{figure}")]
        return max((math.inf if cell == "never" else float(cell) for cell in cells if cell), default=math.inf)

    return sorted(map(value, seeds))


def quantile(values: list[float], percent: int) -> float:
    return values[math.ceil(len(values) * percent / 100) - 1]


def real_seeds(args: argparse.Namespace, agent: str, scenario: Path) -> list[Line]:
    """Returns the runs in which the machine kept up. Runs that the output directory already holds are used again."""
    out = args.out / agent / "real"
    report = out / f"{scenario.stem}-real"
    if not (report / "seeds.csv").exists():
        flags = ("--real", getattr(args, agent), "--seeds", args.runs, "--jobs", 1, "--out", out)
        # HashiCorp's agents may miss a deadline of the runner. Their figures are a measurement all the same.
        run(args.sim, "run", scenario, *flags, accepted=(0, 1, INCONCLUSIVE))
    runs = json.loads((report / "summary.json").read_text())["real"]["runs"]
    if any(it["exits"] for it in runs):
        sys.exit(f"an agent exited: see {report}")
    punctual = {str(it["seed"]) for it in runs if not it["inconclusive"]}
    if not punctual:
        sys.exit(f"the machine was too busy: delete {report}, and lower --at-once")
    return [seed for seed in read(report / "seeds.csv") if seed["seed"] in punctual]


def number(value: float) -> str:
    if value == math.inf:
        return "never"
    return f"{value:.3g}" if value < 1000 else f"{value:.0f}"


def row(agent: str, line: Line, simulated: list[Line], real: list[Line]) -> str:
    expected, measured = samples(simulated, line["figure"]), samples(real, line["figure"])
    (low, median, high), found = (quantile(expected, it) for it in (5, 50, 95)), quantile(measured, 50)
    is_confirmed = low <= found <= high or math.isclose(found, median, rel_tol=TOLERANCE)
    words = line["what_users_see"] + (f" ({line['unit']})" if line["unit"] else "")
    cells = [
        f"`{agent}`",
        line["incident"],
        words,
        f"{number(median)} ({number(low)}–{number(high)})",
        ", ".join(map(number, measured)),
        "confirmed" if is_confirmed else "**contradicted**",
    ]
    return f"| {' | '.join(cells)} |"


def lines_of(args: argparse.Namespace, agent: str) -> list[tuple[Line, Path]]:
    """Returns the lines of HashiCorp's column that are to be checked, each with its scenario."""
    out = args.out / agent
    out.mkdir(parents=True, exist_ok=True)
    (out / "cluster.toml").write_text(CLUSTERS[agent])
    run(args.sim, "rehearse", out / "cluster.toml", "--seeds", 1, "--out", out)
    lines = [it for it in read(out / "table.csv") if it["behaviour"] == "HashiCorp"]
    lines = [it for it in lines if (agent, it["figure"]) not in UNOBSERVED and args.only in it["scenario"]]
    # The zones differ only by one host, so the first stands for all.
    return [(it, out / it["scenario"]) for it in lines if not re.search("/zone-[23]", it["scenario"])]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sim", type=Path, default=Path("target/release/sim"))
    parser.add_argument("--serf", type=Path, help="HashiCorp's serf")
    parser.add_argument("--consul", type=Path, help="HashiCorp's consul")
    parser.add_argument("--only", default="", metavar="WORD", help="only the incidents whose file name has this word")
    parser.add_argument("--runs", type=int, default=5, help="real runs of each incident")
    parser.add_argument("--seeds", type=int, default=60, help="simulated seeds of each incident")
    parser.add_argument("--at-once", type=int, default=4, help="how many real runs share the machine")
    parser.add_argument("--out", type=Path, default=Path("target/rehearsal"), help="keeps the real runs")
    args = parser.parse_args()
    agents = [agent for agent in CLUSTERS if getattr(args, agent)]
    if not agents or min(args.runs, args.seeds, args.at_once) < 1:
        parser.error("give --serf, --consul or both, and counts of at least 1")
    for program in (args.sim, *(getattr(args, agent) for agent in agents)):
        if not program.is_file():
            parser.error(f"{program} does not exist: build or install it")
    lines = [(agent, line, scenario) for agent in agents for line, scenario in lines_of(args, agent)]
    if not lines:
        parser.error(f"--only {args.only}: no incident has this word")
    scenarios = {scenario: agent for agent, _, scenario in lines}
    pool = ThreadPoolExecutor(args.at_once)
    try:
        started = {it: pool.submit(real_seeds, args, agent, it) for it, agent in scenarios.items()}
        real = {scenario: it.result() for scenario, it in started.items()}
    finally:
        # After Ctrl-C or a failure, the runs that wait must not start.
        pool.shutdown(cancel_futures=True)
    simulated = {}
    for scenario, agent in scenarios.items():
        out = args.out / agent / "simulated"
        run(args.sim, "run", scenario, "--seeds", args.seeds, "--history", 0, "--out", out)
        simulated[scenario] = read(out / scenario.stem / "seeds.csv")
    print("| agent | incident | what users see | simulated | real runs | result |")
    print("|---|---|---|--:|--:|---|")
    for agent, line, scenario in lines:
        print(row(agent, line, simulated[scenario], real[scenario]))


if __name__ == "__main__":
    main()
