//! What operators do in several steps, in the right order or in a harmful one.

use base64::Engine as _;
use toml::Value;
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name, nodes};
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};
use uwasa_sim_search::swarm::shape::Shape;

/// Streams of the first kinds. A new kind goes to the end.
const FIRST_OUTAGE: u64 = 1_501;
const FIRST_WORK: u64 = 1_601;

/// A label, a chance in percent, and what adds the procedure if there is room.
type Kind = (&'static str, u32, fn(&mut Dice, &Shape, &mut Draft) -> bool);

const OUTAGES: [Kind; 2] = [
    ("procedure rolling leave", 8, roll),
    ("procedure force-leave of a dead member", 20, force_out),
];
const WORK: [Kind; 5] = [
    ("procedure key rotation", 40, rotate_keys),
    ("procedure flood of events", 15, flood),
    ("procedure burst of queries", 15, queries),
    ("procedure tags that flap", 10, flap_tags),
    ("procedure join of all by all", 8, join_all),
];

/// Those that end processes. Faults are drawn after them, and look who is up.
pub(super) fn draw_outages(draws: &Draws, shape: &Shape, draft: &mut Draft) {
    draw(draws, FIRST_OUTAGE, &OUTAGES, shape, draft);
}

pub(super) fn draw_work(draws: &Draws, shape: &Shape, draft: &mut Draft) {
    draw(draws, FIRST_WORK, &WORK, shape, draft);
}

fn draw(draws: &Draws, first: u64, kinds: &[Kind], shape: &Shape, draft: &mut Draft) {
    for (stream, &(label, chance, add)) in (first..).zip(kinds) {
        let mut dice = draws.of(stream);
        if dice.percent(chance) && add(&mut dice, shape, draft) {
            draft.labels.insert(label);
        }
    }
}

/// The operator does not wait for a step to succeed, and may mix the steps up.
fn rotate_keys(dice: &mut Dice, shape: &Shape, draft: &mut Draft) -> bool {
    let Some(old) = shape.keys.first().filter(|_| shape.queries) else { return false };
    let new = &base64::engine::general_purpose::STANDARD.encode(dice.bytes::<16>());
    let mut steps = [("install", new), ("use", new), ("remove", old), ("remove", new)];
    if dice.percent(40) {
        draft.labels.insert("procedure key rotation out of order");
        steps.swap(dice.index(4), dice.index(4));
    }
    let pause = dice.pick(&[0, 10 * MILLISECOND, SECOND, 4 * SECOND]);
    let Some((at, who)) = draft.chance(dice, 2, 3 * pause + SECOND) else { return false };
    for (step, (verb, key)) in (0..).zip(steps) {
        let from = ("from", name(dice.pick(&who)).into());
        draft.work(at + step * pause, [("keys", verb.into()), ("key", key.as_str().into()), from]);
    }
    true
}

/// Each node leaves and starts again, perhaps before its leave has ended.
fn roll(dice: &mut Dice, _: &Shape, draft: &mut Draft) -> bool {
    let (every, back) = (dice.time(SECOND / 2, 4 * SECOND), dice.time(SECOND / 10, 6 * SECOND));
    let length = every * draft.len() as u64 + back;
    let Some((at, chosen)) = draft.chance(dice, draft.len(), length) else { return false };
    if at + length > draft.calm {
        return false;
    }
    draft.take(&chosen, at, at + length);
    let (who, snapshot) = (nodes(&chosen, draft.len()), dice.pick(&["kept", "none"]));
    draft.work(at, [("leave", who.clone()), ("every", span(every))]);
    let every = ("every", span(every));
    draft.fault(at + back, [("restart", who), every, ("snapshot", snapshot.into())]);
    true
}

/// The command comes before or after the member counts as failed or is reaped, and then it returns.
fn force_out(dice: &mut Dice, _: &Shape, draft: &mut Draft) -> bool {
    let (forced, back) = (dice.time(SECOND, 30 * SECOND), dice.time(SECOND / 10, 20 * SECOND));
    let chosen = draft.chance(dice, 1, forced + back);
    let Some((at, who)) = chosen.filter(|it| it.0 + forced + back <= draft.calm) else {
        return false;
    };
    draft.take(&who, at, at + forced + back);
    let (dead, prune) = (Value::from(name(who[0])), ("prune", dice.percent(40).into()));
    draft.fault(at, [("crash", dead.clone())]);
    draft.work(at + forced, [("force_leave", dead.clone()), prune]);
    let snapshot = ("snapshot", dice.pick(&["kept", "none"]).into());
    draft.fault(at + forced + back, [("restart", dead), snapshot]);
    true
}

fn flood(dice: &mut Dice, _: &Shape, draft: &mut Draft) -> bool {
    let (every, count) = (dice.pick(&[1, 5, 20]) * MILLISECOND, dice.number(10, 50));
    let Some((at, who)) = draft.chance(dice, 2, 2 * SECOND) else { return false };
    for from in who {
        let payload = ("payload", format!("{from}:{{n}}").into());
        let (every, count) = (("every", span(every)), ("count", whole(count)));
        let from = ("from", name(from).into());
        draft.work(at, [("event", "flood".into()), payload, every, count, from]);
    }
    true
}

fn queries(dice: &mut Dice, shape: &Shape, draft: &mut Draft) -> bool {
    let (every, count) = (dice.pick(&[1, 20, 200]) * MILLISECOND, dice.number(3, 12));
    let chosen = draft.chance(dice, 2, 3 * SECOND).filter(|_| shape.queries);
    let Some((at, who)) = chosen else { return false };
    let role =
        dice.pick(&[".*", "^(db|web)?$", "[^c]*", r"\w{0,5}", "(?i)^DB$|^$", "^[[:alpha:]]*$"]);
    for from in who {
        draft.work(
            at,
            [
                ("query", "burst".into()),
                ("from", name(from).into()),
                ("tags", table([("role", role.into())]).into()),
                ("ack", true.into()),
                ("relay_factor", whole(dice.pick(&[0, 2, 5]))),
                ("every", span(every)),
                ("count", whole(count)),
            ],
        );
    }
    true
}

/// New tags before the last ones have spread.
fn flap_tags(dice: &mut Dice, _: &Shape, draft: &mut Draft) -> bool {
    let pause = dice.pick(&[10, 200, 1_000]) * MILLISECOND;
    let Some((at, who)) = draft.chance(dice, 1, 4 * pause) else { return false };
    for (step, role) in (0..).zip(["db", "web", "web", "db"]) {
        let tags = ("set_tags", table([("role", role.into())]).into());
        draft.work(at + step * pause, [tags, ("nodes", texts([name(who[0])]))]);
    }
    true
}

fn join_all(dice: &mut Dice, _: &Shape, draft: &mut Draft) -> bool {
    let Some((at, who)) = draft.chance(dice, 4, SECOND) else { return false };
    draft.work(at, [("join", nodes(&who, draft.len())), ("to", texts(["*"]))]);
    true
}
