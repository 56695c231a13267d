//! The procedures of the manual that can run beside other faults, done right and done wrong.

use toml::Value;
use uwasa_sim_scenario::Nanos;

use super::Size;
use super::faults::{Kind, reserve, window};
use super::hazards::all_servers;
use crate::swarm::document::span;
use crate::swarm::draft::{Draft, name};
use crate::swarm::draw::{Dice, SECOND};

pub(super) const KINDS: [Kind; 8] = [
    ("work dead peer removed", 6, 1, |dice, size, draft| remove_peer(true, dice, size, draft)),
    ("work live peer removed", 4, 1, |dice, size, draft| remove_peer(false, dice, size, draft)),
    ("work rolling update with waits", 4, 1, |dice, size, draft| update(true, dice, size, draft)),
    ("work rolling update without waits", 4, 1, |dice, size, draft| {
        update(false, dice, size, draft)
    }),
    ("work diverged server repaired", 5, 1, |dice, size, draft| repair(true, dice, size, draft)),
    ("work repair from the diverged server", 5, 1, |dice, size, draft| {
        repair(false, dice, size, draft)
    }),
    ("fault server diverges", 4, 2, diverge),
    ("fault replaced voter returns", 30, 1, replaced_voter),
];

fn remove_peer(is_dead: bool, dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 3 {
        return false;
    }
    let ((at, until), peer) = (window(dice, draft, 1_000, 8_000), dice.index(size.servers));
    if is_dead {
        let Some(who) = reserve(draft, &[peer], (at, Nanos::MAX)) else { return false };
        draft.fault(at, [("crash", who)]);
    }
    draft.work(until, [("remove_peer", name(peer).into())]);
    true
}

/// Each server gets SIGTERM in turn, while a health check asks all of them whether they are ready.
fn update(waits: bool, dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers != 3 {
        return false;
    }
    let (at, down) = (draft.moment(dice, SECOND), dice.time(SECOND, 9 * SECOND));
    let every = if waits { down + 3 * SECOND } else { dice.time(SECOND / 10, down) };
    let (servers, end) = (all_servers(size), at + 2 * every + down);
    draft.work(
        at,
        [("terminate", servers.clone()), ("every", span(every)), ("restart_after", span(down))],
    );
    draft.work(0, [("ready", servers)]);
    draft.calm = draft.calm.max(end);
    true
}

/// The operator verifies, moves the leadership and empties a server. If the wrong state is taken for the right one, it spreads.
fn repair(is_right: bool, dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.servers < 3 {
        return false;
    }
    let (at, until) = window(dice, draft, 9_000, 12_000);
    let first = dice.index(size.servers);
    let (wrong, right, lost) = (first, (first + 1) % size.servers, at + 4 * SECOND);
    let (leader, emptied) = if is_right { (right, wrong) } else { (wrong, right) };
    let Some(emptied) = reserve(draft, &[emptied], (lost, lost)) else { return false };
    let [wrong, leader] = [wrong, leader].map(|it| Value::from(name(it)));
    draft.fault(at, [("diverge", wrong)]);
    draft.work(at + SECOND, [("verify", leader.clone())]);
    draft.work(at + 2 * SECOND, [("transfer_leader", leader.clone())]);
    draft.fault(lost, [("replace_server", emptied)]);
    draft.work(until, [("verify", leader)]);
    true
}

fn diverge(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    let (at, who) = (draft.moment(dice, SECOND), name(dice.index(size.servers)));
    draft.fault(at, [("diverge", who.into())]);
    if dice.percent(60) {
        draft.work(draft.calm + 3 * SECOND, [("verify", "follower".into())]);
    }
    true
}

/// A failed voter comes back while its replacement joins.
fn replaced_voter(dice: &mut Dice, size: Size, draft: &mut Draft) -> bool {
    if size.spare == 0 || size.servers < 3 {
        return false;
    }
    let (at, until) = window(dice, draft, 4_000, 12_000);
    let Some(voter) = reserve(draft, &[dice.index(size.servers)], (at, until)) else {
        return false;
    };
    let added = until - dice.time(0, 2 * SECOND);
    if reserve(draft, &[size.servers], (added, added)).is_none() {
        return false;
    }
    draft.fault(at, [("crash", voter.clone())]);
    draft.fault(added, [("add_server", name(size.servers).into())]);
    draft.fault(until, [("restart", voter)]);
    true
}
