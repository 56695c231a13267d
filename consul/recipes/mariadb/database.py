"""The local MariaDB server: its position, and the statements that change its role."""

import contextlib
import os
import pwd
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from typing import Any

import pymysql
from election import Gtid, Primary

TIMEOUT = 4  # seconds for a statement
NO_SUCH_THREAD = 1094
# The settings of failover.cnf without which an acknowledged transaction can be lost.
REQUIRED = [
    "@@log_bin",
    "@@log_slave_updates",
    "@@gtid_strict_mode",
    "@@sync_binlog = 1",
    "@@innodb_flush_log_at_trx_commit = 1",
    "@@rpl_semi_sync_master_wait_no_slave",
    "@@rpl_semi_sync_master_timeout >= 1000000000000",
    "@@rpl_semi_sync_master_wait_point = 'AFTER_COMMIT'",
    "@@rpl_semi_sync_slave_enabled",
]


@dataclass(frozen=True)
class Account:
    """The account that replicas use on the primary."""

    user: str
    password: str


def gtids(text: str) -> list[Gtid]:
    triples = [[int(number) for number in gtid.split("-")] for gtid in text.split(",") if gtid]
    if any(domain for domain, _, _ in triples):
        raise SystemExit(f"only GTID domain 0 is supported, and the server has {text}")
    return [Gtid(server_id, sequence) for _, server_id, sequence in triples]


def position_of(primary: Primary, account: Account) -> int | None:
    """The last sequence number of the primary, or None if it does not answer."""
    try:
        with pymysql.connect(
            host=primary.address, port=primary.port, user=account.user, password=account.password,
            connect_timeout=1, read_timeout=1,
        ) as connection, connection.cursor() as cursor:
            cursor.execute("SELECT @@gtid_current_pos")
            return max((gtid.sequence for gtid in gtids(cursor.fetchall()[0][0])), default=0)
    except pymysql.MySQLError:
        return None


class Database:
    """A connection over the Unix socket, as the account that has the name of this process's user."""

    def __init__(self, socket: str) -> None:
        self.socket = socket
        self.connection = pymysql.connect(
            unix_socket=socket, user=pwd.getpwuid(os.geteuid()).pw_name, autocommit=True, read_timeout=TIMEOUT,
            cursorclass=pymysql.cursors.DictCursor,
        )
        if unmet := [condition for condition in REQUIRED if not self.value(condition)]:
            raise SystemExit(f"MariaDB lacks settings of failover.cnf: {', '.join(unmet)}")
        self.server_id: int = self.value("@@server_id")
        self.port: int = self.value("@@port")
        self.started: float = self.value(
            "UNIX_TIMESTAMP() - VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'UPTIME'"
        )

    def run(self, statement: str, *arguments: object) -> list[dict[str, Any]]:
        with self.connection.cursor() as cursor:
            cursor.execute(statement, arguments or None)
            return list(cursor.fetchall())

    def value(self, expression: str, *arguments: object) -> Any:
        (value,) = self.run(f"SELECT {expression}", *arguments)[0].values()
        return value

    def position(self) -> Gtid:
        return next(iter(gtids(self.value("@@gtid_current_pos"))), Gtid(0, 0))

    def history(self) -> dict[str, int]:
        return {str(gtid.server_id): gtid.sequence for gtid in [*gtids(self.value("@@gtid_binlog_state")), self.position()]}

    def replication(self) -> dict[str, Any]:
        """The replica status; empty on a server that has no primary."""
        return next(iter(self.run("SHOW SLAVE STATUS")), {})

    def promote(self) -> None:
        if self.value("@@read_only = 0 AND @@rpl_semi_sync_master_enabled"):
            return
        self.run("STOP SLAVE")
        self.run("RESET SLAVE ALL")
        self.run("SET GLOBAL rpl_semi_sync_master_enabled = ON")
        self.run("SET GLOBAL read_only = OFF")

    def demote(self) -> None:
        """Makes the server read-only. A client whose commit waits for a replica loses its connection."""
        if self.value("@@read_only AND NOT @@rpl_semi_sync_master_enabled"):
            return
        # Setting read_only blocks new writes and waits for running ones, which end only when they are killed.
        other = Database(self.socket)
        with other.connection, ThreadPoolExecutor(1) as pool:
            spared = other.value("CONNECTION_ID()")
            setting = pool.submit(other.run, "SET GLOBAL read_only = ON")
            while wait([setting], timeout=0.05).not_done:
                self.kill_clients(spared)
            setting.result()
        self.kill_clients(spared)
        # This reports success to every commit that still waits, so it comes last.
        self.run("SET GLOBAL rpl_semi_sync_master_enabled = OFF")

    def kill_clients(self, spared: int) -> None:
        clients = self.run(
            "SELECT ID FROM information_schema.PROCESSLIST WHERE ID NOT IN (CONNECTION_ID(), %s)"
            " AND USER <> 'system user' AND COMMAND NOT IN ('Binlog Dump', 'Daemon')",
            spared,
        )
        for client in clients:
            try:
                self.run("KILL CONNECTION %s", client["ID"])
            except pymysql.MySQLError as error:
                if error.args[0] != NO_SUCH_THREAD:
                    raise

    def detach(self) -> bool:
        """Stops receiving from the primary. True once the relay log is applied, or if nothing applies it."""
        if self.replication().get("Slave_IO_Running", "No") != "No":
            self.run("STOP SLAVE IO_THREAD")
        status = self.replication()
        if status.get("Slave_SQL_Running") != "Yes":
            return True
        return bool(self.value("MASTER_GTID_WAIT(%s, 0.5) = 0", status["Gtid_IO_Pos"]))

    def follow(self, primary: Primary, account: Account) -> None:
        """Starts to replicate. This discards the relay log, so `detach` must have returned True."""
        self.run("STOP SLAVE")
        self.run("SET GLOBAL gtid_slave_pos = %s", self.value("@@gtid_current_pos"))
        self.run(
            "CHANGE MASTER TO MASTER_HOST = %s, MASTER_PORT = %s, MASTER_USER = %s, MASTER_PASSWORD = %s,"
            " MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 1",
            primary.address, primary.port, account.user, account.password,
        )
        self.run("START SLAVE")

    def close(self) -> None:
        with contextlib.suppress(pymysql.MySQLError):
            self.connection.close()
