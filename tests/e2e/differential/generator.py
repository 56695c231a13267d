"""Draws random operations and reads over few names, so that they meet often."""

from __future__ import annotations

import base64
import random
import re
from collections import Counter
from dataclasses import replace
from typing import TypeVar
from urllib.parse import quote

from calls import DNS_TYPES, NODE_IDS, READER, ROOT, Call, Episode, Json, Step

T = TypeVar("T")

FEATURES = (
    "catalog",
    "agent",
    "kv",
    "session",
    "txn",
    "query",  # kinds of operations
    "case",
    "node-ids",
    "renames",
    "moves",
    "addresses",
    "details",
    "reader",  # kinds of values
    "serf-health",  # protects a node's name, until the leader reaps the node within a minute
)
EPISODE_STEPS = 30


class Generator:
    """Draws the operations and reads of one episode."""

    def __init__(self, seed: str, without: set[str]) -> None:
        self.random = random.Random(seed)
        self.features = {it for it in FEATURES if self.chance(0.45)} - without
        if not self.features & {"agent", "kv"}:
            self.features.add("agent" if "catalog" in without else "catalog")
        self.slots: Counter[str] = Counter()

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def uses(self, feature: str, share: float) -> bool:
        return feature in self.features and self.chance(share)

    def pick(self, *choices: T) -> T:
        return self.random.choice(choices)

    def some(self, share: float, **fields: Json) -> dict[str, Json]:
        return {name: value for name, value in fields.items() if self.chance(share)}

    def name(self, *choices: str) -> str:
        name = self.pick(*choices)
        return name.capitalize() if self.uses("case", 0.25) else name

    def agent(self) -> str:
        return self.pick("server", "client")

    def node(self) -> str:
        return self.name("n1", "n1", "n2", "n3")

    def any_node(self) -> str:
        return "client" if self.uses("agent", 0.5) else self.node()

    def service_id(self) -> str:
        return self.name("web", "web2", "db")

    def check_id(self) -> str:
        return self.name("disk", "c-web", "c-web2", "c-db")

    def key(self) -> str:
        return self.name("a", "a/", "a/b", "a/b", "a/b/c", "ab", "b")

    def status(self) -> str:
        return self.pick("passing", "passing", "passing", "warning", "critical")

    def tags(self) -> list[str]:
        return [self.name("x", "y", "v1.2") for _ in range(self.pick(0, 1, 1, 2))]

    def meta(self) -> dict[str, str]:
        return self.some(0.6, env=self.name("dev", "prod"), rack=self.pick("", "r=1"))

    def address(self) -> str:
        if self.uses("addresses", 0.4):
            return self.pick("2001:db8::1", "host.example", "server.node.consul")
        return self.pick("192.0.2.1", "192.0.2.2", "192.0.2.3")

    def new_slot(self, kind: str) -> str:
        self.slots[kind] += 1
        return f"${kind}{self.slots[kind]}"

    def slot(self, kind: str) -> str:
        return f"${kind}{max(1, self.slots[kind] - self.pick(0, 0, 1, 2))}"

    def index(self, path: str, row: str) -> Json:
        return self.pick(0, 1, f"<{path}|{row}>", f"<{path}|{row}>", f"<{path}|{row}>")

    def node_row(self, meta: str) -> dict[str, Json]:
        row = {"Node": self.node(), "Address": self.address()}
        if self.uses("node-ids", 0.7):
            own = NODE_IDS[int(row["Node"][1]) - 1]
            row["ID"] = self.pick(*NODE_IDS) if self.uses("renames", 0.4) else own
        if self.uses("details", 0.3):
            row |= self.some(1, TaggedAddresses={self.pick("wan", "lan"): "192.0.2.9"})
        return row | self.some(0.4, **{meta: self.meta()})

    def service_row(self, name: str) -> dict[str, Json]:
        own = self.service_id()
        service = self.name("web", "db") if self.uses("renames", 0.3) else own.rstrip("2")
        row = {name: service} | self.some(0.5 if own == service else 1, ID=own)
        row |= self.some(0.5, Tags=self.tags(), Port=self.pick(80, 81), Address=self.address(), Meta=self.meta())
        if "details" in self.features:
            tagged = {self.pick("wan", "lan", "lan_ipv4"): {"Address": "192.0.2.8", "Port": 8}}
            row |= self.some(
                0.3,
                Weights={"Passing": self.pick(1, 5), "Warning": self.pick(0, 2)},
                EnableTagOverride=True,
                TaggedAddresses=tagged,
            )
        return row

    def check_row(self, key: str, service: str | None = None) -> dict[str, Json]:
        check = self.pick("disk", f"c-{service}") if service else self.check_id()
        owner = check.partition("-")[2]
        if self.uses("moves", 0.3):
            owner = self.pick("", self.service_id())
        row = {key: check, "Name": self.pick("one", "one", "two"), "ServiceID": owner}
        return row | self.some(0.85, Status=self.status()) | self.some(0.2, Notes="note")

    def catalog_write(self) -> Call:
        if self.chance(0.2):
            gone = self.some(0.4, ServiceID=self.service_id(), CheckID=self.check_id())
            return Call(self.agent(), "PUT", "catalog/deregister", {"Node": self.node()} | gone)
        body = self.node_row("NodeMeta") | self.some(0.25, SkipNodeUpdate=True)
        body |= self.some(0.7, Service=self.service_row("Service"))
        service = body.get("Service", {}).get("ID")
        body |= self.some(0.4, Check=self.check_row("CheckID", service) | self.some(0.3, Output="o"))
        body |= self.some(0.2, Checks=[self.check_row("CheckID", service)])
        if self.uses("serf-health", 0.3):
            body["Checks"] = [{"CheckID": "serfHealth", "Name": "serf", "Status": self.status()}]
        return Call(self.agent(), "PUT", "catalog/register", body)

    def agent_write(self) -> Call:
        def inner() -> dict[str, Json]:
            named = self.some(0.3 * ("moves" in self.features), CheckID=self.check_id())
            return {"TTL": "1h"} | named | self.some(0.6, Status=self.status(), Name="inner")

        service = self.service_row("Name") | self.some(0.4, Check=inner())
        service |= self.some(0.25, Checks=[inner() for _ in range(self.pick(1, 2))])
        check = self.pick(self.check_id(), f"service:{self.service_id()}", "service:web:1")
        switch = self.pick("enable=true", "enable=true&reason=why", "enable=false", "enable=false")
        path, body = self.pick(
            *[("service/register", service)] * 3,
            ("service/register?replace-existing-checks=true", service),
            *[("check/register", self.check_row("ID") | {"TTL": self.pick("1h", "2h")})] * 2,
            (f"service/deregister/{self.service_id()}", None),
            (f"check/deregister/{check}", None),
            (f"check/{self.pick('pass', 'warn', 'fail')}/{check}{self.pick('', '?note=n')}", None),
            (f"check/update/{check}", {"Status": self.status(), "Output": self.pick("", "o")}),
            (f"service/maintenance/{self.service_id()}?{switch}", None),
            self.pick((f"maintenance?{switch}", None), ("reload", None)),
        )
        return Call("client", "PUT", "agent/" + path, body)

    def kv_write(self) -> Call:
        key = self.key()
        cas = f"?cas={self.index('kv/' + key, key)}"
        if self.chance(0.25):
            return Call(self.agent(), "DELETE", f"kv/{key}{self.pick('', '?recurse', cas)}")
        how = self.pick("", cas)
        if self.uses("session", 0.6):
            how = f"?{self.pick('acquire', 'acquire', 'release')}={self.slot('S')}"
        call = Call(self.agent(), "PUT", f"kv/{key}{how}", self.pick(None, 1, 2))
        return call.plus("flags=7") if self.chance(0.2) else call

    def session_write(self) -> Call:
        if self.chance(0.35):
            verb = self.pick("destroy", "destroy", "renew")
            return Call(self.agent(), "PUT", f"session/{verb}/{self.slot('S')}")
        # A lock delay would outlast the episode.
        body: dict[str, Json] = {"LockDelay": "0s"} | self.some(0.4, Name="s", TTL="1h", Behavior="delete")
        if self.uses("catalog", 0.5):
            body |= {"Node": self.node(), self.pick("Checks", "NodeChecks"): []}
        body |= self.some(
            0.15, Checks=[self.check_id()], NodeChecks=[self.name("disk")], ServiceChecks=[{"ID": self.check_id()}]
        )
        return Call("client", "PUT", "session/create", body, slot=self.new_slot("S"))

    def txn_operation(self) -> dict[str, Json]:
        if not self.uses("catalog", 0.7):
            key = self.key()
            verb = self.pick(
                "set",
                "set",
                "cas",
                "lock",
                "unlock",
                "get",
                "get-tree",
                "delete",
                "check-index",
                "check-session",
                "check-not-exists",
                "delete-cas",
                "delete-tree",
            )
            op = {"Verb": verb, "Key": key, "Index": self.index("kv/" + key, key)}
            op |= self.some("lock" in verb or "session" in verb, Session=self.slot("S"))
            return {"KV": op | self.some(0.5, Value=base64.b64encode(b"1").decode(), Flags=7)}
        verb = self.pick("set", "set", "set", "cas", "get", "delete", "delete-cas")
        node, check = self.node_row("Meta"), self.check_row("CheckID")
        service, on = self.service_row("Service"), {"Node": node["Node"]}
        service.setdefault("ID", service["Service"])
        if "cas" in verb:
            node["ModifyIndex"] = self.index("catalog/nodes", node["Node"])
            service["ModifyIndex"] = self.index("catalog/node/" + node["Node"], service["ID"])
            check["ModifyIndex"] = self.index("health/node/" + node["Node"], check["CheckID"])
        return self.pick(
            {"Node": {"Verb": verb, "Node": node}},
            {"Service": {"Verb": verb, "Service": service} | on},
            {"Check": {"Verb": verb, "Check": check | on}},
        )

    def txn_write(self) -> Call:
        operations = [self.txn_operation() for _ in range(self.pick(1, 1, 2, 3))]
        return Call(self.agent(), "PUT", "txn", operations)

    def query_write(self) -> Call:
        service = {"Service": self.name("web", "db")} | self.some(
            0.2,
            OnlyPassing=True,
            Tags=[self.pick("", "!") + tag for tag in self.tags()],
            NodeMeta=self.meta(),
            ServiceMeta=self.meta(),
            IgnoreCheckIDs=[self.check_id()],
        )
        body = {"Name": self.name("q", "q", "q-", "q-web", ""), "Service": service}
        body |= self.some(0.3, DNS={"TTL": "7s"})
        if self.uses("session", 0.3):
            body["Session"] = self.slot("S")
        if self.chance(0.3):
            body["Template"] = {"Type": "name_prefix_match", "Regexp": "^q-(.*)$"}
            service["Service"] = self.pick("${name.suffix}", "${match(1)}", "web")
        if self.chance(0.6):
            return Call(self.agent(), "POST", "query", body, slot=self.new_slot("Q"))
        method, sent = self.pick(("PUT", body), ("DELETE", None))
        return Call(self.agent(), method, f"query/{self.slot('Q')}", sent)

    def write(self) -> Call:
        kinds = [
            ("catalog", self.catalog_write, 4),
            ("agent", self.agent_write, 4),
            ("kv", self.kv_write, 3),
            ("session", self.session_write, 2),
            ("txn", self.txn_write, 2),
            ("query", self.query_write, 1),
        ]
        return self.pick(*[it for name, it, weight in kinds if name in self.features for _ in range(weight)])()

    def fault(self) -> Call:
        return Call("server", "FAULT", self.pick(*["pause"] * 20, *["save", "restore"] * 4, "restart"))

    def filter(self, **selectors: str) -> str:
        """`selectors` has the names of the fields of each type."""

        def term() -> str:
            kind = self.pick(*selectors)
            it = self.pick(*selectors[kind].split())
            word = self.name("web", "n1", "passing", "")
            return self.pick("", "", "not ") + self.pick(
                *{
                    "text": [
                        f'{it} == "{word}"',
                        f'{it} != "{word}"',
                        f'{it} matches "^[nwp]"',
                        f'{it} not matches "^[nwp]"',
                        f'"e" in {it}',
                        f'"e" not in {it}',
                    ],
                    "tags": [f"x in {it}", f"{it} not contains y", f"{it} is empty", f"{it} is not empty"],
                    "meta": [
                        f"{it}.env == dev",
                        f"{it}.env != dev",
                        f"env in {it}",
                        f"{it} is empty",
                        f'{it}.rack == ""',
                        f'{it}.env not matches "^d"',
                    ],
                    "number": [f"{it} == 80", f"{it} != 1", f"{it} == 0"],
                }[kind]
            )

        terms = [term() for _ in range(self.pick(1, 1, 1, 2))]
        return "filter=" + quote(self.pick(" and ", " or ").join(terms))

    def catalog_read(self) -> tuple[str, list[str]]:
        """A path, and the parameters that it takes."""
        service, node = self.name("web", "web", "db"), self.any_node()
        tag, meta = f"tag={self.name('x', 'y')}", self.pick("node-meta=env:dev", "node-meta=rack:")
        checks = self.filter(text="Node Status ServiceName ServiceID", tags="ServiceTags")
        services = self.filter(text="ID Service", tags="Tags", meta="Meta", number="Port")
        health = self.filter(
            text="Node.Node Service.ID Checks.Status Checks.ServiceID",
            tags="Service.Tags",
            meta="Service.Meta Node.Meta",
            number="Service.Port Service.Weights.Passing",
        )
        instances = self.filter(
            text="Node ServiceID ServiceAddress", tags="ServiceTags", meta="NodeMeta ServiceMeta", number="ServicePort"
        )
        return self.pick(
            *[(f"health/service/{service}", [tag, "tag=x&tag=y", meta, "passing", "passing", health])] * 3,
            (f"catalog/service/{service}", [tag, meta, instances]),
            (f"health/checks/{service}", [meta, checks]),
            (f"health/node/{node}", [checks]),
            (f"health/state/{self.pick('any', self.status())}", [meta, checks]),
            ("catalog/nodes", [meta, self.filter(text="Node ID", meta="Meta")]),
            ("catalog/services", [meta]),
            (f"catalog/node/{self.pick(*NODE_IDS) if self.uses('node-ids', 0.3) else node}", [services]),
            (f"catalog/node-services/{node}", [services]),
        )

    def blocking_read(self) -> Call:
        path, parameters = self.catalog_read()
        if self.uses("kv", 0.3):
            path = "kv/" + self.key()
            parameters = ["recurse", "recurse", "keys", "keys&separator=/", "keys&separator=b"]
        elif self.uses("session", 0.15):
            path, parameters = self.pick("session/list", f"session/node/{self.any_node()}"), []
        call = Call(
            self.pick("server", "client", "client"), "GET", path, token=READER if self.uses("reader", 0.4) else ROOT
        )
        if parameters and self.chance(0.6):
            call = call.plus(self.pick(*parameters))
        return call.plus("stale") if self.chance(0.3) else call

    def dns_read(self, agent: str) -> Call:
        if self.chance(0.1):
            return Call(agent, "PTR", f"{self.pick(1, 2, 3)}.2.0.192.in-addr.arpa")
        service, tag = self.name("web", "web", "db"), self.name("x", "y")
        name = self.pick(
            f"{service}.service",
            f"{service}.service.dc1",
            f"{tag}.{service}.service",
            f"v1.2.{service}.service",
            f"_{service}._{tag}.service",
            f"_{service}._tcp.service",
            *[f"{self.any_node()}.node"] * 2,
        )
        if self.uses("query", 0.3):
            name = self.name("q", "q-web") + ".query"
        kind = self.pick("A", "A", "SRV", "SRV", "AAAA", "ANY", "TXT", self.pick(*DNS_TYPES))
        return Call(agent, kind, name + ".consul")

    def read(self) -> Call:
        if self.uses("query", 0.15):
            name = self.pick("q", "q-web", "q-db", self.slot("Q"))
            return Call(self.agent(), "GET", f"query/{name}/{self.pick('execute', 'execute', 'explain')}")
        if self.uses("agent", 0.1):
            path = self.pick("health/service/id/", "health/service/name/", "service/")
            return Call("client", "GET", f"agent/{path}{self.service_id()}")
        return self.dns_read("server") if self.chance(0.4) else self.blocking_read()

    def cached_read(self) -> Call:
        """Only reads with a topic: the others may lag by a second."""
        while True:
            call = self.dns_read("client") if self.chance(0.15) else self.blocking_read()
            if call.is_dns:
                return call
            if re.match(r"\w+/(service/|checks/|nodes|services$)", call.path):
                return replace(call, agent="client").plus("cached")


def draw_episode(draw: Generator, is_alone: bool) -> Episode:
    def step() -> Step:
        if not is_alone:
            return Step(draw.write(), tuple(draw.read() for _ in range(8)))
        write = draw.fault() if draw.chance(0.15) else draw.write()
        if not write.path.startswith("agent"):
            write = replace(write, agent="server")
        return Step(write, is_checked=draw.chance(0.3))

    return Episode(
        tuple(step() for _ in range(EPISODE_STEPS)),
        tuple(draw.blocking_read() for _ in range(6)),
        tuple(draw.cached_read() for _ in range(8 if is_alone else 3)),
    )
