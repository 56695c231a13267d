//! Scenarios in which lifecycle changes on different hosts follow each other closely, under a steady flow of events and queries.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::document::{span, table, whole};
use uwasa_sim_search::swarm::draft::{Draft, name, nodes};
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};
use uwasa_sim_search::swarm::shape::Shape;
use uwasa_sim_search::swarm::{Bounds, Generated};

use super::assemble;
use super::shape;

const SHAPE: u64 = 3_201;
const CHAIN: u64 = 3_202;
const WORK: u64 = 3_203;
const NODES_MAX: u32 = 8;

/// One change: its hosts, when it begins, and when they are back.
struct Change {
    who: Vec<usize>,
    at: Nanos,
    until: Nanos,
}

type Kind = (&'static str, fn(&mut Dice, &Change, &mut Draft));

const KINDS: [(u64, Kind); 8] = [
    (4, ("chain crash", crash)),
    (3, ("chain restart", restart)),
    (4, ("chain leave", leave)),
    (3, ("chain isolation", isolate)),
    (2, ("chain force-leave", force)),
    (1, ("chain move", relocate)),
    (1, ("chain pause", pause)),
    (2, ("chain join", join)),
];

pub(super) fn generate(seed: u64, bounds: &Bounds) -> Generated {
    let (draws, mut labels) = (Draws::new(seed), BTreeSet::new());
    let (shape, seeds) = draw_shape(&mut draws.of(SHAPE), bounds, &mut labels);
    let (mut draft, dice) = (Draft::new(&shape, labels), &mut draws.of(CHAIN));
    let mut at = draft.begin;
    for _ in 0..dice.number(4, 14) {
        at += delay(dice, 30);
        let (until, (label, add)) = (at + delay(dice, 90), dice.weighted(&KINDS));
        let (free, is_one) = (draft.free(at, until), dice.percent(60));
        let count = if is_one { 1 } else { 1 + dice.index(draft.len()) };
        let who = Vec::from_iter(dice.some(free.len(), count).into_iter().map(|it| free[it]));
        if !who.is_empty() {
            draft.labels.insert(label);
            add(dice, &Change { who, at, until }, &mut draft);
            draft.calm = draft.calm.max(until + 2 * SECOND);
        }
    }
    replace(dice, &seeds, &mut draft);
    draw_work(&mut draws.of(WORK), &mut draft);
    assemble(seed, shape, draft, Vec::new())
}

/// Shorter than gossip, than a suspicion, or than `seconds`.
fn delay(dice: &mut Dice, seconds: u64) -> Nanos {
    let most = dice.pick(&[SECOND, 6 * SECOND, seconds * SECOND]);
    dice.time(10 * MILLISECOND, most)
}

/// Also returns the seeds, if there is a list.
fn draw_shape(
    dice: &mut Dice,
    bounds: &Bounds,
    labels: &mut BTreeSet<&'static str>,
) -> (Shape, Vec<usize>) {
    let (low, high) = (*bounds.nodes.start(), *bounds.nodes.end());
    let count = dice.small(low.into(), NODES_MAX.clamp(low, high).into());
    let mut shape = Shape::plain(u32::try_from(count).unwrap_or(u32::MAX));
    let mut config = draw_config(dice);
    config.extend(bounds.mutant.iter().map(|it| ("mutant".into(), it.as_str().into())));
    shape.top.insert("config".into(), config.into());
    shape::network(dice, &mut shape, labels);
    let all = shape.boots.len();
    let (label, count) = dice.weighted(&[
        (2, ("start warm", 0)),
        (5, ("start with one seed", 1)),
        (3, ("start with two seeds", 2)),
        (1, ("start with all hosts as seeds", all)),
    ]);
    labels.insert(label);
    let seeds = dice.some(all, count);
    if count > 0 {
        let retry = ("retry", span(dice.pick(&[2, 5, 12]) * SECOND));
        let wait = ("join_after", span(dice.pick(&[0, 100, 2_000]) * MILLISECOND));
        let start = table([("kind", "cold".into()), ("join", nodes(&seeds, all)), retry, wait]);
        shape.top.insert("start".into(), start.into());
    }
    (shape, seeds)
}

fn draw_config(dice: &mut Dice) -> Table {
    let mut config = table([("snapshot", true.into())]);
    let mut seconds = |low, high| span(dice.time(low * SECOND, high * SECOND));
    let choices: [(u32, &str, Value); 9] = [
        (100, "push_pull_interval", seconds(4, 12)),
        (100, "reconnect_interval", seconds(4, 12)),
        (30, "reconnect_timeout", seconds(3, 40)),
        (20, "tombstone_timeout", seconds(3, 40)),
        (80, "buggify_driver", true.into()),
        (60, "buggify", true.into()),
        (40, "rejoin_after_leave", true.into()),
        (15, "event_buffer", whole(16)),
        (15, "encrypt", "AAECAwQFBgcICQoLDA0ODw==".into()),
    ];
    for (chance, key, value) in choices {
        config.extend(dice.percent(chance).then(|| (key.into(), value)));
    }
    if dice.percent(60) {
        let quiet = ("user_quiescent_period", span(SECOND));
        config.extend(table([("user_coalesce_period", span(3 * SECOND)), quiet]));
    }
    config
}

fn on_disk(dice: &mut Dice) -> (&'static str, Value) {
    ("snapshot", dice.weighted(&[(10, "kept"), (5, "none"), (1, "torn"), (1, "stale")]).into())
}

fn bring_back(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    draft.take(&it.who, it.at, it.until);
    draft.fault(it.until, [("restart", nodes(&it.who, draft.len())), on_disk(dice)]);
}

fn crash(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    draft.fault(it.at, [("crash", nodes(&it.who, draft.len()))]);
    bring_back(dice, it, draft);
}

fn restart(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    draft.take(&it.who, it.at, it.at + SECOND);
    let every = ("every", span(10 * MILLISECOND));
    draft.fault(it.at, [("restart", nodes(&it.who, draft.len())), every, on_disk(dice)]);
}

fn leave(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    draft.work(it.at, [("leave", nodes(&it.who, draft.len()))]);
    bring_back(dice, it, draft);
}

fn isolate(_: &mut Dice, it: &Change, draft: &mut Draft) {
    let side = &it.who[..it.who.len().min(draft.len() - 1)];
    let rest = Vec::from_iter((0..draft.len()).filter(|it| !side.contains(it)));
    let sides = [side, &rest].map(|it| nodes(it, draft.len())).to_vec();
    draft.lasting(it.at, it.until, [("partition", sides.into())]);
}

/// The member is live, or has crashed.
fn force(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    if dice.percent(50) {
        crash(dice, it, draft);
    }
    let (at, prune) = (dice.time(it.at, it.until), ("prune", dice.percent(50).into()));
    draft.work(at, [("force_leave", name(it.who[0]).into()), prune]);
}

fn relocate(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    draft.take(&it.who[..1], it.at, it.at);
    let to = format!("10.9.{}.{}:7946", draft.faults.len(), it.who[0] + 1);
    let moved = table([("node", name(it.who[0]).into()), ("to", to.into())]);
    draft.fault(it.at, [("move", moved.into()), on_disk(dice)]);
}

fn pause(_: &mut Dice, it: &Change, draft: &mut Draft) {
    draft.take(&it.who[..1], it.at, it.until);
    draft.lasting(it.at, it.until, [("pause", name(it.who[0]).into())]);
}

fn join(dice: &mut Dice, it: &Change, draft: &mut Draft) {
    let to = nodes(&dice.some(draft.len(), 2), draft.len());
    draft.work(it.at, [("join", name(it.who[0]).into()), ("to", to)]);
}

/// A host, mostly a seed, goes for good. Its address goes to its replacement or to another cluster, perhaps while a member is down.
fn replace(dice: &mut Dice, seeds: &[usize], draft: &mut Draft) {
    if !dice.percent(50) {
        return;
    }
    draft.labels.insert("chain address reused");
    let any = dice.index(draft.len());
    let (gone, at) = (*seeds.first().filter(|_| dice.percent(70)).unwrap_or(&any), draft.calm);
    let (other, boot) = ((gone + 1) % draft.len(), at + dice.time(15 * SECOND, 70 * SECOND));
    draft.take(&[gone], at, Nanos::MAX);
    if dice.percent(40) {
        // The seed's name points at an address at which no member was seen.
        relocate(dice, &Change { who: vec![gone], at, until: at }, draft);
        draft.fault(at + 1, [("crash", name(gone).into())]);
    } else if dice.percent(60) {
        draft.work(at, [("leave", name(gone).into())]);
    } else {
        draft.fault(at, [("crash", name(gone).into())]);
    }
    let (peers, takes) = (dice.number(0, 1), ("takes", name(gone).into()));
    draft.hosts.push(table([
        ("name", "new".into()),
        takes,
        ("peers", whole(peers)),
        ("at", span(boot)),
    ]));
    if dice.percent(50) {
        let to = if !seeds.is_empty() && dice.percent(70) {
            nodes(seeds, 0)
        } else {
            name((gone + 2) % draft.len()).into()
        };
        draft.work(boot + SECOND, [("join", "new".into()), ("to", to)]);
    }
    draft.calm = boot + 5 * SECOND;
    if dice.percent(40) {
        crash(dice, &Change { who: vec![other], at, until: boot + 3 * SECOND }, draft);
    }
}

fn draw_work(dice: &mut Dice, draft: &mut Draft) {
    for (kind, chance) in [("event", 95), ("query", 70)] {
        // A cluster without any event yet is a case of its own.
        let at = if dice.percent(30) { draft.moment(dice, SECOND) } else { SECOND };
        let every = dice.time(300 * MILLISECOND, 2 * SECOND).max((draft.calm - at) / 150);
        let count = ("count", whole(((draft.calm - at) / every).max(2)));
        if dice.percent(chance) {
            let payload = ("payload", "{n}".into());
            draft.work(at, [(kind, "flow".into()), payload, ("every", span(every)), count]);
        }
        let burst = draft.chance(dice, 1, SECOND).filter(|_| dice.percent(25));
        let Some((at, who)) = burst else { continue };
        draft.labels.insert("chain backlog");
        for (len, count) in [(dice.number(300, 440), dice.number(8, 45)), (dice.number(1, 300), 8)]
        {
            let payload = (
                "payload",
                format!("{{n}}{}", "x".repeat(usize::try_from(len).unwrap_or_default())).into(),
            );
            let (every, from) = (span(100 / count * MILLISECOND), name(who[0]).into());
            let (what, count) = ((kind, format!("bulk{len}").into()), ("count", whole(count)));
            draft.work(at, [what, payload, ("every", every), count, ("from", from)]);
        }
    }
}
