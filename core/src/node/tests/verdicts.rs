//! No verdict without evidence: who carries a name that others hold at another address, and who is forced to leave and
//! lives.

use super::*;
use crate::event::ShutDownReason;
use crate::snapshot::Restored;
use crate::testing::like_serf;

/// As Go's members are.
fn go() -> Config {
    like_serf(Options::lan())
}

impl Wire {
    /// The address that `observer` has for a name, if it shows it as alive.
    fn address(&self, observer: usize, name: &str) -> Option<SocketAddr> {
        let member = self.node(observer).member(self.pool.find(name)?, &self.pool)?;
        (member.status == MemberStatus::Alive).then(|| member.profile.socket_addr())
    }

    /// Who runs and was not stopped by itself.
    fn lives(&self, node: usize) -> bool {
        let stopped = self.events.iter().any(|(from, event)| {
            *from == node && matches!(event, Event::ShutDown(ShutDownReason::NameConflict { .. }))
        });
        self.nodes[node].is_some() && !stopped
    }

    /// Runs until all that live show `name` alive at the address of `node`, and says how many seconds that took.
    fn until_known(&mut self, name: &str, node: usize, limit: u64) -> u64 {
        for second in 0..limit {
            let live: Vec<usize> = (0..self.nodes.len()).filter(|&node| self.lives(node)).collect();
            if live.iter().all(|&observer| self.address(observer, name) == Some(addr(node))) {
                return second;
            }
            self.run(seconds(1));
        }
        panic!("{name} is not known at the address of node {node} after {limit} s");
    }

    /// Starts a node as the last one, with other settings than the rest.
    fn start_like(&mut self, config: &Config, index: usize, name: &str) {
        let config = Arc::new(traced(config));
        let ours = core::mem::replace(&mut self.config, config);
        self.start_as(index, name);
        self.config = ours;
    }
}

#[test]
fn a_node_started_again_at_a_new_address_keeps_its_name() {
    for (members, limit) in [(2, 8), (3, 8), (5, 8), (9, 8)] {
        let mut wire = cluster(Options::lan(), members);
        let name = format!("n{}", members - 1);
        wire.crash(members - 1);
        wire.start_as(members, &name);
        wire.join(members, &[0]);
        wire.until_known(&name, members, limit);
        wire.run(seconds(120));
        assert!(wire.lives(members));
        assert_eq!(wire.until_known(&name, members, 1), 0, "and it stays so");
    }
}

#[test]
fn the_longer_a_node_was_away_the_sooner_its_new_address_is_known() {
    // Alive, suspected, declared dead and reaped.
    for away in [1, 3, 6, 12, 25, 90] {
        let mut wire = cluster(Options::lan(), 5);
        wire.crash(4);
        wire.run(seconds(away));
        wire.start_as(5, "n4");
        wire.join(5, &[0]);
        wire.until_known("n4", 5, 10);
    }
}

#[test]
fn two_of_five_that_move_at_once_are_both_known_again() {
    let mut wire = cluster(Options::lan(), 5);
    wire.crash(3);
    wire.crash(4);
    wire.start_as(5, "n3");
    wire.start_as(6, "n4");
    wire.join(5, &[0]);
    wire.join(6, &[0]);
    // Neither hears the farewell of the other: it has to find the old address dead.
    let took = [wire.until_known("n3", 5, 90), wire.until_known("n4", 6, 90)];
    assert!(took.iter().sum::<u64>() < 15, "nobody confirms that, and it does not wait: {took:?}");
}

#[test]
fn a_node_may_move_while_the_others_are_asked_and_move_back() {
    let mut wire = cluster(Options::lan(), 5);
    wire.crash(4);
    wire.start_as(5, "n4");
    wire.join(5, &[0]);
    wire.run(seconds(1));
    wire.crash(5);
    wire.start_as(6, "n4");
    wire.join(6, &[0]);
    wire.until_known("n4", 6, 10);
    wire.crash(6);
    wire.start(4, 2);
    wire.join(4, &[0]);
    wire.until_known("n4", 4, 10);
}

#[test]
fn a_running_node_whose_machine_gets_another_address_moves() {
    for settings in [Config::from(Options::lan()), go()] {
        let mut wire = cluster(settings, 5);
        // The same node, at the place of a sixth.
        let node = wire.nodes[4].take();
        wire.nodes.push(node);
        let mut cx = Cx { now: wire.now, pool: &mut wire.pool, out: &mut wire.out };
        wire.nodes[5].as_mut().expect("it moved").move_to(addr(5), &mut cx);
        wire.drain(5);
        wire.until_known("n4", 5, 4);
        wire.run(seconds(120));
        assert_eq!(wire.until_known("n4", 5, 1), 0, "and it stays so");
    }
}

#[test]
fn members_with_the_rules_of_go_learn_the_new_address_too() {
    let mut wire = cluster(go(), 5);
    wire.crash(4);
    wire.start_like(&Options::lan().into(), 5, "n4");
    wire.join(5, &[0]);
    wire.until_known("n4", 5, 10);
}

#[test]
fn of_two_clones_that_meet_one_stays() {
    for rival in [Options::lan().into(), go()] {
        for others in 1..4 {
            // The clone of the first node joins by it, or by somebody who knows it.
            for seed in 0..others {
                let mut wire = cluster(Options::lan(), others);
                wire.start_like(&rival, others, "n0");
                wire.join(others, &[seed]);
                wire.run(seconds(60));
                assert!(wire.lives(0), "{others} members, seed {seed}");
                assert!(!wire.lives(others), "{others} members, seed {seed}");
            }
        }
    }
}

#[test]
fn of_three_clones_that_meet_one_stays() {
    for third_at in [0, 1, 2, 4, 6, 9] {
        let mut wire = cluster(Options::lan(), 1);
        wire.start_as(1, "n0");
        wire.join(1, &[0]);
        wire.run(seconds(third_at));
        wire.start_as(2, "n0");
        wire.join(2, &[1, 0]);
        wire.run(seconds(60));
        let alive = (0..3).filter(|&node| wire.lives(node)).count();
        assert!(alive >= 1, "the third came after {third_at} s");
    }
}

#[test]
fn who_lives_is_alive_again_after_a_forced_leave() {
    for members in [2, 3, 9] {
        for (from, subject) in [(0, 1), (1, 0), (0, 0)] {
            for prune in [false, true] {
                let mut wire = cluster(Options::lan(), members);
                for _twice in 0..2 {
                    let name = format!("n{subject}").into();
                    wire.command(from, Command::ForceLeave { name, prune });
                }
                wire.run(seconds(3));
                let shown: Vec<_> = (0..members).map(|node| wire.status(node, subject)).collect();
                assert!(
                    shown.iter().all(|s| *s == Some(MemberStatus::Alive)),
                    "{members}: {shown:?}"
                );
                assert_eq!(wire.last_result(), Ok(Reply::LeaveForced));
            }
        }
    }
}

#[test]
fn a_forced_leave_as_old_as_the_join_it_crosses_is_refuted() {
    let mut wire = Wire::new(Options::lan(), 2);
    wire.join(1, &[0]);
    // States are exchanged, and the join intent is not there yet.
    while wire.status(0, 1).is_none() {
        wire.run(Duration::from_millis(1));
    }
    wire.command(0, Command::ForceLeave { name: "n1".into(), prune: false });
    wire.run(seconds(3));
    assert_eq!(wire.status(0, 1), Some(MemberStatus::Alive));
}

#[test]
fn who_did_not_hear_that_it_was_forced_out_refutes_it_later() {
    let mut wire = cluster(Options { snapshot: true, ..Options::lan() }, 3);
    // Forced out by somebody who sees it down, it is up again before anybody has declared it failed.
    wire.crash(2);
    wire.command(0, Command::ForceLeave { name: "n2".into(), prune: false });
    wire.run(seconds(2));
    let members = [0, 1].map(|node| (format!("n{node}").into(), addr(node).to_string().into()));
    let restored = Restored { members: members.into(), ..Restored::default() };
    let me = Identity::new("n2", addr(2)).expect("valid");
    let mut cx = Cx { now: wire.now, pool: &mut wire.pool, out: &mut wire.out };
    let node = Node::restore(Arc::clone(&wire.config), &me, [99; 32], &restored, &mut cx);
    wire.nodes[2] = Some(node);
    wire.drain(2);
    wire.run(seconds(3));
    assert!(wire.everybody_shows(2, Some(MemberStatus::Alive)));
}

#[test]
fn a_node_that_cannot_send_accuses_nobody() {
    let mut wire = cluster(Options::lan(), 3);
    wire.crash(1);
    wire.crash(2);
    for _ in 0..600 {
        wire.run(Duration::from_millis(100));
        wire.nodes[0].as_mut().expect("running").ping_unsent();
    }
    assert_eq!([1, 2].map(|node| wire.status(0, node)), [Some(MemberStatus::Alive); 2]);
    // The network is back, and it finds out.
    wire.run(seconds(60));
    assert_eq!([1, 2].map(|node| wire.status(0, node)), [Some(MemberStatus::Failed); 2]);
}

#[test]
fn a_member_without_a_route_is_suspected_once_relays_cannot_reach_it_either() {
    let mut wire = cluster(Options::lan(), 3);
    wire.run(seconds(5));
    wire.crash(2);
    let ghost = wire.pool.find("n2").expect("a member");
    for _ in 0..30_000 {
        wire.traces.clear();
        wire.run(Duration::from_millis(1));
        for (node, trace) in &wire.traces {
            if matches!(trace, Trace::ProbeStarted { target, .. } if *target == ghost) {
                wire.nodes[*node].as_mut().expect("running").ping_unsent();
            }
        }
    }
    assert!(wire.everybody_shows(2, Some(MemberStatus::Failed)));
}
