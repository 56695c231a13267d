"""The agents of one program, and their HTTP and DNS clients."""

from __future__ import annotations

import json
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from accepted import SKIPPED_FIELDS, has_twins
from calls import DNS_TYPES, NO_ID, READER, READER_RULES, ROOT, Call, Json, Reply


class Connection:
    """HTTP with keep-alive. Sending is apart from receiving, so watchers need no threads."""

    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection((address, 8500), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")

    def send(self, method: str, path: str, body: bytes, token: str) -> None:
        head = (
            f"{method} /v1/{path} HTTP/1.1\r\nHost: localhost\r\nX-Consul-Token: {token}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n"
        )
        self.socket.sendall(head.encode() + body)

    def receive(self) -> tuple[int, dict[str, str], bytes]:
        if not (first := self.stream.readline()):
            raise ConnectionError("closed by the agent")
        status, headers = int(first.split()[1]), {}
        while line := self.stream.readline().decode().strip():
            name, _, value = line.partition(": ")
            headers[name.lower()] = value
        body = self.stream.read(int(headers.get("content-length", 0)))
        if "transfer-encoding" in headers:
            while chunk := self.stream.read(int(self.stream.readline(), 16) + 2)[:-2]:
                body += chunk
        return status, headers, body

    def close(self) -> None:
        self.stream.close()
        self.socket.close()


def read_name(data: bytes, at: int) -> tuple[str, int]:
    if data[at] == 0:
        return "", at + 1
    if data[at] >= 192:
        return read_name(data, struct.unpack_from(">H", data, at)[0] & 0x3FFF)[0], at + 2
    end = at + 1 + data[at]
    rest, after = read_name(data, end)
    return f"{data[at + 1 : end].decode().lower()}.{rest}", after


def exchange(address: str, name: str, kind: str, transport: str) -> bytes:
    """The answer to a question. `transport` is "tcp", "udp" without EDNS, or the EDNS size."""
    labels = b"".join(bytes([len(part)]) + part.encode() for part in name.split("."))
    edns = struct.pack(">x2H6x", 41, int(transport)) if transport.isdigit() else b""
    head = struct.pack(">6H", 1, 0x100, 1, 0, 0, bool(edns))
    question = head + labels + struct.pack(">x2H", DNS_TYPES[kind], 1) + edns
    if transport == "tcp":
        with socket.create_connection((address, 8600), timeout=30) as tcp, tcp.makefile("rb") as stream:
            tcp.sendall(struct.pack(">H", len(question)) + question)
            return stream.read(int.from_bytes(stream.read(2), "big"))
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(30)
        udp.sendto(question, (address, 8600))
        return udp.recv(65535)


def resolve(address: str, name: str, kind: str) -> tuple[int, dict[str, list[str]]]:
    """The response code, and the distinct records by section and type."""
    data = exchange(address, name, kind, "8192")
    answers, authorities, additions = struct.unpack_from(">3H", data, 6)
    records: dict[str, set[str]] = {}
    at, types = read_name(data, 12)[1] + 4, {number: it for it, number in DNS_TYPES.items()}
    for section in ["answer"] * answers + ["authority"] * authorities + ["extra"] * additions:
        owner, at = read_name(data, at)
        number, _, ttl, length = struct.unpack_from(">2HIH", data, at)
        start, at, found = at + 10, at + 10 + length, types.get(number)
        if found in ("A", "AAAA"):
            value = socket.inet_ntop(socket.AF_INET if length == 4 else socket.AF_INET6, data[start:at])
        elif found == "SRV":
            value = f"{struct.unpack_from('>3H', data, start)} {read_name(data, start + 6)[0]}"
        elif found == "TXT":
            value = data[start + 1 : at].decode()
        elif found:
            value = read_name(data, start)[0]
        else:
            continue
        if not value.startswith("consul-"):
            records.setdefault(f"{section}-{found}", set()).add(f"{owner} {ttl} {value}")
    return data[3] & 15, {key: sorted(rows) for key, rows in records.items()}


def until(test: Callable[[], object], seconds: float) -> bool:
    end, pause = time.monotonic() + seconds, 0.002
    while not test():
        if time.monotonic() > end:
            return False
        time.sleep(pause := min(2 * pause, 0.1))
    return True


class Cluster:
    """A server and a client, of one program unless the client is given its own."""

    def __init__(self, program: Path, number: int, client: Path | None = None) -> None:
        self.programs, self.network = {"server": program, "client": client or program}, f"127.0.{number}."
        self.tested_agents = ("client",) if client else ("server", "client")
        self.addresses = {"server": self.network + "1", "client": self.network + "2"}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.connections: dict[str, Connection] = {}
        self.ids: dict[str, str] = {}
        self.backup, self.is_paused = b"", False
        self.old_index = self.top_index = 0
        for agent in self.addresses:
            self.start(agent)
        self.ask(Call("server", "PUT", "acl/policy", {"Name": "reader", "Rules": READER_RULES}))
        self.ask(Call("server", "PUT", "acl/token", {"SecretID": READER, "Policies": [{"Name": "reader"}]}))

    def start(self, agent: str) -> None:
        address, is_server = self.addresses[agent], agent == "server"
        config = {
            "node_name": agent,
            "node_id": NO_ID[:-2] + address[-1] * 2,
            "data_dir": address,
            "server": is_server,
            "bootstrap": is_server,
            "primary_datacenter": "dc1",
            "bind_addr": address,
            "client_addr": address,
            "log_level": "err",
            "retry_join": [] if is_server else [self.addresses["server"]],
            "disable_update_check": True,
            "disable_coordinates": True,
            "check_update_interval": "0s",
            "performance": {"raft_multiplier": 1},
            "limits": {"http_max_conns_per_client": 5000},
            "dns_config": {"use_cache": not is_server, "node_ttl": "3s", "service_ttl": {"web": "5s"}},
            "acl": {
                "enabled": True,
                "default_policy": "deny",
                "tokens": {"master": ROOT, "agent": ROOT, "default": ROOT},
            },
        }
        Path(f"{address}.json").write_text(json.dumps(config))
        command = [str(self.programs[agent]), "agent", f"-config-file={address}.json"]
        self.processes[agent] = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)

        def is_ready() -> bool:
            try:
                self.connections[agent] = Connection(address)
            except OSError:
                return False
            return "lan_ipv4" in str(self.ask(Call(agent, "GET", f"catalog/node/{agent}")).body)

        if not until(is_ready, 90):
            sys.exit(f"the {agent} of {self.programs[agent]} does not start")

    def stop(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def fill(self, text: str) -> str:
        """Replaces the placeholders of a call."""

        def index(match: re.Match[str]) -> str:
            found = self.ask(Call("server", "GET", match[1])).body or []
            for row in found["Services"].values() if isinstance(found, dict) else found:
                if match[2] in map(row.get, ("Key", "ID", "Node", "CheckID")):
                    return str(row["ModifyIndex"])
            return "0"

        text = re.sub(r'"?<(.*?)\|(.*?)>"?', index, text)
        return re.sub(r"\$[SQ]\d+", lambda match: self.ids.get(match[0], NO_ID), text)

    def receive(self, connection: Connection, slot: str = "") -> Reply:
        status, headers, data = connection.receive()
        text = data.decode().replace(self.network, "127.0.0.")
        if slot and status == 200:
            self.ids[slot] = json.loads(text)["ID"]
        for name, value in self.ids.items():
            text = text.replace(value, name)
        body = json.loads(text) if text and "json" in headers.get("content-type", "") else text
        return Reply(
            status, body, int(headers.get("x-consul-index", 0)), "x-consul-results-filtered-by-acls" in headers
        )

    def ask(self, call: Call) -> Reply:
        if call.method == "FAULT":
            self.suffer(call.path)
            return Reply(200, None)
        if call.is_dns:
            code, records = resolve(self.addresses[call.agent], call.path, call.method)
            return Reply(code, json.loads(json.dumps(records).replace(self.network, "127.0.0.")))
        return self.begin(call)()

    def begin(self, call: Call) -> Callable[[], Reply]:
        """Sends a request, and returns what waits for its reply. Requests are pipelined."""
        if call.is_dns or call.method == "FAULT":
            return lambda: self.ask(call)
        if call.agent == "client":
            self.resume()
        body = b"" if call.body is None else self.fill(json.dumps(call.body)).encode()
        self.connections[call.agent].send(call.method, self.fill(call.path), body, call.token)
        return lambda: self.receive(self.connections[call.agent], call.slot)

    def resume(self) -> None:
        if self.is_paused:
            self.processes["client"].send_signal(signal.SIGCONT)
            self.is_paused = False

    def suffer(self, fault: str) -> None:
        server = self.connections["server"]
        if fault == "pause":
            self.processes["client"].send_signal(signal.SIGSTOP)
            self.is_paused = True
        elif fault == "save":
            server.send("GET", "snapshot", b"", ROOT)
            self.backup = server.receive()[2]
        elif fault == "restore" and self.backup:
            server.send("PUT", "snapshot", self.backup, ROOT)
            server.receive()
        elif fault == "restart":
            self.resume()
            self.processes["server"].kill()
            self.processes["server"].wait()
            self.start("server")

    def reset(self) -> None:
        def rows(path: str) -> Json:
            return self.ask(Call("client", "GET", path)).body or []

        for kind in ("service", "check"):
            for name in rows(f"agent/{kind}s"):
                self.ask(Call("client", "PUT", f"agent/{kind}/deregister/{name}"))
        gone = [{"Node": node} for node in ("n1", "n2", "n3")]
        gone += [{"Node": "client", "ServiceID": it} for it in rows("catalog/node/client")["Services"]]
        gone += [
            {"Node": "client", "CheckID": row["CheckID"]}
            for row in rows("health/node/client")
            if row["CheckID"] != "serfHealth"
        ]
        calls = [Call("server", "PUT", "catalog/deregister", it) for it in gone]
        calls += [Call("server", "DELETE", f"query/{row['ID']}") for row in rows("query")]
        calls += [Call("server", "PUT", f"session/destroy/{row['ID']}") for row in rows("session/list")]
        for call in [*calls, Call("server", "DELETE", "kv/?recurse")]:
            self.ask(call)
        self.ids, self.backup = {}, b""

    def normal(self, value: Json, name: str = "") -> Json:
        """A value without empty fields, indexes, and the order of rows."""
        if isinstance(value, dict):
            if value.get("Service") == "consul":
                return None
            if name == "Services" and not has_twins(value):
                value = {key.lower(): it for key, it in value.items()}  # Each row has its ID too.
            fields = (
                (key, self.normal(it, key))
                for key, it in value.items()
                if key not in SKIPPED_FIELDS and not key.startswith("consul")
            )
            return {key: it for key, it in fields if it or key.islower() or key == "OpIndex"}
        if isinstance(value, list):
            rows = [self.normal(it) for it in value]
            if name.lower() in ("web", "db"):
                return sorted(set(rows))
            return rows if name in ("Results", "Errors") else sorted(rows, key=identity)
        if name in ("CreateIndex", "ModifyIndex") and value:
            self.top_index = max(self.top_index, value)
            return "new" if value > self.old_index else "old"
        return value


def identity(row: Json) -> str:
    if not isinstance(row, dict):
        return ""
    names = ("Node", "Service") if isinstance(row.get("Service"), dict) else ()
    own = [row.get(it) for it in ("Node", "CheckID", "ServiceID", "ID")]
    return str([identity(row.get(it)) for it in names] + [it.lower() for it in own if isinstance(it, str)])


class Watcher:
    """A loop of blocking queries."""

    def __init__(self, cluster: Cluster, call: Call) -> None:
        self.cluster, self.call = cluster, call
        self.connection = Connection(cluster.addresses[call.agent])
        self.reply = cluster.ask(call)
        self.wakes = self.changes = 0
        self.settled = 0  # A reply up to this index belongs to an earlier step.
        self.block()

    def block(self) -> None:
        path = self.call.plus(f"index={self.reply.index}&wait=10m").path
        with suppress(ConnectionError):
            self.connection.send("GET", path, b"", self.call.token)

    def latest(self) -> Reply:
        if select.select([self.connection.socket], [], [], 0)[0]:
            former = self.reply
            try:
                self.reply = self.cluster.receive(self.connection)
            except ConnectionError:
                self.connection.close()
                self.connection = Connection(self.cluster.addresses[self.call.agent])
            self.wakes += self.reply.index > self.settled
            self.changes += former.body != self.reply.body
            self.block()
        return self.reply
