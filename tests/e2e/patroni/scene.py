"""Three servers, two nodes of PostgreSQL with an agent each, and an application with an agent of its own."""

from agents import Agent, network
from cluster import PASSWORD, PORTS, SCOPE, Node
from queries import addresses, get
from rights import SETTINGS, grant
from waiting import wait
from wire import Postgres

NAME = f"primary.{SCOPE}.service.consul"


def sole(found):
    return found[0] if len(found) == 1 else None


class Scene:
    def __init__(self, folder):
        self.folder = folder
        self.started = []

    def start(self, consul, patroni, postgres):
        names = ["server-1", "server-2", "server-3", "postgres-1", "postgres-2", "application"]
        begin = network(*PORTS)
        ips = [f"{begin}{last}" for last in range(1, 1 + len(names))]
        self.application = ips[5]
        for name, ip in zip(names, ips):
            self.started.append(Agent(consul, self.folder / f"consul-{name}", ip, ips[:3], SETTINGS))
        self.servers, self.agents = self.started[:3], self.started[3:5]
        for agent in self.started:
            what = f"the agent on {agent.ip} knows a leader"
            wait(what, lambda: agent.runs() and self.leader(agent.ip))
        grant(consul, ips[0], SCOPE)
        self.nodes = []
        for name, ip in zip(names[3:5], ips[3:5]):
            self.nodes.append(Node(patroni, postgres, self.folder / name, ip))
            self.started.append(self.nodes[-1])
        wait("DNS names a primary", self.named)
        wait("a replica has all that is acknowledged", self.replica)

    def stop(self):
        for process in reversed(self.started):
            process.kill()

    def leader(self, ip):
        """The server that leads, if the agent at this address knows one."""
        address = get(ip, 8500, "/v1/status/leader").strip().strip('"')
        return next((server for server in self.servers if address == f"{server.ip}:8300"), None)

    def named(self):
        """The nodes that DNS names to the application."""
        found = addresses(self.application, NAME)
        return [node for node in self.nodes if node.ip in found]

    def primary(self):
        """The node that DNS names, once no dead one stands beside it."""
        return wait("DNS names one primary alone", lambda: sole(self.named()))

    def replica(self):
        """Whether a node may take over without a loss."""
        return any(node.synchronous() for node in self.nodes)

    def run(self, statement):
        """What the primary answers."""
        connection = Postgres(self.primary().ip, PASSWORD)
        try:
            return connection.run(statement)
        finally:
            connection.close()
