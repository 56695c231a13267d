//! The procedures of the manual that need a cluster to themselves, done right and done wrong. The test below lists all procedures.

use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::faults::LONG_CUT;
use uwasa_sim_search::swarm::cluster::hazards::burst;
use uwasa_sim_search::swarm::cluster::{Size, sides};
use uwasa_sim_search::swarm::document::{table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, MILLISECOND, SECOND};

use super::OPERATIONS_LABEL;
use super::incidents::{AFTERMATH, Incident, SERVERS, cast};
use crate::generate::views::OUTAGE;

pub(super) const TWO_RECOVERIES: &str = "procedure: a second server recovers";

pub(super) const ALL: [Incident; 10] = [
    Incident::new("procedure: an empty server has bootstrap = true", 0, bootstrap_again),
    Incident::new("procedure: growth from one server", 2, grow).with_one_server(),
    Incident::new("procedure: growth is interrupted", 2, grow_badly).with_one_server(),
    Incident::new("procedure: a move without one voter is confirmed", 2, move_two),
    Incident::new("procedure: an outdated server moves", 0, move_outdated),
    Incident::new("procedure: the move of a clone is confirmed", 1, confirm_clone),
    Incident::new("procedure: rollback with the newest server first", 0, roll_back),
    Incident::new(TWO_RECOVERIES, 0, recover_twice),
    Incident::new(OUTAGE, 2, outage),
    Incident::new("incident the server of a client is cut off", 2, cut_under_clients),
];

fn bootstrap_again(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert(OPERATIONS_LABEL);
    let ([host, ..], back) = (cast(dice), at + dice.time(SECOND / 10, 8 * SECOND));
    draft.fault(at, [("crash", host.as_str().into())]);
    draft.fault(
        at + SECOND / 20,
        [("reconfigure", host.as_str().into()), ("bootstrap_expect", whole(1))],
    );
    draft.fault(back, [("replace_server", host.into())]);
    back + AFTERMATH
}

/// Starts two new servers, and returns when the first has got their configuration.
fn grow(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert(OPERATIONS_LABEL);
    let (new, expect) = (texts([name(1), name(2)]), ("bootstrap_expect", whole(3)));
    draft.work(at - SECOND, [("backup", "hourly".into())]);
    draft.fault(0, [("reconfigure", new.clone()), expect.clone()]);
    draft.fault(at, [("add_server", new)]);
    let done = at + dice.time(12 * SECOND, 15 * SECOND);
    draft.fault(done, [("reconfigure", name(0).into()), expect]);
    done + 5 * SECOND
}

/// The first server stops, or cannot be reached, while the others join.
fn grow_badly(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let (from, until) = (at + dice.pick(&[0, 5, 20, 100, 1_000]) * MILLISECOND, at + 8 * SECOND);
    if dice.percent(50) {
        draft.fault(from, [("crash", name(0).into())]);
        draft.fault(until, [("restart", name(0).into())]);
    } else {
        draft.lasting(from, until, [("partition", sides([name(0)], [name(1), name(2)]))]);
    }
    grow(at, dice, size, draft) + 10 * SECOND
}

fn move_two(mut at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert(OPERATIONS_LABEL);
    let (hosts, spares) = (cast(dice), [SERVERS, SERVERS + 1].map(name));
    draft.work(at - 3 * SECOND, [("terminate", texts(&spares))]);
    draft.fault(at, [("crash", texts(&hosts))]);
    for (host, spare) in hosts.iter().zip(&spares) {
        at += dice.time(10 * MILLISECOND, 2 * SECOND);
        draft.fault(at, [("move_disk", host.as_str().into()), ("to", spare.as_str().into())]);
    }
    // They must go on waiting when gossip has given up on the third.
    at += dice.pick(&[0, 20]) * SECOND;
    for spare in spares {
        at += dice.time(SECOND / 10, 6 * SECOND);
        draft.work(at, [("confirm_move", spare.into())]);
    }
    at + AFTERMATH
}

/// A server stops before it has stored that another has left, and returns with a new volume and address.
fn move_outdated(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert(OPERATIONS_LABEL);
    let ([leaver, mover, _], stopped) = (cast(dice), at + 12 * SECOND);
    draft.lasting(at, stopped + SECOND, [("hang_disk", mover.as_str().into())]);
    draft.work(at + 2 * SECOND, [("remove_server", leaver.as_str().into())]);
    draft.work(stopped, [("terminate", mover.as_str().into())]);
    draft.fault(stopped + 2 * SECOND, [("copy_disk", mover.as_str().into())]);
    draft.fault(stopped + dice.time(2 * SECOND, 6 * SECOND), [("restart", leaver.into())]);
    let keys = table([("node", mover.as_str().into()), ("to", "10.200.0.1:7946".into())]);
    draft.fault(stopped + 4 * SECOND, [("move", keys.into())]);
    if dice.percent(70) {
        draft.work(stopped + dice.time(7 * SECOND, 15 * SECOND), [("confirm_move", mover.into())]);
    }
    stopped + AFTERMATH
}

/// The original still runs.
fn confirm_clone(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let ([original, other, _], copy) = (cast(dice), name(SERVERS));
    draft.fault(at, [("clone_disk", original.into()), ("to", copy.as_str().into())]);
    draft.work(at + dice.pick(&[1, 10, 100, 2_000]) * MILLISECOND, [("confirm_move", copy.into())]);
    if dice.percent(50) {
        // Then no leader adds the clone before it has read the confirmation.
        draft.lasting(at - SECOND, at + 8 * SECOND, [("hang_disk", texts(["leader", &other]))]);
    }
    at + AFTERMATH
}

fn roll_back(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    draft.labels.extend([OPERATIONS_LABEL, super::operations::DATA_LOSS]);
    let (hosts, end) = (cast(dice), at + 7 * SECOND);
    burst("put", SECOND / 5, (at, end), size, draft);
    let mut taken = end;
    for host in &hosts {
        taken -= dice.time(SECOND / 10, 2 * SECOND);
        draft.lasting(taken, end + SECOND, [("roll_back_disk", host.as_str().into())]);
    }
    draft.fault(end, [("crash", texts(&hosts))]);
    let [newest, second, last] = hosts;
    let (second, last) = if dice.percent(50) { (second, last) } else { (last, second) };
    draft.fault(end + 2 * SECOND, [("restart", texts([newest, second]))]);
    draft.fault(end + 10 * SECOND, [("restart", last.into())]);
    end + 18 * SECOND
}

/// The operator runs the command on each survivor, and empties the second only later.
fn recover_twice(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    draft.labels.insert(OPERATIONS_LABEL);
    let (hosts, second) = (cast(dice), at + dice.time(10 * SECOND, 15 * SECOND));
    draft.fault(at, [("crash", texts(&hosts))]);
    for (at, host) in [at + SECOND, second].into_iter().zip(&hosts) {
        draft.work(at, [("recover", host.as_str().into()), ("restart", false.into())]);
        draft.fault(at + SECOND, [("restart", host.as_str().into())]);
    }
    draft.fault(second + 10 * SECOND, [("replace_server", texts(&hosts[1..]))]);
    second + AFTERMATH
}

/// The servers lose their quorum, and then a host with an instance dies, which only gossip can tell the readers of a view.
fn outage(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let (hosts, until) = (cast(dice), at + dice.time(24 * SECOND, 30 * SECOND));
    draft.fault(at, [("crash", texts(&hosts[..dice.pick(&[2, SERVERS])]))]);
    draft.fault(at + dice.time(0, 3 * SECOND), [("crash", name(SERVERS).into())]);
    draft.fault(until, [("restart", "down".into())]);
    until
}

/// Beside other faults, the deadline for the clients of that server would keep restarting.
fn cut_under_clients(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let [one, others @ ..] = cast(dice);
    draft.lasting(at, at + LONG_CUT, [("partition", sides([one], others))]);
    at + LONG_CUT
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use uwasa_sim_search::swarm::Bounds;

    use crate::generate::generate_cluster;

    /// For each procedure of operations.md and outage-recovery.md, the label of a scenario that follows it, and of one that does not.
    const PROCEDURES: [[&str; 2]; 16] = [
        ["start cold", "procedure: an empty server has bootstrap = true"],
        ["fault server added", "incident servers behind a firewall"],
        ["procedure: growth from one server", "procedure: growth is interrupted"],
        ["work server removed", "work force-leave of a server"],
        ["work dead peer removed", "work live peer removed"],
        ["work leadership transfer", "incident transfer to a lost server"],
        ["work rolling update with waits", "work rolling update without waits"],
        ["operation: plain stop", "operation: stop with a leave"],
        ["operation: new names", "operation: the originals of moved servers boot"],
        [
            "procedure: a move without one voter is confirmed",
            "procedure: the move of a clone is confirmed",
        ],
        ["fault server replaced", "incident rolled-back disk"],
        ["incident quorum lost", "operation: recovery at the wrong time"],
        ["incident dead voter replaced", "fault replaced voter returns"],
        ["work restore in a new cluster", "incident restore loses its leader"],
        ["procedure: rollback with the newest server first", "operation: rollback of all servers"],
        ["work diverged server repaired", "work repair from the diverged server"],
    ];

    #[test]
    fn each_procedure_is_drawn_right_and_wrong_in_one_percent_of_the_seeds() {
        const SEEDS: u64 = 4_000;
        let mut counts = BTreeMap::<_, u64>::new();
        for seed in 0..SEEDS {
            let labels = generate_cluster(seed, &Bounds::default()).labels;
            labels.into_iter().for_each(|label| *counts.entry(label).or_default() += 1);
        }
        let others = ["procedure: an outdated server moves", super::OUTAGE];
        let all = PROCEDURES.as_flattened().iter().chain(&others);
        let shares = all.map(|label| (label, counts.get(label).copied().unwrap_or(0)));
        assert_eq!(Vec::from_iter(shares.filter(|it| it.1 < SEEDS / 100)), []);
    }
}
