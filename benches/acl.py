#!/usr/bin/env python3
"""Measures what ACLs cost one `consul` server: without ACLs, with a token of 100 rules, and the same among many tokens.

The three servers are measured in turns. One thread of this script keeps several requests in flight, and may be the bottleneck.
So the server's CPU time per request is printed too: it bounds the rate of a saturated server.
"""

import argparse
import json
import os
import random
import socket
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

ROOT, TOKEN = str(uuid.uuid4()), str(uuid.uuid4())
QUESTION = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01"
RULES = "\n".join(
    [f'key_prefix "team{n}/" {{ policy = "write" }}' for n in range(50)]
    + [f'service "service{n}" {{ policy = "read" }}' for n in range(48)]
    + ['service "web" { policy = "read" }', 'node_prefix "" { policy = "read" }']
)


def request(method: str, path: str, token: str, body: str = "") -> bytes:
    head = f"{method} /v1/{path} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n"
    return (head + (f"X-Consul-Token: {token}\r\n" if token else "") + "\r\n" + body).encode()


class Server:
    """A server with a data directory, which is killed when `stack` closes."""

    def __init__(self, stack: ExitStack, program: str, ip: str, tokens: int) -> None:
        self.ip, self.token = ip, TOKEN if tokens else ""
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        acl = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": ROOT, "dns": TOKEN}}
        (directory / "c.json").write_text(json.dumps({"acl": acl} if tokens else {}))
        words = [program, "agent", "-server", f"-bind={ip}", f"-client={ip}", f"-data-dir={directory}/data", f"-config-dir={directory}"]
        self.process = stack.enter_context(subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        stack.callback(self.process.kill)
        time.sleep(1)
        if tokens:
            links = {"Policies": [{"Name": "p"}]}
            self.put("acl/policy", {"Name": "p", "Rules": RULES})
            self.put("acl/token", {"SecretID": TOKEN, **links})
            self.http(request("PUT", "acl/token", ROOT, json.dumps(links)), 64, lambda done: done < tokens - 1)
        self.put("kv/team25/a", 1)
        for node in range(3):
            self.put("catalog/register", {"Node": f"n{node}", "Address": f"10.0.0.{node + 1}", "Service": {"Service": "web"}})

    def put(self, path: str, body: object) -> None:
        self.http(request("PUT", path, ROOT, json.dumps(body)), 1, lambda done: done < 1)

    def http(self, asked: bytes, width: int, goes_on: Callable[[int], bool]) -> int:
        """Sends a request in rounds over `width` connections, and returns how often."""
        with ExitStack() as stack:
            connections = [stack.enter_context(socket.create_connection((self.ip, 8500))) for _ in range(width)]
            done = 0
            while goes_on(done):
                for connection in connections:
                    connection.sendall(asked)
                for connection in connections:
                    # These responses are small, and written at once.
                    answer = connection.recv(65536)
                    if not answer.startswith(b"HTTP/1.1 200"):
                        raise SystemExit(f"a request failed: {answer!r}")
                done += width
            return done

    def dns(self, goes_on: Callable[[int], bool]) -> int:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.connect((self.ip, 8600))
            done = 0
            while goes_on(done):
                for _ in range(32):
                    udp.send(QUESTION)
                if any(udp.recv(512)[7] != 3 for _ in range(32)):
                    raise SystemExit("an answer lacks its three addresses")
                done += 32
            return done

    def cpu(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def measure(self, load: str, seconds: float) -> tuple[float, float]:
        """Requests per second, and microseconds of CPU time for one."""
        cpu, end = self.cpu(), time.monotonic() + seconds

        def goes_on(_: int) -> bool:
            return time.monotonic() < end

        if load == "DNS":
            count = self.dns(goes_on)
        else:
            count = self.http(request(load, "kv/team25/a", self.token, "v" * 100 * (load == "PUT")), 64, goes_on)
        return count / seconds, (self.cpu() - cpu) * 1e6 / count


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--consul", default="target/release/consul")
    parser.add_argument("--tokens", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=31)
    parser.add_argument("--seconds", type=float, default=0.4)
    options = parser.parse_args()
    with ExitStack() as stack:
        start = f"127.{random.randint(10, 250)}.{random.randint(0, 250)}."
        counts = [0, 1, options.tokens]
        servers = [Server(stack, options.consul, f"{start}{last}", count) for last, count in enumerate(counts, 1)]
        for load in ["GET", "PUT", "DNS"]:
            rounds = [[server.measure(load, options.seconds) for server in servers] for _ in range(options.rounds)]
            for column, count in enumerate(counts):
                rate, cpu = (statistics.median(turn[column][figure] for turn in rounds) for figure in range(2))
                ratio = statistics.median(turn[column][0] / turn[0][0] for turn in rounds)
                label = f"{count} tokens" if count else "no ACLs"
                print(f"{load} {label:>14}: {rate:8.0f} per second, ratio {ratio:.2f}; {cpu:5.1f} µs of CPU each")


if __name__ == "__main__":
    main()
