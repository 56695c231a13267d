"""Gives the local server the role that the lock in Consul implies."""

from dataclasses import dataclass

from coordination import Consul, View
from database import Account, Database, position_of
from election import Primary, Vote, winner


@dataclass(frozen=True)
class Role:
    description: str
    tag: str | None = None


class Roles:
    """The state that belongs to one run of the local server. A restart of the server starts it anew."""

    def __init__(self, consul: Consul, hosts: int, account: Account, started: float) -> None:
        self.consul, self.hosts, self.account, self.started = consul, hosts, account, started
        self.followed: int | None = None  # the term whose primary the server replicates from
        self.target: int | None = None  # the position of that primary when replication began
        self.complete = False  # see `Vote.complete`

    def step(self, database: Database, view: View) -> Role:
        primary = view.primary if view.held else None
        if primary and primary.server_id == database.server_id:
            database.promote()
            self.complete = True
            return Role("primary", "primary")
        database.demote()
        if primary and self.followed == view.term:
            return self.replicate(database, primary)
        self.followed = None
        if not database.detach():
            return Role("applying the relay log")
        if database.replication().get("Slave_SQL_Running") == "No":
            self.complete = False  # The relay log may hold transactions that were never applied.
        if view.primary and not view.primary.includes(database.position()):
            return Role("diverged: has transactions that the primary lacks; rebuild this host")
        if not primary:
            return self.elect(database, view)
        database.follow(primary, self.account)
        self.followed, self.target = view.term, None
        return self.replicate(database, primary)

    def replicate(self, database: Database, primary: Primary) -> Role:
        status = database.replication()
        if status.get("Slave_IO_Running") != "Yes" or status.get("Slave_SQL_Running") != "Yes":
            error = status.get("Last_SQL_Error") or status.get("Last_IO_Error") or "no error"
            return Role(f"not replicating from {primary.address}: {error}")
        if self.target is None:
            self.target = position_of(primary, self.account)
        if self.target is None or database.position().sequence < self.target:
            return Role(f"catching up with {primary.address}")
        self.complete = True
        return Role(f"replica of {primary.address}", "replica")

    def elect(self, database: Database, view: View) -> Role:
        vote = Vote(view.term, database.server_id, database.position().sequence, self.complete)
        if vote not in view.votes:
            self.consul.vote(vote)
        elif winner(view.votes, self.hosts, view.primary) == database.server_id:
            _, address = self.consul.member()
            self.consul.acquire(view.term, Primary(database.server_id, address, database.port, database.history()))
        return Role(f"waiting for an election, at sequence number {vote.sequence}")
