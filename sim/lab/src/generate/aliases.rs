//! Alias checks in random clusters.

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::document::{span, table, texts};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND, SECOND};

use super::cluster::OPERATIONS_LABEL;

const ALIASES: u64 = 4_961;
const TARGET: &str = "origin";
const MIRROR: &str = "mirror";

/// Every host mirrors a service that fails, goes into maintenance and is deregistered on one of them.
pub(super) fn draw(draws: &Draws, end: Nanos, services: &mut Vec<Table>, draft: &mut Draft) {
    let mut dice = draws.of(ALIASES);
    let has_tokens = draft.labels.contains("ACL agent tokens");
    // A server that moves gets another node name.
    if !dice.percent(if has_tokens { 30 } else { 6 }) || draft.labels.contains(OPERATIONS_LABEL) {
        return;
    }
    draft.labels.insert("alias checks");
    let host = name(dice.index(draft.len()));
    let everywhere = || ("on", texts(["*"]));
    let check = table([("interval", span(SECOND))]);
    services.push(table([("name", TARGET.into()), everywhere(), ("check", check.into())]));
    let alias = table([("service", TARGET.into()), ("node", host.as_str().into())]);
    let mut mirror = table([
        ("name", MIRROR.into()),
        everywhere(),
        ("check", false.into()),
        ("alias", alias.into()),
    ]);
    if has_tokens && dice.percent(60) {
        draft.labels.insert("alias checks whose token is revoked");
        mirror.insert("token".into(), true.into());
        let (at, loser) = (draft.moment(&mut dice, SECOND), name(dice.index(draft.len())));
        draft.fault(at, [("revoke_token", loser.into()), ("service", MIRROR.into())]);
    } else if dice.percent(40) {
        mirror.insert("file".into(), false.into());
        draft.work(draft.begin, [("register", MIRROR.into())]);
    }
    services.push(mirror);
    for _ in 0..2 {
        let at = draft.moment(&mut dice, SECOND);
        let until = end.min(at + dice.time(SECOND, 8 * SECOND));
        change(&mut dice, &host, at, Some(until), draft);
    }
    // The last change stays, so that every alias must come to show it.
    let at = draft.moment(&mut dice, SECOND);
    change(&mut dice, &host, at, None, draft);
}

fn change(dice: &mut Dice, host: &str, at: Nanos, until: Option<Nanos>, draft: &mut Draft) {
    let (on, target) = (texts([host]), Value::from(TARGET));
    let mut block = match dice.pick(&["exit", "warn", "node", "service", "deregister"]) {
        "deregister" => {
            draft.work(at, [("deregister", target.clone()), ("on", on.clone())]);
            if let Some(until) = until {
                draft.work(until - MILLISECOND, [("register", target), ("on", on)]);
            }
            return;
        }
        "node" => table([("maintenance", on)]),
        "service" => table([("maintenance", on), ("service", target)]),
        how => table([("fail_service", target), ("on", on), ("how", how.into())]),
    };
    block.insert("at".into(), span(at));
    block.extend(until.map(|until| ("until".to_owned(), span(until))));
    draft.faults.push((at, block));
}
