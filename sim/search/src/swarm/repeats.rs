//! Faults that come back with new targets, waves of restarts, and wall clocks that are set.

use toml::Value;
use uwasa_sim_scenario::{Nanos, format_duration};

use super::clients::SERVICE;
use super::document::{share, span, table, texts, whole};
use super::draft::{Draft, name, nodes};
use super::draw::{Dice, Draws, MILLISECOND, SECOND};
use super::shape::Shape;

/// Stream of the first kind that needs servers.
const FIRST_KIND: u64 = 7_700;
/// The chance of each, in percent.
const CHANCE: u32 = 3;

/// A label, and what adds the fault to a cluster with so many servers.
type Kind = (&'static str, fn(&mut Dice, usize, &mut Draft) -> bool);

/// The last needs a service.
const KINDS: [Kind; 5] = [
    ("work terminate in waves", waves),
    ("fault disks hang in turns", hangs),
    ("fault wall clock set", |dice, _, draft| wall_clock(dice, false, draft)),
    ("fault wall clock strobe", |dice, _, draft| wall_clock(dice, true, draft)),
    ("fault service flaps", flaps),
];

pub(super) fn draw_for_servers(
    draws: &Draws,
    servers: usize,
    has_services: bool,
    draft: &mut Draft,
) {
    for (stream, (label, add)) in
        (FIRST_KIND..).zip(&KINDS[..KINDS.len() - usize::from(!has_services)])
    {
        let mut dice = draws.of(stream);
        if dice.percent(CHANCE) && add(&mut dice, servers, draft) {
            draft.labels.insert(label);
        }
    }
}

/// A stretch of at least half the time that faults have.
fn window(dice: &mut Dice, draft: &Draft) -> (Nanos, Nanos) {
    let all = draft.calm - draft.begin;
    let length = dice.time(all / 2, all);
    let at = draft.moment(dice, length);
    (at, (at + length).min(draft.calm))
}

/// Two to six phases within `length`.
fn cycle(dice: &mut Dice, length: Nanos, targets: (&str, Value)) -> Value {
    let [on, off] = [(); 2].map(|()| span(dice.time(length / 12, length / 4)));
    table([("on", on), ("off", off), targets]).into()
}

pub(super) fn crashes(dice: &mut Dice, shape: &Shape, draft: &mut Draft) -> bool {
    let length = dice.time(10 * SECOND, 25 * SECOND) * shape.pace / 10;
    let Some((at, chosen)) = draft.chance(dice, 3, length) else { return false };
    if at + length >= draft.calm {
        return false;
    }
    draft.take(&chosen, at, at + length);
    let (who, cycle) = (nodes(&chosen, draft.len()), cycle(dice, length, ("pick", whole(1))));
    draft.lasting(at, at + length, [("crash", who), ("cycle", cycle)]);
    true
}

pub(super) fn halves(dice: &mut Dice, _shape: &Shape, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft);
    let cycle = cycle(dice, until - at, ("shuffle", true.into()));
    draft.lasting(at, until, [("partition", vec![share(500_000); 2].into()), ("cycle", cycle)]);
    true
}

fn waves(dice: &mut Dice, _servers: usize, draft: &mut Draft) -> bool {
    let (every, down) = (dice.time(SECOND / 2, 3 * SECOND), dice.time(SECOND, 8 * SECOND));
    let length = 2 * every + down;
    let Some((at, chosen)) = draft.chance(dice, 3, length) else { return false };
    draft.take(&chosen, at, at + length);
    draft.calm = draft.calm.max(at + length);
    let who = nodes(&chosen, draft.len());
    draft.work(at, [("terminate", who), ("every", span(every)), ("restart_after", span(down))]);
    true
}

fn hangs(dice: &mut Dice, servers: usize, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft);
    let cycle = cycle(dice, until - at, ("pick", whole(1)));
    draft.lasting(at, until, [("hang_disk", texts((0..servers).map(name))), ("cycle", cycle)]);
    true
}

fn wall_clock(dice: &mut Dice, strobes: bool, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft);
    let who = ("wall_clock", dice.pick(&["leader", "*"]).into());
    let (sign, by) = (dice.pick(&["-", ""]), format_duration(dice.pick(&[2, 30, 3_600]) * SECOND));
    let offset = ("offset", format!("{sign}{by}").into());
    if strobes {
        let period = span(dice.time(100 * MILLISECOND, SECOND));
        let cycle = table([("on", period.clone()), ("off", period)]);
        draft.lasting(at, until, [who, offset, ("cycle", cycle.into())]);
    } else {
        draft.lasting(at, until, [who, offset]);
    }
    true
}

fn flaps(dice: &mut Dice, _servers: usize, draft: &mut Draft) -> bool {
    let (at, until) = window(dice, draft);
    let cycle = cycle(dice, until - at, ("pick", whole(1)));
    draft.lasting(at, until, [("fail_service", SERVICE.into()), ("cycle", cycle)]);
    true
}
