//! ACLs in random scenarios: their settings, token clients, and a primary datacenter that is rebuilt from a backup.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_sim_scenario::Nanos;
use uwasa_sim_search::swarm::document::{Document, span, table, texts, whole};
use uwasa_sim_search::swarm::draft::{Draft, name};
use uwasa_sim_search::swarm::draw::{Dice, Draws, SECOND};

const CLUSTER: u64 = 5_006;
/// Tokens can expire only in a longer run.
const LONG: Nanos = 65 * SECOND;
/// All labels of this file begin with it.
pub(super) const LABEL: &str = "ACL";
/// The label of an incident that brings its own token clients.
pub(super) const RACES: &str = "ACL changes race with their uses";

type Labels = BTreeSet<&'static str>;

/// Switches ACLs on in about one cluster of four.
pub(super) fn draw(draws: &Draws, end: Nanos, top: &mut Table, draft: &mut Draft) {
    let mut dice = draws.of(CLUSTER);
    if draft.labels.contains(RACES) {
        // Most tokens may then write.
        let mut settings = settings(&mut dice, &mut draft.labels);
        settings.insert("default_policy".into(), "allow".into());
        top.insert("acl".into(), settings.into());
        return;
    }
    if !dice.percent(if end > LONG { 50 } else { 22 }) {
        return;
    }
    top.insert("acl".into(), settings(&mut dice, &mut draft.labels).into());
    let last = draft.len() - 1;
    draft.works.push((0, clients(&mut dice, end, last)));
    if dice.percent(40) {
        // Late, so that its cache has tokens whose rights have changed.
        draft.labels.insert("ACL client cut off");
        let at = draft.calm.saturating_sub(dice.time(4 * SECOND, 10 * SECOND)).max(draft.begin);
        draft.lasting(at, draft.calm, [("partition", name(last).into())]);
    }
}

/// The `[acl]` table.
pub(super) fn settings(dice: &mut Dice, labels: &mut Labels) -> Table {
    let (label, down) = dice.weighted(&[
        (4, ("ACL down_policy extend-cache", "extend-cache")),
        (2, ("ACL down_policy async-cache", "async-cache")),
        (2, ("ACL down_policy deny", "deny")),
        (1, ("ACL down_policy allow", "allow")),
    ]);
    labels.extend([label, "ACL token clients"]);
    let mut settings = table([("down_policy", down.into())]);
    for (label, key, value) in [
        ("ACL default_policy allow", "default_policy", Value::from("allow")),
        ("ACL key list policy", "enable_key_list_policy", true.into()),
    ] {
        if dice.percent(25) {
            labels.insert(label);
            settings.insert(key.into(), value);
        }
    }
    settings
}

/// Two clients. One is on the `last` host, which mostly has a client agent.
pub(super) fn clients(dice: &mut Dice, end: Nanos, last: usize) -> Table {
    let (pace, other) = (end.max(30 * SECOND) / 30, dice.index(last + 1));
    table([
        ("at", span(0)),
        ("until", span(end)),
        ("tokens", "t".into()),
        ("clients", whole(2)),
        ("from", texts((other < last).then_some(other).into_iter().chain([last]).map(name))),
        ("every", span(dice.time(pace / 12, pace / 5))),
        ("timeout", span(dice.pick(&[SECOND / 2, 2 * SECOND, 2 * SECOND, 10 * SECOND]))),
        ("token_ttl", span(dice.pick(&[1, 1, 2, 5, 30]) * SECOND)),
    ])
}

/// All servers of the primary lose their data. It restores a backup and takes writes, until its indexes may have passed the
/// lost ones. Returns the cut of the WAN that hides this from the other datacenters.
pub(super) fn rebuild(dice: &mut Dice, primary: &mut Document, servers: usize) -> Table {
    let saved = dice.time(8 * SECOND, 12 * SECOND);
    let lost = saved + dice.time(3 * SECOND, 6 * SECOND);
    let (restored, healed) = (lost + 3 * SECOND, lost + dice.time(7 * SECOND, 12 * SECOND));
    let every = span(dice.pick(&[SECOND / 50, SECOND / 50, SECOND]));
    let work = [
        table([("at", span(saved)), ("backup", "primary".into())]),
        table([("at", span(restored)), ("restore", "primary".into())]),
        table([
            ("at", span(restored)),
            ("until", span(healed)),
            ("put", "k/a".into()),
            ("every", every),
        ]),
    ];
    primary.set_blocks("work", primary.blocks("work").cloned().chain(work).collect());
    primary.set_blocks(
        "fault",
        vec![table([("at", span(lost)), ("replace_server", texts((0..servers).map(name)))])],
    );
    uwasa_sim_search::swarm::damage::declare(primary);
    table([
        ("at", span(lost - SECOND / 10)),
        ("until", span(healed)),
        ("partition", primary.0["name"].clone()),
    ])
}
