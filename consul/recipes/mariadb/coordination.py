"""What a controller keeps in Consul: its service and check, its session, its vote, and the lock."""

import base64
import http.client
import json
import os
import urllib.error
import urllib.request
from dataclasses import asdict, dataclass
from typing import Any
from urllib.parse import quote

from election import Primary, Vote

TIMEOUT = 2  # seconds for a request
CHECK_TTL = "5s"


class ConsulError(Exception):
    """A request has failed. `status` is the HTTP status, if there was a response."""

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


@dataclass(frozen=True)
class View:
    """The lock and the votes at one index."""

    term: int  # the ModifyIndex of the lock; 0 before the first election
    held: bool
    primary: Primary | None  # the holder, or the last one
    votes: list[Vote]  # of this term, from live sessions


class Consul:
    """The local agent, at CONSUL_HTTP_ADDR."""

    def __init__(self, service: str) -> None:
        address = os.environ.get("CONSUL_HTTP_ADDR") or "127.0.0.1:8500"
        self.url = address if "://" in address else f"http://{address}"
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        if token := os.environ.get("CONSUL_HTTP_TOKEN"):
            self.opener.addheaders.append(("X-Consul-Token", token))
        self.service = service
        self.check = f"service:{service}"
        self.prefix = f"service/{service}/"
        self.lock = f"{self.prefix}primary"
        self.index = 0
        self.registered: tuple[str | None, int] | None = None

    def request(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/v1/{path}", data, method=method)
        try:
            with self.opener.open(request, timeout=TIMEOUT) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            reason = error.read().decode(errors="replace").strip()
            raise ConsulError(f"{method} {path.partition('?')[0]}: {error.code} {reason}", error.code) from error
        except (OSError, http.client.HTTPException) as error:
            raise ConsulError(f"{self.url}: {error}") from error

    def member(self) -> tuple[str, str]:
        """The name and the address of this node."""
        member = self.request("GET", "agent/self")["Member"]
        return member["Name"], member["Addr"]

    def register(self, tag: str | None, port: int) -> None:
        if self.registered != (tag, port):
            service = {"Name": self.service, "Tags": [tag] if tag else [], "Port": port, "Check": {"TTL": CHECK_TTL}}
            self.registered = None  # The outcome of a failed request is unknown.
            self.request("PUT", "agent/service/register", service)
            self.registered = (tag, port)

    def report(self, status: str, output: str) -> None:
        """Updates the check. `critical` ends the session, and so releases the lock."""
        try:
            self.request("PUT", f"agent/check/update/{quote(self.check)}", {"Status": status, "Output": output})
        except ConsulError:
            self.registered = None  # The agent may have lost the service.
            raise

    def watch(self) -> View:
        """Reads the lock and the votes, after a change or half a second."""
        try:
            entries = self.request("GET", f"kv/{quote(self.prefix)}?recurse&consistent&index={self.index}&wait=500ms")
        except ConsulError as error:
            if error.status != 404:
                raise
            entries = []
        self.index = max((entry["ModifyIndex"] for entry in entries), default=1)
        lock = next((entry for entry in entries if entry["Key"] == self.lock), None)
        votes = [Vote(**decode(entry)) for entry in entries if entry is not lock and entry.get("Session")]
        term = lock["ModifyIndex"] if lock else 0
        primary = Primary(**decode(lock)) if lock else None
        return View(term, bool(lock and lock.get("Session")), primary, [vote for vote in votes if vote.term == term])

    def session(self) -> str:
        """This node's session, created if there is none. It ends when the node fails or the check turns critical."""
        name = f"{self.service} failover"
        sessions = self.request("GET", f"session/node/{quote(self.member()[0], safe='')}")
        found = next((session for session in sessions if session["Name"] == name), None)
        # The votes fence the old primary, so there is no need for a lock delay.
        definition = {"Name": name, "Checks": ["serfHealth", self.check], "LockDelay": "0s"}
        return str((found or self.request("PUT", "session/create", definition))["ID"])

    def vote(self, vote: Vote) -> None:
        key = f"{self.prefix}votes/{vote.server_id}"
        if not self.request("PUT", f"kv/{quote(key)}?acquire={self.session()}", asdict(vote)):
            raise ConsulError(f"another node holds {key}: each host needs its own server_id")

    def acquire(self, term: int, primary: Primary) -> None:
        """Takes the lock, unless it has changed since the votes were cast."""
        unchanged = {"Verb": "check-index", "Index": term} if term else {"Verb": "check-not-exists"}
        value = base64.b64encode(json.dumps(asdict(primary)).encode()).decode()
        lock = {"Verb": "lock", "Session": self.session(), "Value": value}
        self.request("PUT", "txn", [{"KV": {"Key": self.lock, **operation}} for operation in (unchanged, lock)])


def decode(entry: dict[str, Any]) -> Any:
    return json.loads(base64.b64decode(entry["Value"]))
