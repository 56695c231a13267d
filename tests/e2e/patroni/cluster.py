"""Nodes of PostgreSQL that Patroni runs."""

import json
import os
import pwd
import secrets
import signal
import subprocess
import time
from pathlib import Path

from queries import get
from rights import PATRONI

SCOPE = "orders"
PORTS = [5432, 8008]
PASSWORD = secrets.token_hex(16)


class Node:
    """PostgreSQL, run by Patroni, which asks the agent of its own address."""

    def __init__(self, patroni, postgres, directory, ip):
        self.patroni, self.ip, self.directory, self.data = patroni, ip, directory, directory / "data"
        directory.mkdir(mode=0o700)
        settings = directory / "patroni.yml"
        # JSON is YAML, too.
        settings.write_text(json.dumps(self.settings(postgres)))
        self.identity = {}
        if os.geteuid() == 0:
            # PostgreSQL refuses to run as root. Debian's package makes this user.
            user = pwd.getpwnam("postgres")
            self.identity = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
            for path in (directory, settings):
                os.chown(path, user.pw_uid, user.pw_gid)
        self.start()

    def settings(self, postgres):
        people = ["superuser", "replication", "rewind"]
        names = dict(zip(people, ["postgres", "replicator", "rewinder"]))
        return {
            "scope": SCOPE,
            "name": self.directory.name,
            "consul": {
                "host": f"{self.ip}:8500",
                "token": PATRONI,
                "register_service": True,
                "service_check_interval": "1s",
            },
            "restapi": {"listen": f"{self.ip}:8008", "connect_address": f"{self.ip}:8008"},
            "bootstrap": {
                "dcs": {
                    "ttl": 20,
                    "loop_wait": 5,
                    "retry_timeout": 5,
                    "synchronous_mode": True,
                    "postgresql": {"use_pg_rewind": True},
                },
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"],
            },
            "postgresql": {
                "listen": f"{self.ip}:5432",
                "connect_address": f"{self.ip}:5432",
                "bin_dir": str(postgres),
                "data_dir": str(self.data),
                "pgpass": str(self.directory / "pgpass"),
                "authentication": {
                    person: {"username": names[person], "password": PASSWORD} for person in people
                },
                "pg_hba": [
                    "host all all 127.0.0.0/8 password",
                    "host replication replicator 127.0.0.0/8 password",
                ],
                "parameters": {"unix_socket_directories": "", "shared_buffers": "16MB"},
            },
        }

    def start(self):
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(
                [self.patroni, str(self.directory / "patroni.yml")],
                cwd=self.directory,
                env={"PATH": os.environ["PATH"]},  # Patroni takes settings from there, too.
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                **self.identity,
            )

    def synchronous(self):
        """Whether it is the replica that the primary waits for."""
        try:
            return bool(get(self.ip, 8008, "/synchronous"))
        except OSError:
            return False

    def kill(self):
        """All at once, as when a machine loses its power."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        # PostgreSQL is in a session of its own. Its processes are those that work in this node's data.
        while found := self.servers():
            for process in found:
                try:
                    os.kill(process, signal.SIGKILL)
                except ProcessLookupError:
                    pass
            time.sleep(0.01)
        self.process.wait()

    def servers(self):
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            try:
                if (process / "cwd").readlink() == self.data:
                    if (process / "exe").readlink().name == "postgres":
                        found.append(int(process.name))
            except OSError:
                pass  # It has ended, or belongs to somebody else.
        return found
