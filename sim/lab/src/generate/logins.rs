//! Logins in random clusters that have token clients.

use std::collections::BTreeSet;

use toml::Table;
use uwasa_sim_search::swarm::draft::Draft;
use uwasa_sim_search::swarm::draw::{Dice, Draws};

const LOGINS: u64 = 4_901;

pub(super) fn draw(draws: &Draws, draft: &mut Draft) {
    if let Some((_, clients)) = draft.works.iter_mut().find(|(_, it)| it.contains_key("tokens")) {
        add(&mut dice(draws), clients, &mut draft.labels);
    }
}

pub(super) fn dice(draws: &Draws) -> Dice {
    draws.of(LOGINS)
}

/// Lets some blocks of token clients log in too.
pub(super) fn add(dice: &mut Dice, clients: &mut Table, labels: &mut BTreeSet<&'static str>) {
    if dice.percent(40) {
        labels.insert("ACL logins");
        clients.insert("logins".into(), true.into());
    }
}
