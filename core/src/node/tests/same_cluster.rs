//! An automatic rejoin needs evidence that the other side is the same cluster.

use super::rules::{forgetful, quiet};
use super::*;

impl Wire {
    /// The periodic check of a node's seeds, `times` in a row.
    fn check_seeds(&mut self, index: usize, seeds: &[usize], times: usize) {
        let seeds: Vec<_> = seeds.iter().map(|seed| addr(*seed)).collect();
        for _ in 0..times {
            self.commands += 1;
            let mut cx = Cx { now: self.now, pool: &mut self.pool, out: &mut self.out };
            let node = self.nodes[index].as_mut().expect("running");
            node.rejoin_seeds(OpId(self.commands), &seeds, false, &mut cx);
            self.drain(index);
            self.run(seconds(30));
        }
    }

    fn is_member(&self, observer: usize, name: &str) -> bool {
        self.pool.find(name).and_then(|id| self.node(observer).member_status(id))
            == Some(MemberStatus::Alive)
    }
}

/// `nodes` members, of which the last is a seed of `n0` and has left.
fn seed_has_left(nodes: usize) -> Wire {
    let mut wire = quiet(forgetful(true), nodes);
    wire.check_seeds(0, &[nodes - 1], 1);
    wire.command(nodes - 1, Command::Leave);
    wire.run(seconds(10));
    wire.nodes.pop();
    wire
}

#[test]
fn a_reaped_members_name_and_address_in_another_cluster_merge_nothing() {
    for has_company in [true, false] {
        let mut wire = quiet(forgetful(true), 3);
        wire.crash(2);
        wire.run(seconds(600));
        assert_eq!(wire.node(0).dialing().collect::<Vec<_>>(), [(wire.pool.find("n2"), addr(2))]);
        wire.start(2, 2);
        wire.start_as(3, "theirs");
        if has_company {
            wire.join(2, &[3]);
        }
        wire.run(seconds(600));
        assert_eq!(wire.node(0).members_len(), 2);
        assert_eq!(wire.node(0).dialing().count(), 0, "it is not dialed again");
    }
}

#[test]
fn a_retired_seeds_address_in_another_cluster_merges_nothing() {
    for (nodes, name, has_company) in
        [(3, "stranger", true), (3, "stranger", false), (3, "n2", true), (2, "stranger", true)]
    {
        let mut wire = seed_has_left(nodes);
        wire.start_as(nodes - 1, name);
        wire.start_as(nodes, "theirs");
        if has_company {
            wire.join(nodes - 1, &[nodes]);
        }
        wire.check_seeds(0, &[nodes - 1], 30);
        assert_eq!(wire.node(0).alive_len(), nodes - 1, "{name} among {nodes}");
        assert_eq!(wire.node(0).dialing().collect::<Vec<_>>(), [(None, addr(nodes - 1))]);
    }
}

#[test]
fn a_seed_that_returns_alone_is_joined_at_the_second_check() {
    let mut wire = seed_has_left(3);
    wire.start_as(2, "n2");
    wire.check_seeds(0, &[2], 1);
    assert!(!wire.is_member(0, "n2"));
    wire.check_seeds(0, &[2], 2);
    assert!(wire.is_member(0, "n2"));
}

#[test]
fn a_successor_that_answers_before_the_seed_has_failed_is_asked_again() {
    let mut wire = quiet(Options::lan(), 2);
    wire.check_seeds(0, &[1], 1);
    wire.start_as(2, "successor");
    wire.crash(1);
    wire.check_seeds(0, &[2], 2);
    assert!(wire.is_member(0, "successor"));
}

#[test]
fn a_new_address_behind_a_seed_name_is_joined_only_if_both_sides_are_alone() {
    for (has_left, has_company, its_seeds, is_joined) in [
        (true, false, &[2][..], true),
        (true, true, &[2], false),
        (false, false, &[2], false),
        (false, false, &[], false),
        (false, true, &[], false),
    ] {
        let mut wire = if has_left { seed_has_left(2) } else { quiet(Options::lan(), 2) };
        wire.check_seeds(0, &[1], 1);
        wire.nodes.resize_with(2, || None);
        wire.start_as(2, "successor");
        wire.start_as(3, "other");
        wire.join(2, its_seeds);
        if has_company {
            wire.join(3, &[2]);
        }
        wire.check_seeds(0, &[2], 3);
        assert_eq!(wire.is_member(0, "successor"), is_joined, "{has_left} {has_company}");
    }
}

#[test]
fn neither_a_reused_host_name_nor_a_seed_name_that_is_switched_back_merges_two_clusters() {
    let mut wire = quiet(Options::lan(), 3);
    wire.check_seeds(0, &[0], 1);
    wire.crash(2);
    wire.run(seconds(60));
    wire.start_as(3, "n2");
    wire.start_as(4, "green");
    wire.join(4, &[3]);
    for (node, seed) in [(3, 3), (0, 3), (3, 0)] {
        wire.check_seeds(node, &[seed], 2);
    }
    assert_eq!(wire.node(0).alive_len(), 2);
}

#[test]
fn the_only_seed_returns_to_its_cluster_unless_it_has_joined_another() {
    for has_moved_on in [false, true] {
        let mut wire = seed_has_left(3);
        wire.start_as(2, "n2");
        wire.start_as(3, "new");
        wire.join(2, &[2]);
        if has_moved_on {
            wire.join(2, &[3]);
        } else {
            wire.join(3, &[2]);
        }
        wire.run(seconds(1));
        wire.check_seeds(0, &[2], 3);
        assert_eq!(wire.is_member(0, "new"), !has_moved_on);
    }
}

#[test]
fn islands_merge_only_if_each_has_the_other_as_a_seed() {
    let mut wire = Wire::new(Options::lan(), 4);
    wire.join(1, &[0]);
    wire.join(3, &[2]);
    wire.run(seconds(1));
    wire.check_seeds(1, &[0, 2], 3);
    wire.check_seeds(0, &[0, 2], 3);
    assert_eq!(wire.node(0).members_len(), 2);
    wire.check_seeds(2, &[0, 2], 1);
    assert_eq!(wire.node(1).alive_len(), 4);
}

/// `n0` has restarted and found `n1`. Its snapshot also has `n2`, which is in a cluster that knows neither.
fn snapshot_names_a_stranger() -> Wire {
    let mut wire = quiet(Options { snapshot: true, ..Options::lan() }, 2);
    wire.start_as(2, "n2");
    wire.start_as(3, "theirs");
    wire.join(2, &[3]);
    let members = [1, 2].map(|node| (format!("n{node}").into(), addr(node).to_string().into()));
    let restored = Restored { members: members.into(), ..Default::default() };
    // Serf's own first attempts find only the right cluster.
    wire.cut_at = 2;
    let me = Identity::new("n0", addr(0)).expect("valid");
    let mut cx = Cx { now: wire.now, pool: &mut wire.pool, out: &mut wire.out };
    wire.nodes[0] = Some(Node::restore(Arc::clone(&wire.config), &me, [7; 32], &restored, &mut cx));
    wire.drain(0);
    wire.run(seconds(4));
    wire.join(0, &[1]);
    wire.cut_at = 0;
    wire
}

#[test]
fn a_refused_seed_is_asked_again_once_the_snapshot_shows_it_as_a_failed_member() {
    let mut wire = snapshot_names_a_stranger();
    wire.check_seeds(0, &[2], 1);
    assert!(!wire.is_member(0, "n2"));
    wire.check_seeds(0, &[2], 1);
    assert!(wire.is_member(0, "n2"));
}

#[test]
fn the_second_look_at_a_snapshot_does_not_join_a_reused_address() {
    let mut wire = snapshot_names_a_stranger();
    wire.run(seconds(300));
    assert!(wire.is_member(0, "n1") && !wire.is_member(0, "theirs"));
}

#[test]
fn a_replaced_seed_with_company_is_joined_only_if_it_has_the_same_seed_list() {
    for (has_left, our_seeds, its_seeds, is_joined) in [
        (false, &[2][..], &[2][..], true),
        (true, &[2], &[2], false),
        (true, &[2, 3], &[2, 3], true),
        (false, &[2], &[2, 3], false),
        (false, &[2], &[], false),
    ] {
        let mut wire = if has_left { seed_has_left(3) } else { quiet(Options::lan(), 3) };
        wire.nodes.truncate(2);
        wire.run(seconds(60));
        wire.start_as(2, "replacement");
        wire.start_as(3, "new");
        wire.join(2, its_seeds);
        wire.join(3, &[2]);
        wire.run(seconds(1));
        wire.check_seeds(0, our_seeds, 2);
        assert_eq!(wire.is_member(1, "new"), is_joined, "{its_seeds:?}");
    }
}
