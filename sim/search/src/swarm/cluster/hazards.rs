//! Late Raft messages, slow disks, unequal servers, operators' commands, and faults that wait for their moment.

use toml::Value;
use uwasa_sim_scenario::{Nanos, Trigger};

use super::faults::{Kind, damage, role, window};
use super::{Size, sides};
use crate::swarm::document::{share, span, table, texts, whole};
use crate::swarm::draft::{Draft, name};
use crate::swarm::draw::{Dice, MILLISECOND, SECOND};

pub const KINDS: [Kind; 10] = [
    ("fault Raft messages late", 15, 1, late_messages),
    ("fault Raft thread busy", 10, 2, busy),
    ("fault disk slow", 10, 2, slow_disk),
    ("fault server with a slow CPU", 4, 1, slow_cpu),
    ("fault server reconfigured", 10, 2, reconfigure),
    ("work leadership transfer", 12, 3, transfer),
    ("work force-leave of a server", 4, 1, force_leave),
    ("fault aimed at a moment", 35, 2, aimed),
    ("fault damage before an election", 5, 1, damage_then_election),
    ("fault snapshot corrupt", 4, 1, |dice, size, draft| {
        damage("corrupt_snapshot", dice, size, draft)
    }),
];

pub fn all_servers(size: Size) -> Value {
    texts((0..size.servers).map(name))
}

/// Clients on every server, and so on both sides of whatever happens, from `at` to `until`.
pub fn burst(verb: &str, every: Nanos, (at, until): (Nanos, Nanos), size: Size, draft: &mut Draft) {
    let (from, clients) = (all_servers(size), whole(size.servers as u64));
    let (key, until, every) = (texts(["k/a"]), span(until), span(every));
    draft.work(
        at,
        [(verb, key), ("from", from), ("clients", clients), ("until", until), ("every", every)],
    );
}

fn late_messages(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 2 {
        return false;
    }
    let (at, until) = window(dice, draft, 2_000, 8_000);
    let who = if dice.percent(50) { all_servers(size) } else { role(dice, size) };
    let how = dice.number(0, 3);
    let part = if how == 0 { 50_000 } else { dice.pick(&[100_000, 300_000, 600_000]) };
    let up_to = span(dice.pick(&[100, 500, 5_000]) * MILLISECOND);
    let (reconnect, duplicate) =
        (("reconnect", (how == 0).into()), ("duplicate", (how == 1).into()));
    draft.lasting(
        at,
        until,
        [("delay_raft", who), ("share", share(part)), ("up_to", up_to), reconnect, duplicate],
    );
    if dice.percent(60) {
        // Answers that arrive in one batch make the leader join its next messages.
        let batch = span(dice.pick(&[10, 30]) * MILLISECOND);
        draft.lasting(at, at + 2 * SECOND, [("busy_raft", "leader".into()), ("batch", batch)]);
        burst("put", 20 * MILLISECOND, (at, at + 2 * SECOND), size, draft);
    }
    true
}

fn busy(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 2_000, 10_000);
    let batch = span(dice.pick(&[30, 100, 400, 2_000]) * MILLISECOND);
    draft.lasting(at, until, [("busy_raft", role(dice, size)), ("batch", batch)]);
    true
}

fn slow_disk(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 2_000, 15_000);
    let sync = span(dice.pick(&[30, 200, 700, 1_500]) * MILLISECOND);
    draft.lasting(at, until, [("slow_disk", role(dice, size)), ("sync", sync)]);
    true
}

fn slow_cpu(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 2_000, 8_000);
    let cost = span(dice.pick(&[1, 5, 20]) * MILLISECOND);
    let slow = table([("nodes", role(dice, size)), ("per_input", cost)]);
    draft.lasting(at, until, [("slow", Value::Table(slow))]);
    true
}

fn reconfigure(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 2_000, 10_000);
    let who = ("reconfigure", Value::from(name(dice.index(size.servers))));
    let (label, change) = match dice.number(0, 2) {
        1 if size.servers > 2 => {
            if dice.percent(50) {
                draft.fault(until, [who.clone(), ("server", true.into())]);
            }
            ("server becomes a client", ("server", false.into()))
        }
        _ => {
            ("servers with different timeouts", ("election", span(dice.pick(&[1, 3]) * SECOND / 2)))
        }
    };
    draft.labels.insert(label);
    draft.fault(at, [who, change]);
    true
}

fn transfer(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let at = draft.moment(dice, SECOND);
    if size.servers < 2 {
        return false;
    }
    draft.work(at, [("transfer_leader", "follower".into())]);
    let verb = dice.pick(&["put", "read"]);
    burst(verb, 5 * MILLISECOND, (at - 10 * MILLISECOND, at + 50 * MILLISECOND), size, draft);
    true
}

/// A server that has lost entries is needed for the quorum, before any leader can send them again.
fn damage_then_election(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 3 {
        return false;
    }
    let (at, until) = window(dice, draft, 6_000, 9_000);
    let damaged = at + 2 * SECOND;
    draft.lasting(at, damaged, [("hang_disk", "follower".into())]);
    draft.fault(damaged, [("truncate_disk", dice.pick(&["follower", "followers"]).into())]);
    draft.lasting(damaged, until, [("partition", "leader".into())]);
    true
}

/// The server may well be alive.
fn force_leave(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, who) = (draft.moment(dice, SECOND), name(dice.index(size.servers)));
    draft.work(at, [("force_leave", who.into()), ("prune", dice.percent(50).into())]);
    true
}

/// Brings about a moment, and aims a fault at it.
fn aimed(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft, 6_000, 9_000);
    let (when, trigger) = dice.pick(&Trigger::ALL);
    if size.servers < 3
        && !matches!(trigger, Trigger::Snapshot | Trigger::Restart | Trigger::Restore)
    {
        return false;
    }
    let cause = at + SECOND;
    let kill = |who: &str| [("restart", who.into()), ("every", span(10 * MILLISECOND))];
    match trigger {
        Trigger::Election | Trigger::NewLeader => draft.fault(cause, kill("leader")),
        Trigger::Restart => draft.fault(cause, kill(dice.pick(&["leader", "follower"]))),
        Trigger::Transfer => draft.work(cause, [("transfer_leader", "follower".into())]),
        Trigger::MembershipChange => draft.fault(cause, [("replace_server", "follower".into())]),
        Trigger::Snapshot | Trigger::SnapshotInstall => {
            draft.labels.insert(super::FREQUENT_SNAPSHOTS);
            draft.fault(cause, [("crash", "follower".into())]);
            draft.fault(cause + 2 * SECOND, [("restart", "down".into())]);
        }
        Trigger::Restore => {
            draft.work(at, [("backup", "hourly".into())]);
            draft.work(cause, [("restore", "hourly".into())]);
        }
    }
    burst("put", 400 * MILLISECOND, (at, at + 5 * SECOND), size, draft);
    burst("read", 200 * MILLISECOND, (at, at + 5 * SECOND), size, draft);
    if let Some((_, reads)) = draft.works.last_mut().filter(|_| dice.percent(50)) {
        reads.insert("mode".into(), "consistent".into());
    }
    let delay = span(dice.pick(&[0, 0, 1, 3, 10, 100]) * MILLISECOND);
    let (when, delay) = (("when", when.into()), ("delay", delay));
    let who = if size.servers > 1 { dice.pick(&["leader", "follower"]) } else { "leader" };
    match dice.number(0, 4) {
        0 => draft.lasting(at, until, [("pause", who.into()), when, delay]),
        1 => draft.lasting(at, until, [("partition", who.into()), when, delay]),
        2 if size.servers > 1 => {
            draft.lasting(at, until, [("partition", sides(["leader"], ["followers"])), when, delay])
        }
        3 => {
            let [restart, every] = kill(who);
            draft.fault(at, [restart, every, when, delay]);
        }
        _ => {
            let who = if dice.percent(30) { texts(["leader", "followers"]) } else { who.into() };
            draft.fault(at, [("crash", who), when, delay]);
            draft.fault(until, [("restart", "down".into())]);
        }
    }
    true
}
