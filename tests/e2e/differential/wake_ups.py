"""Tries every blocking read against every kind of change, and demands that ours returns whenever Consul's does.

A router waits on one endpoint and then reads others, so a wake-up can matter even if the response is the same as
before. Every change here alters a row, and every read is about that row, its instance or its node.
"""

from __future__ import annotations

import re
import select
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from accepted import NEEDLESS_WAKE_UPS
from calls import ROOT, Call, Difference, Json
from clusters import Cluster, Connection, until

CATALOG_READS = (
    "health/state/any",
    "health/state/passing",
    "health/state/any?node-meta=env:dev",
    "health/state/any?filter=ServiceName==web",
    "health/checks/web",
    "health/node/NODE",
    "health/service/web",
    "health/service/web?passing",
    "health/service/web?tag=x",
    "catalog/service/web",
    "catalog/service/web?tag=x",
    "catalog/services",
    "catalog/services?node-meta=env:dev",
    "catalog/nodes",
    "catalog/node/NODE",
    "catalog/node-services/NODE",
    "internal/ui/nodes",
    "internal/ui/services",
)
# An agent answers these from its own state, and they block on a hash instead of an index.
LOCAL = ("agent/", "event/")
KEY_READS = ("kv/a/b", "kv/a/b?raw", "kv/a?recurse", "kv/a?keys", "kv/?keys&separator=/")
SESSION_READS = ("session/list", "session/node/client", "session/info/$S1")
QUERY_READS = ("query", "query/$Q1")

INSTANCE_CHANGES: dict[str, Json] = {
    "port": {"Port": 81},
    "address": {"Address": "192.0.2.7"},
    "metadata": {"Meta": {"v": "2"}},
    "weights": {"Weights": {"Passing": 5, "Warning": 1}},
    "tagged address": {"TaggedAddresses": {"wan": {"Address": "192.0.2.8", "Port": 8}}},
    "tag override": {"EnableTagOverride": True},
    "tags": {"Tags": ["x", "y"]},
}
NODE_CHANGES: dict[str, Json] = {
    "address": {"Address": "192.0.2.2"},
    "metadata": {"NodeMeta": {"env": "dev", "rack": "1"}},
    "tagged address": {"TaggedAddresses": {"wan": "192.0.2.9"}},
}
CHECK_CHANGES: dict[str, Json] = {"status": {"Status": "warning"}, "output": {"Output": "o"}, "notes": {"Notes": "n"}}


@dataclass(frozen=True)
class Case:
    name: str
    setup: tuple[Call, ...]
    change: Call
    reads: tuple[str, ...]


def put(path: str, body: Json = None, slot: str = "") -> Call:
    return Call("client", "PUT", path, body, slot=slot)


def agent_cases() -> Iterator[Case]:
    reads = (*(it.replace("NODE", "client") for it in CATALOG_READS), "agent/service/web")
    ttl = {"TTL": "1h", "Status": "passing"}
    bare = {"Name": "web", "Tags": ["x"], "Port": 80}
    for kind, web in (("with a check", bare | {"Check": ttl}), ("without a check", bare)):
        changes = {name: put("agent/service/register", web | it) for name, it in INSTANCE_CHANGES.items()}
        changes |= {
            "second instance": put("agent/service/register", web | {"ID": "web2"}),
            "removal": put("agent/service/deregister/web"),
            "new check": put("agent/check/register", {"Name": "more", "ServiceID": "web"} | ttl),
            "maintenance": put("agent/service/maintenance/web?enable=true"),
            "node maintenance": put("agent/maintenance?enable=true"),
        }
        if "Check" in web:
            changes |= {
                "check status": put("agent/check/warn/service:web"),
                "check removal": put("agent/check/deregister/service:web"),
            }
        for name, change in changes.items():
            yield Case(f"agent's instance {kind}: {name}", (put("agent/service/register", web),), change, reads)


def catalog_cases() -> Iterator[Case]:
    reads = tuple(it.replace("NODE", "n1") for it in CATALOG_READS)
    node = {"Node": "n1", "Address": "192.0.2.1", "NodeMeta": {"env": "dev"}}
    web = {"ID": "web", "Service": "web", "Tags": ["x"], "Port": 80}
    own = {"CheckID": "c-web", "Name": "c", "Status": "passing", "ServiceID": "web"}
    disk = {"CheckID": "disk", "Name": "d", "Status": "passing"}
    for kind, checks in (("with checks", [own, disk]), ("with a node check", [disk]), ("without checks", [])):
        whole = node | {"Service": web, "Checks": checks}
        bodies = {name: whole | {"Service": web | it} for name, it in INSTANCE_CHANGES.items()}
        bodies |= {f"node {name}": whole | it for name, it in NODE_CHANGES.items()}
        bodies["second instance"] = whole | {"Service": web | {"ID": "web2"}}
        bodies["port alone"] = node | {"Service": web | {"Port": 81}}
        bodies["node address alone"] = node | NODE_CHANGES["address"]
        for check in checks:
            for name, it in CHECK_CHANGES.items():
                bodies[f"{check['CheckID']} {name}"] = node | {"Check": check | it}
        changes = {name: put("catalog/register", it) for name, it in bodies.items()}
        changes |= {
            "port by transaction": put("txn", [{"Service": {"Verb": "set", "Node": "n1", "Service": web | {"Port": 81}}}]),
            "removal": put("catalog/deregister", {"Node": "n1", "ServiceID": "web"}),
            "node removal": put("catalog/deregister", {"Node": "n1"}),
        }
        for name, change in changes.items():
            yield Case(f"catalog's instance {kind}: {name}", (put("catalog/register", whole),), change, reads)


def other_cases() -> Iterator[Case]:
    session = put("session/create", {"LockDelay": "0s"}, "$S1")
    key, lock = put("kv/a/b", 1), put("kv/a/b?acquire=$S1", 1)
    end = put("session/destroy/$S1")
    yield Case("key: creation", (), key, KEY_READS)
    yield Case("key: value", (key,), put("kv/a/b", 2), KEY_READS)
    yield Case("key: flags", (key,), put("kv/a/b?flags=7", 1), KEY_READS)
    yield Case("key: removal", (key, put("kv/a/c", 1)), Call("client", "DELETE", "kv/a/b"), KEY_READS)
    yield Case("key: removal of its tree", (key,), Call("client", "DELETE", "kv/a?recurse"), KEY_READS)
    yield Case("key: lock", (session, key), lock, KEY_READS + SESSION_READS)
    yield Case("key: release", (session, lock), put("kv/a/b?release=$S1", 1), KEY_READS + SESSION_READS)
    yield Case("session: end", (session, lock), end, KEY_READS + SESSION_READS)
    event = put("event/fire/deploy", 1)
    yield Case("event", (event,), event, ("event/list", "event/list?name=deploy"))
    yield Case("session: creation", (), session, SESSION_READS[:2])
    query = Call("client", "POST", "query", {"Name": "q", "Service": {"Service": "web"}}, slot="$Q1")
    yield Case("query: creation", (), query, QUERY_READS[:1])
    yield Case("query: update", (query,), put("query/$Q1", {"Name": "q", "Service": {"Service": "db"}}), QUERY_READS)
    yield Case("query: removal", (query,), Call("client", "DELETE", "query/$Q1"), QUERY_READS)


def ways(path: str, agents: tuple[str, ...]) -> Iterator[Call]:
    """A read at these agents, and at the client also from its cache."""
    yield from (Call(agent, "GET", path) for agent in (("client",) if path.startswith(LOCAL) else agents))
    if "client" in agents and path.startswith(("health", "catalog")):
        yield Call("client", "GET", path).plus("cached")


class Trial:
    """The blocking reads of one case in one cluster."""

    def __init__(self, cluster: Cluster, agents: tuple[str, ...], case: Case) -> None:
        cluster.reset()
        for call in (*case.setup, put("kv/z", 1)):
            cluster.ask(call)
        # All reads block on the index of the last write, so that no earlier change can end them.
        index = cluster.ask(Call("server", "GET", "kv/z")).index
        self.waiting: dict[tuple[str, Call], Connection] = {}
        for path in case.reads:
            for call in ways(path, agents):
                known = f"index={index}"
                if path.startswith(LOCAL):
                    reply = cluster.ask(call)
                    known = f"index={reply.index}" if reply.index else f"hash={reply.body['ContentHash']}"
                self.waiting[path, call] = connection = Connection(cluster.addresses[call.agent])
                connection.send("GET", cluster.fill(call.plus(f"{known}&wait=1m").path), b"", ROOT)

    def asleep(self) -> list[tuple[str, Call]]:
        returned = select.select([it.socket for it in self.waiting.values()], [], [], 0)[0]
        return [key for key, it in self.waiting.items() if it.socket not in returned]

    def close(self) -> None:
        for connection in self.waiting.values():
            connection.close()


def missed(case: Case, theirs: Cluster, ours: dict[str, Cluster], pause: float, timeout: float) -> list[Difference]:
    """The reads of ours that still wait after `timeout` seconds, although Consul's has returned within `pause`."""
    reference = Trial(theirs, ("server",), case)
    trials = {name: Trial(it, it.tested_agents, case) for name, it in ours.items()}
    time.sleep(pause)
    # Some reads of Consul never block.
    blocked = {path for path, _ in reference.asleep()}
    for cluster in (theirs, *ours.values()):
        if (reply := cluster.ask(case.change)).status != 200:
            raise RuntimeError(f"{case.change} is refused: {reply.body}")
    time.sleep(pause)
    woken = blocked - {path for path, _ in reference.asleep()}
    wanted = {path for path in woken if not any(re.search(it, f"{path} after {case.name}") for it in NEEDLESS_WAKE_UPS)}

    def differences() -> list[Difference]:
        return [
            Difference("wake", call, f"{case.name}, under {name}", "waits", "wakes")
            for name, trial in trials.items()
            for path, call in trial.asleep()
            if path in wanted
        ]

    until(lambda: not differences(), timeout)
    found = differences()
    for trial in (reference, *trials.values()):
        trial.close()
    return found


def compare_wake_ups(ours: dict[str, Cluster], theirs: Cluster, counts: Counter[str]) -> Iterator[Difference]:
    for case in (*agent_cases(), *catalog_cases(), *other_cases()):
        counts["compared: wake-up"] += len(case.reads)
        # On a busy machine the change may overtake a read, so only a miss that repeats at a slower pace counts.
        if missed(case, theirs, ours, 0.1, 0.2):
            yield from missed(case, theirs, ours, 0.5, 1.5)
