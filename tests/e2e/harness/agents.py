"""Agents of `consul`, each on a loopback address of its own with the default ports."""

import json
import random
import socket
from collections.abc import Mapping
from pathlib import Path

from processes import Process
from queries import get

PORTS = [8300, 8301, 8302, 8500, 8600]


def network(*ports: int) -> str:
    """The first three bytes of loopback addresses on which these ports, and those of an agent, are free."""
    for _ in range(100):
        start = f"127.{random.randint(10, 250)}.{random.randint(0, 250)}."
        try:
            for port in [*ports, *PORTS]:
                with socket.socket() as probe:
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    probe.bind((start + "1", port))
            return start
        except OSError as error:
            reason = f"port {port}: {error}"
    raise SystemExit(f"no loopback address is free for the run: {reason}")


class Agent(Process):
    """A server if its address is among `servers`, else a client agent. The directory's name is the node's."""

    def __init__(
        self, program: str, directory: Path, ip: str, servers: list[str], settings: Mapping[str, object] | None = None
    ) -> None:
        self.ip = ip
        directory.mkdir()
        config = directory / "settings.json"
        config.write_text(json.dumps({"performance": {"raft_multiplier": 1}, **(settings or {})}))
        words = [program, "agent", f"-config-file={config}", f"-data-dir={directory / 'data'}"]
        words += [f"-node={directory.name}", f"-bind={ip}", f"-client={ip}", "-retry-interval=1s"]
        words += [f"-retry-join={server}" for server in servers]
        if ip in servers:
            words += ["-server", f"-bootstrap-expect={len(servers)}"]
        super().__init__(directory, words)

    def leader(self) -> str:
        """The address of the Raft leader; empty if this agent knows none."""
        self.runs()
        address: str = json.loads(get(self.ip, 8500, "/v1/status/leader"))
        return address.partition(":")[0]
