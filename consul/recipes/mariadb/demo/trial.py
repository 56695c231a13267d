"""One run: starts a cluster, fails its primary, and checks the outcome."""

import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from agents import Agent, network
from clients import Client, Write
from hosts import Host
from processes import Workspace
from queries import addresses, get
from waiting import observe, wait

NAME = "primary.mysql.service.consul"
LIMIT = 10  # seconds until the new primary acknowledges a write by name
ROWS = 20  # that are written in each phase
GOSSIP = {"gossip_lan": {"probe_interval": "500ms", "probe_timeout": "250ms"}}
FAULTS: dict[str, Callable[[Host], list[Callable[[], None]]]] = {
    "kill-host": lambda host: [host.controller.kill, host.mariadb.kill, host.agent.kill],
    "kill-mariadb": lambda host: [host.mariadb.kill],
    "kill-controller": lambda host: [host.controller.kill],
    "freeze-host": lambda host: [host.controller.freeze, host.mariadb.freeze, host.agent.freeze],
    "freeze-agent": lambda host: [host.agent.freeze],
}


@dataclass(frozen=True)
class Result:
    seconds: float
    rows: int
    former_primary: str


class Trial:
    def __init__(self, space: Workspace, consul: str, template: Path) -> None:
        names = ["server-1", "server-2", "server-3", "db-1", "db-2", "db-3", "application"]
        start = network(3306)
        ips = [f"{start}{number}" for number in range(1, len(names) + 1)]
        agents: list[Agent] = []
        for name, ip in zip(names, ips):
            agents.append(Agent(consul, space.root / name, ip, ips[:3], GOSSIP))
            space.processes.append(agents[-1])
        self.servers, self.agent = agents[:3], agents[6]
        self.hosts = [Host(space, template, agent, number) for number, agent in enumerate(agents[3:6], 1)]
        for agent in agents:
            wait(f"{agent.directory.name} knows the Raft leader", agent.leader)
        wait("there are three voters", lambda: get(ips[0], 8500, "/v1/status/peers").count(":8300") == 3)
        roles = ["primary", "replica", "replica"]
        wait("there are a primary and two replicas", lambda: sorted(host.role() for host in self.hosts) == roles)
        replicas = [host for host in self.hosts if host.role() == "replica"]
        (self.old,) = (host for host in self.hosts if host not in replicas)
        self.ahead, self.behind = random.sample(replicas, 2)
        self.application = Client("application", self.named, 0.02)
        # These ignore DNS, like a client with an outdated address.
        self.direct = {host: Client(host.name, [host.ip].copy, 0.1) for host in self.hosts}
        self.clients = [self.application, *self.direct.values()]

    def run(self, fault: str, servers_down: int) -> Result:
        for client in self.clients:
            client.start()
        try:
            seconds = self.fail_over(fault, servers_down)
            former_primary = self.bring_back()
        finally:
            for client in self.clients:
                client.stop()
        writes = [write for client in self.clients for write in client.writes]
        self.check(writes)
        if seconds > LIMIT and servers_down < 2:
            raise SystemExit(f"FAILED: the new primary answered by name after {seconds:.1f} s; the limit is {LIMIT} s")
        return Result(seconds, len(writes), former_primary)

    def named(self) -> list[str]:
        return addresses(self.agent.ip, NAME)

    def write_rows(self) -> None:
        enough = len(self.application.writes) + ROWS
        wait("the application writes", lambda: len(self.application.writes) >= enough)

    def fail_over(self, fault: str, servers_down: int) -> float:
        """Returns the seconds from the fault until a new primary acknowledges a write of the application."""
        self.write_rows()
        leader = wait("there is a Raft leader", self.agent.leader)
        victims = sorted(self.servers, key=lambda server: server.ip != leader)[:servers_down]
        # One replica does not receive the last rows, and the other has them only in its relay log.
        self.behind.run("STOP SLAVE IO_THREAD")
        with self.ahead.connect() as blocker:
            blocker.cursor().execute("LOCK TABLES demo.written READ")
            self.write_rows()
            begin = time.monotonic()
            for action in [*(server.kill for server in victims), *FAULTS[fault](self.old)]:
                action()
            if servers_down < 2:
                wait("the election begins", lambda: self.ahead.role() in ("applying", "waiting", "primary"))
        if servers_down == 2:
            self.expect_no_promotion()
            for server in victims:
                server.recover()
        first = wait(
            "a new primary answers by name",
            lambda: next((write for write in self.application.writes if write.server != self.old.ip), None),
        )
        return first.acknowledged - begin

    def expect_no_promotion(self) -> None:
        observe(LIMIT)
        for host in (self.ahead, self.behind):
            if self.direct[host].writes or not host.read_only():
                raise SystemExit(f"FAILED: {host.name} was promoted without a quorum of Consul servers")

    def bring_back(self) -> str:
        """Recovers the former primary, its controller last, and returns the role that it gets."""
        self.old.mariadb.recover()
        wait("the former primary answers", lambda: self.old.run("SELECT 1"))
        enough = self.direct[self.old].attempts + 4
        wait("a client has tried the former primary", lambda: self.direct[self.old].attempts >= enough)
        self.old.agent.recover()
        self.old.controller.recover()
        wait("the former primary steps back", lambda: self.old.role() in ("replica", "diverged") and self.old.read_only())
        wait("DNS names one new primary", lambda: self.named() in ([self.ahead.ip], [self.behind.ip]))
        self.write_rows()
        return self.old.role()

    def check(self, writes: list[Write]) -> None:
        first = min((write for write in writes if write.server != self.old.ip), key=lambda write: write.acknowledged)
        for write in writes:
            if write.server != first.server and write.sent > first.acknowledged:
                raise SystemExit(f"FAILED: two writable primaries: {write.server} acknowledged a write after {first.server}")
        (new,) = (host for host in self.hosts if host.ip == first.server)
        stored = {(row["client"], row["number"]) for row in new.run("SELECT * FROM demo.written")}
        if lost := [write for write in writes if (write.client, write.number) not in stored]:
            raise SystemExit(f"FAILED: {new.name} lacks {len(lost)} acknowledged rows, first {lost[0]}")
