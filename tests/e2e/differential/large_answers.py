"""Compares how many instances the DNS answers for large services hold.

Both programs pick instances at random, so only their number can be compared. All instances of a service have
names and addresses of one length, which makes that number the same for every pick.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from itertools import product

from calls import Call, Difference, Json
from clusters import Cluster, exchange, read_name

TRANSPORTS = ("udp", "512", "600", "1232", "4096", "8192", "20000", "65000", "tcp")
# The most operations of a transaction.
BATCH = 64


def ipv4(network: int, n: int) -> str:
    return f"10.{network}.{n // 250}.{n % 250 + 1}"


def own_node(kind: str, n: int, **more: Json) -> dict[str, Json]:
    return {"Node": f"{kind}-{n:04}", "Address": ipv4(1, n)} | more


# By the name of the service: its number of instances, and the node and the fields of each.
SERVICES: dict[str, tuple[int, Callable[[int], tuple[Json, Json]]]] = {
    "own-address": (4200, lambda n: (own_node("few", n % 60), {"Address": ipv4(2, n)})),
    "node-address": (1100, lambda n: (own_node("many", n), {})),
    "medium": (140, lambda n: (own_node("many", n), {"Address": ipv4(2, n)})),
    "ipv6": (1100, lambda n: (own_node("few", n % 60), {"Address": f"2001:db8::{n + 1:x}"})),
    "one-host": (1500, lambda n: (own_node("few", 0), {"Port": 1000 + n})),
    "metadata": (300, lambda n: (own_node("meta", n, Meta={"rack": "r1", "zone": "z1"}), {})),
    "dual-stack": (300, lambda n: (own_node("dual", n, TaggedAddresses={"lan_ipv6": f"2001:db8::{n + 1:x}"}), {})),
    "host-names": (300, lambda n: (own_node("few", n % 60), {"Address": f"host-{n:04}.example"})),
}


def register(clusters: list[Cluster]) -> None:
    for name, (count, draw) in SERVICES.items():
        rows = [draw(n) for n in range(count)]
        nodes = {node["Node"]: node for node, _ in rows}
        operations = [{"Node": {"Verb": "set", "Node": node}} for node in nodes.values()]
        for n, (node, fields) in enumerate(rows):
            service = {"ID": f"{name}-{n}", "Service": name, "Port": 80} | fields
            operations.append({"Service": {"Verb": "set", "Node": node["Node"], "Service": service}})
        calls = [Call("server", "PUT", "txn", operations[at : at + BATCH]) for at in range(0, len(operations), BATCH)]
        for call in [*calls, Call("server", "POST", "query", {"Name": name, "Service": {"Service": name}})]:
            for wait in [cluster.begin(call) for cluster in clusters]:
                if (reply := wait()).status != 200:
                    raise RuntimeError(f"{name} cannot be registered: {reply.body}")


def questions() -> Iterator[tuple[Call, str]]:
    for name, kind, transport in product(SERVICES, ("A", "AAAA", "SRV", "ANY"), TRANSPORTS):
        # A name has one CNAME, whatever the size of the answer.
        if name != "host-names" or kind == "SRV":
            yield Call("server", kind, f"{name}.service.consul"), transport
            # Resolvers mix the case. A client answers from its cache.
            yield Call("client", kind, f"{name.upper()}.service.Consul"), transport
            yield Call("client" if kind == "SRV" else "server", kind, f"{name}.query.consul"), transport


def count_instances(answer: bytes) -> int:
    """The number of distinct answer records. Their data holds no compressed name, so its bytes tell them apart."""
    found, at = set(), read_name(answer, 12)[1] + 4
    for _ in range(int.from_bytes(answer[6:8], "big")):
        start = (at + 2 if answer[at] >= 192 else read_name(answer, at)[1]) + 10
        at = start + int.from_bytes(answer[start - 2 : start], "big")
        found.add(answer[start:at])
    return len(found)


def compare_large_answers(ours: dict[str, Cluster], theirs: Cluster, counts: Counter[str]) -> Iterator[Difference]:
    """The answers of ours that are too long, or hold fewer instances than Consul's. The rows stay in the catalogs."""
    register([theirs, *ours.values()])
    for call, transport in questions():
        limit = {"udp": 512, "tcp": 65535}.get(transport) or int(transport)
        reference = exchange(theirs.addresses[call.agent], call.path, call.method, transport)
        # 1.8.7 does not count its OPT record, so its last instance may lie beyond the size that was asked for.
        expected = count_instances(reference) - (len(reference) > limit)
        for name, cluster in ours.items():
            if call.agent not in cluster.tested_agents:
                continue
            answer = exchange(cluster.addresses[call.agent], call.path, call.method, transport)
            counts["compared: large answer"] += 1
            if len(answer) > limit:
                yield Difference("size", call, f"bytes over {transport}, under {name}", len(answer), limit)
            elif (found := count_instances(answer)) < expected:
                yield Difference("size", call, f"instances over {transport}, under {name}", found, expected)
