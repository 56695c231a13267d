//! Who led a cluster of servers, from when to when.

use uwasa_core::collections::Order as _;

use crate::results::metrics::servers::{Role, ServerHistory, State};

/// A change of the leader, or its loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lead {
    /// Since when, in microseconds.
    pub at: u64,
    /// The server, and the term that it leads in.
    pub leader: Option<(u32, u64)>,
}

/// Who led in a run of this length, in order of time. Never empty. Of two that take themselves for the leader the one with the
/// later term counts. `only`: the others do not.
#[must_use]
pub fn of(servers: &ServerHistory, duration: u64, only: Option<u32>) -> Vec<Lead> {
    let counts =
        |it: &&Role| it.state == State::Leader && only.is_none_or(|only| only == it.server);
    let mut led: Vec<Role> = servers.roles.iter().filter(counts).copied().collect();
    led.order_by_key(|it| (it.from, it.term));
    let mut leads = vec![Lead { at: 0, leader: None }];
    let mut add = |at: u64, leader: Option<(u32, u64)>| {
        if leads.last().is_some_and(|last| last.at == at) {
            leads.pop();
        }
        if leads.last().is_none_or(|last| last.leader != leader) {
            leads.push(Lead { at, leader });
        }
    };
    let mut latest: Option<Role> = None;
    for mut role in led {
        if let Some(before) = latest {
            // An old leader that has not noticed yet, or goes on after a pause.
            if before.term > role.term && before.until > role.from {
                role.from = before.until;
            }
            if role.from >= role.until {
                continue;
            }
            if before.until < role.from {
                add(before.until, None);
            }
        }
        add(role.from, Some((role.server, role.term)));
        latest = Some(role);
    }
    if let Some(last) = latest.filter(|last| last.until < duration) {
        add(last.until, None);
    }
    leads
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(led: &[(u32, u64, u64, u64)]) -> ServerHistory {
        let state = State::Leader;
        let role = |(server, from, until, term)| Role { server, from, until, state, term };
        let roles = led.iter().copied().map(role).collect();
        ServerHistory { count: 3, roles, ..ServerHistory::default() }
    }

    fn told(led: &[(u32, u64, u64, u64)], only: Option<u32>) -> Vec<(u64, Option<u32>)> {
        let leads = of(&history(led), 100, only);
        leads.into_iter().map(|it| (it.at, it.leader.map(|(server, _)| server))).collect()
    }

    #[test]
    fn times_without_a_leader_are_told() {
        assert_eq!(told(&[], None), [(0, None)]);
        assert_eq!(told(&[(0, 0, 100, 2)], None), [(0, Some(0))]);
        let lost = [(0, 5, 20, 2), (1, 30, 60, 3)];
        let all = [(0, None), (5, Some(0)), (20, None), (30, Some(1)), (60, None)];
        assert_eq!(told(&lost, None), all);
        assert_eq!(told(&lost, Some(1)), [(0, None), (30, Some(1)), (60, None)]);
    }

    #[test]
    fn of_two_leaders_the_later_term_counts() {
        let cut_off = [(0, 5, 40, 2), (1, 30, 100, 3)];
        assert_eq!(told(&cut_off, None), [(0, None), (5, Some(0)), (30, Some(1))]);
        let woken = [(0, 5, 20, 2), (1, 30, 100, 3), (0, 50, 51, 2)];
        assert_eq!(told(&woken, None), [(0, None), (5, Some(0)), (20, None), (30, Some(1))]);
    }
}
