"""The rules of an election, with the cases that the demonstration does not reach."""

import unittest

from election import Gtid, Primary, Vote, winner

PREVIOUS = Primary(1, "10.0.0.11", 3306, {"2": 50})


def vote(server_id: int, sequence: int, complete: bool = True) -> Vote:
    return Vote(7, server_id, sequence, complete)


class Election(unittest.TestCase):
    def test_the_first_election_needs_all_hosts(self) -> None:
        self.assertIsNone(winner([vote(1, 0), vote(2, 0)], 3, None))
        self.assertEqual(winner([vote(1, 0, False), vote(2, 0, False), vote(3, 9, False)], 3, None), 3)

    def test_all_hosts_but_one_must_vote(self) -> None:
        self.assertIsNone(winner([vote(2, 60)], 3, PREVIOUS))
        self.assertIsNone(winner([vote(1, 60)], 3, PREVIOUS))
        self.assertIsNone(winner([vote(2, 60), vote(3, 60), vote(4, 60)], 5, PREVIOUS))
        self.assertEqual(winner([vote(2, 60), vote(3, 61)], 3, PREVIOUS), 3)

    def test_a_restarted_replica_counts_only_beside_the_previous_primary(self) -> None:
        self.assertIsNone(winner([vote(2, 60), vote(3, 60, False)], 3, PREVIOUS))
        self.assertEqual(winner([vote(1, 61, False), vote(3, 60, False)], 3, PREVIOUS), 1)

    def test_the_previous_primary_wins_a_tie(self) -> None:
        self.assertEqual(winner([vote(1, 60), vote(3, 60)], 3, Primary(3, "10.0.0.13", 3306, {})), 3)

    def test_a_transaction_outside_the_history_is_a_divergence(self) -> None:
        for position in (Gtid(0, 0), Gtid(2, 50), Gtid(1, 51)):
            self.assertTrue(PREVIOUS.includes(position))
        for position in (Gtid(2, 51), Gtid(3, 1)):
            self.assertFalse(PREVIOUS.includes(position))
