#!/usr/bin/env python3
"""Runs the scenarios of reports/validation/servers on real `consul` processes and in `sim`, and compares the medians.

Every trial has six hosts in network namespaces of its own, which vanish with it. It needs root, `ip` and `nft`.
"""

import argparse
import http.client
import json
import os
import random
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# ruff: noqa: E402
sys.dont_write_bytecode = True  # The directory belongs to the sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / "e2e/harness"))

from processes import Process, print_logs

ROOT = Path(__file__).resolve().parent.parent
FILES = ROOT / "reports/validation/servers"
# What the scenario files say, in seconds.
EVERY, TIMEOUT, CUT = 0.2, 1.0, 20.0
# No trial waits longer than this for one thing.
WAIT_MAX = 120.0


class TrialError(Exception):
    """The trial could not be set up, or the cluster did not recover."""


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def pause() -> None:
    """The pause of a simulated client between two requests."""
    time.sleep(random.uniform(EVERY / 2, EVERY * 3 / 2))


def wait_for(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_MAX
    while not holds():
        if time.monotonic() > deadline:
            raise TrialError(f"waited {WAIT_MAX:.0f} s in vain for {what}")
        pause()


class Host:
    """A network namespace with an agent: a server on the first three hosts, else a client with the service."""

    def __init__(self, number: int, consul: str) -> None:
        self.name, self.address, self.consul = f"host{number}", f"10.9.0.{number}", consul
        shell(f"""ip netns add {self.name}
            ip link add v{number} type veth peer name eth0 netns {self.name}
            ip link set v{number} master lan up
            ip -n {self.name} addr add {self.address}/24 dev eth0
            ip -n {self.name} link set eth0 up
            ip -n {self.name} link set lo up""")
        flags = [f"-node={self.name}", f"-data-dir={self.name}/data", f"-bind={self.address}", "-client=0.0.0.0"]
        flags += ["-retry-join=10.9.0.1", "-retry-interval=1s", f"-config-file={FILES / 'agent.json'}"]
        Path(self.name).mkdir()
        self.processes: list[Process] = []
        if number <= 3:
            flags += ["-server", "-bootstrap-expect=3"]
        else:
            flags += [f"-config-file={FILES / 'web.json'}"]
            serve = "import socket\ns = socket.create_server(('127.0.0.1', 8080))\nwhile True: s.accept()[0].close()"
            self.service = self.start(sys.executable, "-Sc", serve)
        self.agent = self.start(consul, "agent", *flags)

    def start(self, *command: str) -> Process:
        self.processes.append(Process(Path(self.name), ["nsenter", f"--net=/run/netns/{self.name}", *command]))
        return self.processes[-1]

    def request(self, method: str, path: str) -> Any:
        """The JSON of a successful response, else None."""
        connection = http.client.HTTPConnection(self.address, 8500, timeout=TIMEOUT)
        try:
            connection.request(method, f"/v1/{path}", str(time.monotonic()) if method == "PUT" else None)
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def resolves(self, instance: "Host") -> bool | None:
        """Whether DNS over TCP gives this instance of the service; None if the lookup fails."""
        query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + b"\3web\7service\6consul\0" + struct.pack(">2H", 1, 1)
        try:
            with socket.create_connection((self.address, 8600), TIMEOUT) as stream, stream.makefile("rb") as reader:
                stream.sendall(struct.pack(">H", len(query)) + query)
                answer = reader.read(int.from_bytes(reader.read(2), "big"))
        except OSError:
            return None
        if len(answer) < 12 or answer[3] & 0xF not in (0, 3):
            return None
        # An A record ends with the length 4 and the address.
        return b"\0\4" + socket.inet_aton(instance.address) in answer


class Writer(threading.Thread):
    """Writes a key, and records each period from the start of a write until one is acknowledged."""

    def __init__(self, host: Host) -> None:
        super().__init__(daemon=True)
        self.host = host
        self.waits: list[tuple[float, float]] = []
        self.start()

    def run(self) -> None:
        while True:
            began = time.monotonic()
            wait_for("a write", lambda: self.host.request("PUT", "kv/k") is True)
            self.waits.append((began, time.monotonic()))
            pause()

    def longest_wait(self, since: float, until: float) -> tuple[float, float]:
        """The longest period that ends after `since`, once a write that began after `until` is acknowledged."""
        wait_for("writes", lambda: self.waits and self.waits[-1][0] > until)
        return max((wait for wait in self.waits if wait[1] > since), key=lambda wait: wait[1] - wait[0])


def start_cluster(consul: str) -> list[Host]:
    shell("""mount -t tmpfs none /run
        ip link set lo up
        ip link add lan address 02:00:00:00:00:01 type bridge
        ip addr add 10.9.0.100/24 dev lan
        ip link set lan up""")
    hosts = [Host(number, consul) for number in range(1, 7)]
    wait_for("the service", lambda: len(hosts[3].request("GET", "health/service/web?passing") or []) == 3)
    wait_for("gossip", lambda: all(len(host.request("GET", "agent/members") or []) == 6 for host in hosts))
    return hosts


def cut_off(hosts: list[Host]) -> None:
    """Makes the bridge drop all packets between these hosts and the others, silently."""
    inside = "{ " + ", ".join(host.address for host in hosts) + " }"
    rules = f"ip saddr {inside} ip daddr != {inside} drop; ip saddr != {inside} ip daddr {inside} drop"
    shell(f"nft 'table bridge cut {{ chain c {{ type filter hook forward priority 0; {rules}; }}; }}'")


def settle() -> None:
    """Lets the start pass, and puts the fault at a random phase of the agents' timers."""
    time.sleep(random.uniform(3, 8))


def stop_leader(hosts: list[Host], how: signal.Signals) -> list[float]:
    writer = Writer(hosts[3])
    settle()
    leader = next((host for host in hosts if host.request("GET", "status/leader") == f"{host.address}:8300"), None)
    if leader is None:
        raise TrialError("the cluster has lost its leader before the fault")
    fault = time.monotonic()
    leader.agent.send(how)
    began, ended = writer.longest_wait(fault, fault + 8)
    return [ended - began]


def kill_lock_holder(hosts: list[Host]) -> list[float]:
    holder, waiter = hosts[3:5]
    for host in (holder, waiter):
        host.start(host.consul, "lock", "lock", f"touch {host.name}.holds; sleep 600")
        wait_for("the lock", Path(f"{holder.name}.holds").exists)
    settle()
    # A dead host sends no reset.
    cut_off([holder])
    fault = time.time()
    for process in holder.processes:
        process.kill()
    acquired = Path(f"{waiter.name}.holds")
    wait_for("the handover", acquired.exists)
    return [acquired.stat().st_mtime - fault]


def time_in_dns(client: Host, instance: Host) -> float:
    """The longest time from now on in which all answers give this instance, until one no longer does."""
    time.sleep(random.uniform(0, EVERY))
    longest = 0.0
    since: float | None = None

    def is_gone() -> bool:
        nonlocal longest, since
        began, answer = time.monotonic(), client.resolves(instance)
        now = time.monotonic()
        if since is not None:
            # As in the simulator, a failed lookup ends the period.
            longest = max(longest, (began if answer is None else now) - since)
        since = (since or now) if answer else None
        return answer is False

    wait_for("DNS", is_gone)
    return longest


def kill_service(hosts: list[Host]) -> list[float]:
    settle()
    hosts[3].service.kill()
    return [time_in_dns(hosts[4], hosts[3])]


def cut_zone(hosts: list[Host]) -> list[float]:
    writer = Writer(hosts[3])
    settle()
    cut_off([hosts[0], hosts[3]])
    fault = time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        lookups = pool.submit(time_in_dns, hosts[4], hosts[3])
        time.sleep(CUT)
        # The command returns some time after it has taken effect.
        healed = time.monotonic()
        shell("nft delete table bridge cut")
    began, ended = writer.longest_wait(fault, healed)
    return [ended - began, ended - healed, lookups.result()]


def figure(zone: str, key: str) -> Callable[[Any], float]:
    """Reads a figure of a zone from one run in `summary.json`."""
    return lambda run: float(next(it for it in run["zones"] if it["name"] == zone)[key])


def writes_after_heal(run: Any) -> float:
    outages = next(it for it in run["zones"] if it["name"] == "a")["outages"]
    writes = [it for it in outages if it["measure"] == "writes_unavailable"]
    return float(max(writes, key=lambda it: it["longest_s"])["until_s"]) - 15 - CUT


@dataclass(frozen=True)
class Case:
    """A fault: how it is made on real hosts, and each figure that this returns, as the simulator reports it."""

    trial: Callable[[list[Host]], list[float]]
    figures: dict[str, Callable[[Any], float]]


WRITES = {"no write is acknowledged": figure("a", "writes_unavailable_s")}
CASES = {
    "leader-killed": Case(lambda hosts: stop_leader(hosts, signal.SIGKILL), WRITES),
    "leader-paused": Case(lambda hosts: stop_leader(hosts, signal.SIGSTOP), WRITES),
    "lock-holder-killed": Case(kill_lock_holder, {"until the next holder": figure("a", "lock_handover_s")}),
    "service-killed": Case(kill_service, {"DNS gives the dead instance": figure("b", "dns_dead_s")}),
    "zone-cut": Case(
        cut_zone,
        WRITES
        | {"of that, after the heal": writes_after_heal, "DNS gives an unreachable instance": figure("b", "dns_unreachable_s")},
    ),
}


def run_trial(case: str, consul: Path) -> list[float]:
    """Runs this script again as the first process of new namespaces, so that all agents end with it."""
    with tempfile.TemporaryDirectory() as directory:
        unshare = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
        command = [*unshare, sys.executable, str(Path(__file__).resolve()), f"--consul={consul}", f"--inside={case}"]
        done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, check=False)
        if done.returncode != 0:
            print_logs(Path(directory))
            raise TrialError(f"a trial of {case} has failed")
    print(f"{case}: {done.stdout.decode().strip()}", file=sys.stderr)
    return [float(value) for value in json.loads(done.stdout)]


def measure(consul: Path, trials: int, at_once: int) -> Any:
    cases = [case for _ in range(trials) for case in CASES]
    loads: list[float] = []

    def run(case: str) -> list[float]:
        values = run_trial(case, consul)
        loads.append(os.getloadavg()[0])
        return values

    with ThreadPoolExecutor(at_once) as pool:
        results = list(zip(cases, pool.map(run, cases)))
    seconds = {case: [values for name, values in results if name == case] for case in CASES}
    return {"cpus": os.cpu_count(), "load": round(statistics.median(loads), 1), "at_once": at_once, "seconds": seconds}


def simulate(sim: Path, case: str, seeds: int) -> Any:
    with tempfile.TemporaryDirectory() as out:
        files = [f"--config-file={FILES / name}" for name in ("agent.json", "web.json")]
        options = [f"--seeds={seeds}", "--history=0", f"--out={out}", "--quiet"]
        subprocess.run([str(sim), "run", str(FILES / f"{case}.toml"), *files, *options], check=True)
        return json.loads(next(Path(out).glob("*/summary.json")).read_text())["runs"]


def spread(values: list[float]) -> str:
    """The median, with the 10th and the 90th percentile."""
    ordered = sorted(values)
    low, high = (ordered[round(share * (len(ordered) - 1))] for share in (0.1, 0.9))
    return f"{statistics.median(values):.2f} ({low:.2f}–{high:.2f})"


def compare(sim: Path, seeds: int, measured: Any) -> None:
    print("| scenario | seconds | simulator | real processes | difference of medians |\n|---|---|--:|--:|--:|")
    for name, case in CASES.items():
        runs = simulate(sim, name, seeds)
        for column, (label, read) in enumerate(case.figures.items()):
            simulated, real = [read(run) for run in runs], [trial[column] for trial in measured["seconds"][name]]
            difference = 100 * (statistics.median(simulated) / statistics.median(real) - 1)
            print(f"| `{name}` | {label} | {spread(simulated)} | {spread(real)} | {difference:+.0f} % |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--consul", type=Path, default=ROOT / "target/release/consul", help="the program to measure")
    parser.add_argument("--sim", type=Path, default=ROOT / "target/release/sim", help="the simulator")
    parser.add_argument("--trials", type=int, default=20, help="real trials of each scenario (default: 20)")
    parser.add_argument("--at-once", type=int, default=10, help="trials that run side by side (default: 10)")
    parser.add_argument("--seeds", type=int, default=200, help="simulated runs of each scenario (default: 200)")
    parser.add_argument("--save", type=Path, help="write the real measurements to this file")
    parser.add_argument("--load", type=Path, help="compare with saved measurements, and start no process")
    parser.add_argument("--inside", choices=CASES, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        if os.getpid() != 1:
            parser.error("--inside changes the network, and is only for the namespaces that this script makes")
        values = CASES[options.inside].trial(start_cluster(str(options.consul)))
        print(json.dumps([round(value, 3) for value in values]))
        return
    if min(options.trials, options.at_once, options.seeds) < 1:
        parser.error("--trials, --at-once and --seeds must be at least 1")
    for program in [options.sim] if options.load else [options.sim, options.consul]:
        if not program.is_file():
            parser.error(f"{program} does not exist: run `cargo build --release`")
    if options.load:
        measured = json.loads(options.load.read_text())
    elif os.geteuid() != 0:
        parser.error("network namespaces need root; --load compares with saved measurements")
    else:
        measured = measure(options.consul.resolve(), options.trials, options.at_once)
    if options.save:
        options.save.write_text(json.dumps(measured) + "\n")
    compare(options.sim, options.seeds, measured)


if __name__ == "__main__":
    try:
        main()
    except (TrialError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))
