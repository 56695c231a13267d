//! Incidents that lead to states which independent faults reach too seldom, or leave before a deadline has passed.

use toml::Value;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::cluster::hazards::{all_servers, burst};
use uwasa_sim_search::swarm::cluster::{FREQUENT_SNAPSHOTS, Size, sides};
use uwasa_sim_search::swarm::document::{span, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, MILLISECOND, SECOND};

use super::incidents::{AFTERMATH, Incident, SERVERS, cast};
use crate::generate::acl::RACES;

/// With their weights. Races are won only now and then, so they come more often.
pub(super) const ALL: [(u64, Incident); 7] = [
    (1, Incident::new("incident transfer to a lost server", 0, failed_transfer)),
    (2, Incident::new("incident restore loses its leader", 0, interrupted_restore)),
    (1, Incident::new("incident sole voter with a full disk", 0, full_disk).with_one_server()),
    (1, Incident::new("incident dead voter replaced", 1, replacement)),
    (2, Incident::new("incident snapshot transfer stalls", 0, stalled_snapshot)),
    (1, Incident::new("incident watched server cut off", 0, watched_cut)),
    (2, Incident::new(RACES, 0, token_races)),
];

/// The target never gets the request to take over.
fn failed_transfer(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let until = at + dice.time(3 * SECOND, 5 * SECOND);
    draft.lasting(at, until, [(dice.pick(&["partition", "pause"]), "follower".into())]);
    draft.work(at, [("transfer_leader", "follower".into())]);
    until
}

/// The followers have a step, but the leader never learns that, so its agent repeats the step.
fn interrupted_restore(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let sync = 100 * MILLISECOND;
    let cut = at + dice.time(2 * sync, 5 * sync);
    let until = cut + dice.time(3 * SECOND, 4 * SECOND);
    draft.work(at - SECOND, [("backup", "hourly".into())]);
    draft.lasting(at, cut, [("slow_disk", "followers".into()), ("sync", span(sync))]);
    draft.work(at, [("restore", "hourly".into())]);
    draft.lasting(cut, until, [("partition", sides(["leader"], ["followers"]))]);
    until
}

fn full_disk(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let until = at + dice.time(12 * SECOND, 15 * SECOND);
    draft.lasting(at, until, [("fill_disk", all_servers(size))]);
    if dice.percent(40) {
        let every = span(10 * MILLISECOND);
        draft.fault(at + 2 * SECOND, [("restart", all_servers(size)), ("every", every)]);
    }
    burst("put", SECOND / 5, (at, until), size, draft);
    burst("read", SECOND / 5, (at - SECOND, until), size, draft);
    until
}

fn replacement(at: Nanos, dice: &mut Dice, _: Size, draft: &mut Draft) -> Nanos {
    let added = at + dice.time(10 * SECOND, 13 * SECOND);
    draft.fault(at, [("crash", dice.pick(&["follower", "follower", "leader"]).into())]);
    draft.fault(added, [("add_server", name(SERVERS).into())]);
    added + 3 * SECOND
}

/// Writes for a second, so that a server that is away needs a snapshot.
fn compact(at: Nanos, size: Size, draft: &mut Draft) {
    draft.labels.insert(FREQUENT_SNAPSHOTS);
    burst("put", SECOND / 10, (at, at + SECOND), size, draft);
}

/// A follower is killed while the chunks wait for its Raft thread. The leader stays.
fn stalled_snapshot(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let ([lagging, ..], back, batch) = (cast(dice).map(Value::from), at + 4 * SECOND, SECOND / 2);
    let killed = back + dice.time(2 * batch, 3 * batch);
    draft.fault(at, [("crash", lagging.clone())]);
    compact(back - 2 * SECOND, size, draft);
    draft.fault(back, [("restart", lagging.clone())]);
    let busy = [("busy_raft", lagging.clone()), ("batch", span(batch))];
    draft.lasting(back + 1_000, killed + batch, busy);
    draft.fault(killed, [("restart", lagging), ("every", span(10 * MILLISECOND))]);
    killed + AFTERMATH
}

/// The cut outlasts `rpc_hold_timeout`. The watched key changes only during it, so only the snapshot can wake a stale query.
fn watched_cut(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let (changed, until) = (at + 5 * SECOND, at + dice.time(14 * SECOND, 17 * SECOND));
    let (from, clients) = (("from", all_servers(size)), ("clients", whole(SERVERS as u64)));
    for mode in ["stale", dice.pick(&["default", "consistent"])] {
        let (watch, mode, every) =
            (("watch", "quiet".into()), ("mode", mode.into()), ("every", span(SECOND / 5)));
        draft.work(at - 2 * SECOND, [watch, mode, every, from.clone(), clients.clone()]);
    }
    draft.lasting(at, until, [("partition", sides(["leader"], ["followers"]))]);
    let (length, every) = (("for", span(SECOND)), ("every", span(SECOND / 2)));
    draft.work(changed, [("put", "quiet".into()), length, every, from, clients]);
    compact(changed + 2 * SECOND, size, draft);
    until + AFTERMATH
}

/// Slow commits leave time to use a token whose deletion is in the log. Then a follower lacks the new tokens.
fn token_races(at: Nanos, dice: &mut Dice, size: Size, draft: &mut Draft) -> Nanos {
    let sync = dice.time(20 * MILLISECOND, 40 * MILLISECOND);
    let until = at + 120 * sync;
    draft.lasting(at, until, [("slow_disk", all_servers(size)), ("sync", span(sync))]);
    draft.lasting(until - SECOND, until, [("hang_disk", "follower".into())]);
    let (from, clients) = (("from", all_servers(size)), ("clients", whole(6)));
    let every = ("every", span(2 * MILLISECOND));
    draft.work(at, [("tokens", "t".into()), ("until", span(until)), every, from, clients]);
    until
}
