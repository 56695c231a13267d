#!/usr/bin/env python3
"""Measures `consul health` and a scrape on a single server with a large catalog, and the server's memory while checks flap."""

import argparse
import json
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPConnection
from itertools import islice
from pathlib import Path

sys.dont_write_bytecode = True  # The directory belongs to the sources.
sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/e2e/harness"))

from agents import Agent, network
from processes import positive, workspace
from waiting import exit_on_signals, wait

OPERATIONS = 64
INSTANCES_OF_SERVICE = 10
INSTANCES_ON_NODE = 20
OUTPUT = "HTTP GET http://10.0.0.1:8080/health: 503 Service Unavailable Output: " + "x" * 200


def request(connection: HTTPConnection, method: str, path: str, body: object = None) -> bytes:
    connection.request(method, path, None if body is None else json.dumps(body))
    response = connection.getresponse()
    text = response.read()
    if response.status != 200:
        raise SystemExit(f"FAILED: {response.status} {text.decode()}")
    return text


def transact(connection: HTTPConnection, operations: Iterator[object]) -> None:
    while batch := list(islice(operations, OPERATIONS)):
        request(connection, "PUT", "/v1/txn", batch)


def check(number: int, status: str) -> object:
    row = {"Node": f"host-{number // INSTANCES_ON_NODE}", "CheckID": f"service:app-{number}", "ServiceID": f"app-{number}", "Name": "up"}
    return {"Check": {"Verb": "set", "Check": row | {"Status": status, "Output": OUTPUT if status == "critical" else "ok"}}}


def catalog(services: int) -> Iterator[object]:
    for number in range(services * INSTANCES_OF_SERVICE):
        node = f"host-{number // INSTANCES_ON_NODE}"
        if number % INSTANCES_ON_NODE == 0:
            yield {"Node": {"Verb": "set", "Node": {"Node": node, "Address": "192.0.2.1"}}}
        yield {"Service": {"Verb": "set", "Node": node, "Service": {"ID": f"app-{number}", "Service": f"service-{number % services}"}}}
        yield check(number, "passing")


def report_time(name: str, action: Callable[[], object]) -> None:
    times = []
    for _ in range(5):
        began = time.monotonic()
        action()
        times.append(time.monotonic() - began)
    print(f"  {name:40}{statistics.median(times):6.3f} s, at most {max(times):.3f} s")


def measure(program: str, services: int, flaps: int) -> None:
    print(program)
    with workspace() as space:
        ip = network() + "1"
        server = Agent(program, space.root / "server", ip, [ip], {"telemetry": {"prometheus_retention_time": "1m"}})
        space.processes.append(server)
        wait("the server leads", server.leader)
        with closing(HTTPConnection(ip, 8500, timeout=60)) as connection:
            transact(connection, catalog(services))
            flapping = range(0, services * INSTANCES_OF_SERVICE, 100)
            transact(connection, (check(number, status) for status in ["critical", "passing"] * flaps for number in flapping))
            status = dict(line.split(":", 1) for line in Path(f"/proc/{server.child.pid}/status").read_text().splitlines())
            print(f"  {'anonymous memory':40}{int(status['RssAnon'].split()[0]) / 1024:6.0f} MiB")
            report_time("a scrape", lambda: request(connection, "GET", "/v1/agent/metrics?format=prometheus"))

        def health(*words: str) -> bytes:
            return subprocess.run([program, "health", f"-http-addr={ip}:8500", *words], capture_output=True, check=True).stdout

        # A release without the command is measured only for its memory.
        if subprocess.run([program, "health", "-help"], capture_output=True, check=False).returncode == 0:
            report_time("consul health", health)
            report_time("consul health -since=1h service-0", lambda: health("-since=1h", "service-0"))
            report_time("consul health -since=1h", lambda: health("-since=1h"))
            print(" ", health().decode().splitlines()[-1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", metavar="PROGRAM")
    parser.add_argument("--services", type=positive, default=10_000, help="each has ten instances")
    parser.add_argument("--flaps", type=positive, default=200, help="how often one in a hundred instances fails and recovers")
    options = parser.parse_args()
    exit_on_signals()
    for program in options.programs:
        measure(program, options.services, options.flaps)


if __name__ == "__main__":
    main()
