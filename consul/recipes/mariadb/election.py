"""The rules for who may become primary. No I/O.

An acknowledged transaction is on the primary and on at least one replica. So the votes of all hosts but one include a host
that has it, and the highest position among them has them all. A host votes only after it has stopped accepting writes and
receiving from the primary, so the same votes also prove that the old primary cannot acknowledge another transaction.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Gtid:
    server_id: int
    sequence: int


@dataclass(frozen=True)
class Primary:
    """The value of the lock. It stays when the lock is released."""

    server_id: int
    address: str
    port: int
    # The last sequence number of each server id that this primary had at its promotion. JSON keys are strings.
    history: dict[str, int]

    def includes(self, position: Gtid) -> bool:
        """False for a host that has diverged: it has a transaction, never acknowledged, that this primary lacks."""
        return position.server_id == self.server_id or position.sequence <= self.history.get(str(position.server_id), 0)


@dataclass(frozen=True)
class Vote:
    term: int  # the ModifyIndex of the released lock
    server_id: int
    sequence: int
    # A restart discards the relay log. Until it has caught up again, a replica may lack what it has acknowledged.
    complete: bool


def winner(votes: list[Vote], hosts: int, previous: Primary | None) -> int | None:
    """The server id that may take the lock, if these votes of one term are enough."""
    if previous is None:
        enough = len(votes) >= hosts
    elif any(vote.server_id == previous.server_id for vote in votes):
        enough = len(votes) >= hosts - 1
    else:
        enough = sum(vote.complete for vote in votes) >= hosts - 1
    if not enough:
        return None
    incumbent = previous.server_id if previous else None
    return max(votes, key=lambda vote: (vote.sequence, vote.server_id == incumbent, -vote.server_id)).server_id
