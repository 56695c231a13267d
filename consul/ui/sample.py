#!/usr/bin/env python3
"""Fills an agent with sample nodes, services, checks, keys and locks. Use it on a development agent only."""

import argparse
import base64
import http.client
import json
import sys
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Any

Operation = dict[str, Any]

TXN_OPERATIONS_MAX = 64
SERVICES = ["web", "api", "checkout", "payments", "search", "postgres", "redis", "kafka", "mailer", "images"]
OUTPUTS = {
    "passing": "HTTP GET http://{address}/health: 200 OK Output: ok",
    "warning": "HTTP GET http://{address}/health: 429 Too Many Requests Output: queue is 91% full",
    "critical": "dial tcp {address}: connect: connection refused",
}
FILES = {
    "config/web/settings.json": b'{\n  "workers": 8,\n  "timeout": "30s"\n}\n',
    "config/web/motd": "噂をすれば影がさす\n".encode(),
    "config/mailer/settings.ini": b"[smtp]\r\nhost=mail.example.com\r\n",
    "config/images/logo.png": b"\x89PNG\r\n\x1a\n" + bytes(range(256)),
    "feature/dark-mode": b"on",
}


def put(agent: http.client.HTTPConnection, path: str, body: object) -> Any:
    agent.request("PUT", f"/v1/{path}", json.dumps(body))
    response = agent.getresponse()
    text = response.read().decode()
    if response.status != 200:
        sys.exit(f"PUT /v1/{path}: {response.status} {text}")
    return json.loads(text or "null")


def transact(agent: http.client.HTTPConnection, operations: Iterable[Operation]) -> None:
    rest = iter(operations)
    while batch := list(islice(rest, TXN_OPERATIONS_MAX)):
        put(agent, "txn", batch)


def node_name(number: int) -> str:
    return f"host-{number:04}.{'abc'[number % 3]}.example.com"


def node_address(number: int) -> str:
    return f"10.0.{number // 250}.{number % 250 + 1}"


def instance(node: int, name: str, port: int, status: str) -> Iterator[Operation]:
    tags = ["canary" if node % 7 == 0 else "stable", f"zone-{'abc'[node % 3]}"]
    service = {"ID": name, "Service": name, "Port": port, "Tags": tags, "Meta": {"version": "2.4.1"}}
    yield {"Service": {"Verb": "set", "Node": node_name(node), "Service": service}}
    output = OUTPUTS[status].format(address=f"{node_address(node)}:{port}")
    check = {"Node": node_name(node), "CheckID": f"service:{name}", "Name": "HTTP health", "ServiceID": name}
    yield {"Check": {"Verb": "set", "Check": check | {"Status": status, "Output": output}}}


def catalog(nodes: int, per_node: int, groups: int) -> Iterator[Operation]:
    """Every node runs the first service. The others exist once for each group of nodes."""
    for node in range(nodes):
        meta = {"rack": f"r{node % 20}"}
        yield {"Node": {"Verb": "set", "Node": {"Node": node_name(node), "Address": node_address(node), "Meta": meta}}}
        for slot in range(per_node):
            kind = slot and 1 + (node + slot) % (len(SERVICES) - 1)
            name = SERVICES[kind] + (f"-{node % groups}" if kind and groups > 1 else "")
            status = {16: "critical", 29: "warning"}.get((node * per_node + slot) % 37, "passing")
            yield from instance(node, name, 8000 + kind, status)


def key(name: str, value: bytes) -> Operation:
    return {"KV": {"Verb": "set", "Key": name, "Value": base64.b64encode(value).decode()}}


def keys(count: int) -> Iterator[Operation]:
    yield from (key(name, value) for name, value in FILES.items())
    for number in range(count - len(FILES)):
        # Half of them share one folder.
        folder = "users" if number % 2 else f"jobs/queue-{number % 200:03}"
        yield key(f"{folder}/{number:06}", b'{"state": "done"}')


def fill(address: str, large: bool) -> None:
    agent = http.client.HTTPConnection(address, timeout=60)
    transact(agent, catalog(1000, 10, 50) if large else catalog(24, 4, 1))
    transact(agent, keys(100_000 if large else 60))
    for node in range(200 if large else 2):
        session = put(agent, "session/create", {"Name": f"worker-{node}", "Node": node_name(node), "Checks": []})
        put(agent, f"kv/locks/shard-{node}?acquire={session['ID']}", {"holder": node})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--http-addr", default="127.0.0.1:8500", help="the agent (default: %(default)s)")
    parser.add_argument("--large", action="store_true", help="10,000 instances on 1,000 nodes, and 100,000 keys")
    options = parser.parse_args()
    try:
        fill(options.http_addr, options.large)
    except (OSError, http.client.HTTPException) as error:
        sys.exit(f"cannot reach an agent at {options.http_addr}: {error}. Start one with `consul agent -dev`.")
    print(f"Open http://{options.http_addr}/ui/")


if __name__ == "__main__":
    main()
