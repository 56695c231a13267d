//! Incidents of several steps in a cluster of three. Each takes the place of the other faults: beside those, its operator
//! would lose data, and the scenario would have to allow that.

use toml::Value;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::hazards::{all_servers, burst};
use uwasa_sim_search::swarm::cluster::{Size, sides};
use uwasa_sim_search::swarm::document::{span, texts};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, MILLISECOND, SECOND};

pub(super) const SERVERS: usize = 3;
const RACK: usize = 4;
/// The cluster has bootstrapped by then.
const EARLIEST: Nanos = 6 * SECOND;
/// Outlasts the deadlines of `membership` and `replication`.
pub(super) const AFTERMATH: Nanos = 22 * SECOND;

/// Adds the steps from this time on, and returns when the calm may begin.
type Steps = fn(Nanos, &mut Dice, Size, &mut Draft) -> Nanos;

#[derive(Clone, Copy)]
pub(super) struct Incident {
    label: &'static str,
    pub(super) servers: usize,
    pub(super) spare: usize,
    add: Steps,
}

pub(super) const ALL: [Incident; 8] = [
    Incident::new("incident cloned disk", 1, clone),
    Incident::new("incident rolled-back disk", 0, roll_back),
    Incident::new("incident servers behind a firewall", SERVERS, firewall),
    Incident::new("incident dead server forced out", 0, force_out),
    Incident::new("incident timeouts half changed", 0, mixed_timeouts),
    Incident::new("incident throttled disks", 0, throttle),
    Incident::new("incident quorum lost", 0, recover),
    Incident::new("incident rack of clients fails", RACK, rack),
];

impl Incident {
    pub(super) const fn new(label: &'static str, spare: usize, add: Steps) -> Self {
        Self { label, servers: SERVERS, spare, add }
    }

    pub(super) const fn with_one_server(self) -> Self {
        Self { servers: 1, ..self }
    }

    pub(super) fn draw(self, dice: &mut Dice, size: Size, draft: &mut Draft) {
        draft.labels.insert(self.label);
        draft.calm = (self.add)(dice.time(EARLIEST, EARLIEST + 3 * SECOND), dice, size, draft);
        if dice.percent(50) {
            // What the incident has left on the disks is read again.
            let all = texts(["leader", "followers"]);
            draft.fault(draft.calm, [("restart", all), ("every", span(10 * MILLISECOND))]);
        }
    }
}

/// The three servers, beginning with any.
pub(super) fn cast(dice: &mut Dice) -> [String; SERVERS] {
    let first = dice.index(SERVERS);
    [0, 1, 2].map(|it| name((first + it) % SERVERS))
}

fn clone(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let ([original, second, third], copy) = (cast(dice), name(SERVERS));
    draft.fault(at, [("clone_disk", original.as_str().into()), ("to", copy.as_str().into())]);
    let until = at + dice.time(0, 8 * SECOND);
    if until > at + 3 * SECOND {
        draft.lasting(at, until, [("partition", sides([original, second], [third, copy]))]);
    }
    until + AFTERMATH
}

fn roll_back(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let until = at + dice.time(SECOND, 6 * SECOND);
    draft.lasting(at, until, [("roll_back_disk", "follower".into())]);
    until + AFTERMATH
}

fn firewall(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let (new, until) =
        (texts((SERVERS..2 * SERVERS).map(name)), at + dice.time(SECOND, 8 * SECOND));
    draft.lasting(at - SECOND, until, [("firewall", new.clone())]);
    draft.fault(at, [("add_server", new)]);
    until
}

/// The command comes while the survivors have no leader.
fn force_out(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let ([dead, stalled, third], forced) = (cast(dice), at + dice.time(8 * SECOND, 12 * SECOND));
    draft.fault(at, [("crash", dead.as_str().into())]);
    let until = forced + dice.time(SECOND, 3 * SECOND);
    draft.lasting(
        forced - 4 * SECOND,
        until,
        [("busy_raft", stalled.into()), ("batch", span(10 * SECOND))],
    );
    let prune = Value::from(dice.percent(75));
    draft.work(forced, [("force_leave", dead.into()), ("from", third.into()), ("prune", prune)]);
    until + AFTERMATH
}

/// Only the leader still has the long election timeout when it is cut off.
fn mixed_timeouts(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let ([slow, ..], cut) = (cast(dice), at + dice.time(SECOND, 2 * SECOND));
    let (election, until) = (span(dice.time(3 * SECOND, 5 * SECOND)), cut + 5 * SECOND);
    draft.fault(0, [("reconfigure", slow.as_str().into()), ("election", election)]);
    draft.work(at, [("transfer_leader", slow.into())]);
    draft.lasting(cut, until, [("partition", sides(["leader"], ["followers"]))]);
    burst("put", SECOND / 2, (at, until), size, draft);
    burst("read", SECOND / 5, (at, until), size, draft);
    until
}

fn throttle(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let sync = dice.time(600 * MILLISECOND, 2 * SECOND);
    let until = at + 30 * SECOND + 30 * sync;
    draft.lasting(at, until, [("slow_disk", all_servers(size)), ("sync", span(sync))]);
    if dice.percent(80) {
        draft.fault(at + SECOND, [("crash", "leader".into())]);
    }
    until
}

/// The manual's recovery. Now and then a lost server returns with its data.
fn recover(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let ([survivor, lost @ ..], recovered) = (cast(dice), at + dice.time(SECOND, 8 * SECOND));
    burst("put", 10 * MILLISECOND, (at - SECOND / 10, at), size, draft);
    let struck = if dice.percent(70) { all_servers(size) } else { texts(&lost) };
    draft.fault(at, [("crash", struck)]);
    draft.work(recovered, [("recover", survivor.into())]);
    let back = recovered + dice.time(SECOND, 5 * SECOND);
    draft.fault(back, [(if dice.percent(80) { "replace_server" } else { "restart" }, texts(lost))]);
    back + AFTERMATH
}

/// The leader learns of several members while it still writes the first.
fn rack(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let back = at + dice.time(12 * SECOND, 16 * SECOND);
    draft.fault(at, [("crash", texts((SERVERS..SERVERS + RACK).map(name)))]);
    for host in SERVERS..SERVERS + RACK {
        draft.fault(back + dice.number(0, 10) * MILLISECOND, [("restart", name(host).into())]);
    }
    back + AFTERMATH
}
