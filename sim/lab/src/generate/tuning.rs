//! The settings that few people change. Long timeouts and large limits shrink, so that a short run reaches them.

use std::collections::BTreeSet;

use toml::{Table, Value};
use uwasa_sim_search::swarm::document::{span, table, texts, whole};
use uwasa_sim_search::swarm::draft::name;
use uwasa_sim_search::swarm::draw::{Dice, Draws, MILLISECOND};
use uwasa_sim_search::swarm::shape::Shape;

const GOSSIP: u64 = 11;
const PEERS: u64 = 12;
const SERVERS: u64 = 13;
const BUGGIFY: u64 = 14;

#[derive(Clone, Copy)]
enum Range {
    Millis(u64, u64),
    Number(u64, u64),
    Switch(bool),
}
use Range::{Millis, Number, Switch};

/// A key with dots for its tables, its chance in percent, and its values.
type Knob = (&'static str, u32, Range);

/// The knobs of `config`. A new one goes to the end.
const OF_GOSSIP: [Knob; 35] = [
    ("reconnect_timeout", 40, Millis(3_000, 60_000)),
    ("tombstone_timeout", 20, Millis(2_000, 20_000)),
    ("reap_interval", 50, Millis(500, 5_000)),
    ("recent_intent_timeout", 20, Millis(2_000, 30_000)),
    ("flap_timeout", 10, Millis(1_000, 20_000)),
    ("gossip_to_the_dead", 25, Millis(1_000, 15_000)),
    ("gossip_interval", 15, Millis(50, 500)),
    ("tcp_timeout", 15, Millis(2_000, 6_000)),
    ("broadcast_timeout", 15, Millis(100, 2_000)),
    ("leave_propagate_delay", 15, Millis(0, 2_000)),
    ("queue_check_interval", 20, Millis(200, 3_000)),
    ("queue_depth_warning", 20, Number(1, 4)),
    ("queue_depth_max", 12, Number(2, 12)),
    ("queue_depth_min", 8, Number(1, 12)),
    ("event_buffer", 30, Number(2, 16)),
    ("query_buffer", 25, Number(2, 8)),
    ("query_timeout_mult", 15, Number(4, 32)),
    ("user_event_bytes_max", 12, Number(512, 2_000)),
    ("query_bytes_max", 12, Number(500, 2_000)),
    ("query_response_bytes_max", 15, Number(100, 600)),
    ("streams_max", 8, Number(2, 6)),
    ("suspicion_mult", 20, Number(2, 7)),
    ("suspicion_max_timeout_mult", 15, Number(1, 4)),
    ("awareness_max_multiplier", 15, Number(1, 4)),
    ("lifeguard.confirmations", 8, Number(0, 4)),
    ("lifeguard.scaled_period", 8, Switch(true)),
    ("keyring_file", 60, Switch(true)),
    ("name_conflict_resolution", 5, Switch(false)),
    ("name_conflict_looks", 10, Switch(false)),
    ("dead_names_move", 8, Switch(false)),
    ("refute_unheard_leaves", 8, Switch(false)),
    ("leaves_at_once", 8, Switch(false)),
    ("ordered_events", 8, Switch(false)),
    ("pace_leaves", 8, Switch(false)),
    ("compare_seed_lists", 8, Switch(false)),
];

/// Drawn last, so that the other settings of a seed stay.
const ADDED_RULES: [Knob; 2] =
    [("catch_up_events", 8, Switch(false)), ("skip_old_queries", 8, Switch(false))];

const OF_COLD_START: [Knob; 2] =
    [("start.join_after", 20, Millis(0, 3_000)), ("start.discover_limit", 20, Number(1, 3))];

/// The knobs of scenarios about servers. A new one goes to the end.
const OF_SERVERS: [Knob; 5] = [
    ("servers.autopilot.max_trailing_logs", 20, Number(5, 100)),
    ("servers.autopilot.last_contact_threshold", 20, Millis(300, 2_000)),
    ("agent.session_ttl_min", 20, Millis(100, 500)),
    ("config.push_pull_interval", 60, Millis(4_000, 10_000)),
    ("config.gossip_to_the_dead", 20, Millis(2_000, 15_000)),
];

fn insert(into: &mut Table, path: &str, value: Value) {
    let Some((key, rest)) = path.split_once('.') else {
        return drop(into.insert(path.into(), value));
    };
    if let Value::Table(inner) = into.entry(key).or_insert_with(|| Table::new().into()) {
        insert(inner, rest, value);
    }
}

fn turn(dice: &mut Dice, knobs: &[Knob], into: &mut Table) {
    for &(path, chance, range) in knobs {
        let value = match range {
            Millis(low, high) => span(dice.time(low * MILLISECOND, high * MILLISECOND)),
            Number(low, high) => whole(dice.number(low, high)),
            Switch(is_on) => is_on.into(),
        };
        if dice.percent(chance) {
            insert(into, path, value);
        }
    }
}

pub(super) fn draw_for_gossip(
    draws: &Draws,
    config: &mut Table,
    shape: &mut Shape,
    labels: &mut BTreeSet<&'static str>,
) {
    if draws.of(BUGGIFY).percent(40) {
        labels.insert("config buggify");
        config.insert("buggify".into(), true.into());
    }
    let mut dice = draws.of(GOSSIP);
    if !dice.percent(50) {
        return;
    }
    labels.insert("config tuned");
    turn(&mut dice, &OF_GOSSIP, config);
    // These depend on each other.
    let interval = dice.time(500 * MILLISECOND, 2_000 * MILLISECOND);
    let timeout = span(dice.time(200 * MILLISECOND, interval * 3 / 4));
    if dice.percent(15) {
        config.extend(table([("probe_interval", span(interval)), ("probe_timeout", timeout)]));
    }
    for (period, silence) in
        [("coalesce_period", "quiescent_period"), ("user_coalesce_period", "user_quiescent_period")]
    {
        let [long, short] =
            [3_000, 1_000].map(|it| span(dice.time(100 * MILLISECOND, it * MILLISECOND)));
        if dice.percent(25) {
            config.extend(table([(period, long), (silence, short)]));
        }
    }
    if dice.percent(8) {
        config.insert("bypass_backlog".into(), false.into());
    }
    let is_plain_sent = dice.percent(50);
    if dice.percent(15) && !shape.keys.is_empty() {
        let outgoing = ("verify_outgoing", (!is_plain_sent).into());
        config.extend(table([("verify_incoming", false.into()), outgoing]));
    }
    // With a label, it would make a node refuse the packets of all others.
    if dice.percent(5) && !config.contains_key("label") {
        config.insert("skip_inbound_label_check".into(), true.into());
    }
    turn(&mut dice, &ADDED_RULES, config);
}

/// What depends on the start: nodes with Serf's rules, late ones, and limits on who is let in.
pub(super) fn draw_peers(draws: &Draws, shape: &mut Shape, labels: &mut BTreeSet<&'static str>) {
    let mut dice = draws.of(PEERS);
    let (count, is_cold) = (shape.boots.len(), shape.top.contains_key("start"));
    let some = dice.some(count, count / 2).into_iter().map(name);
    if dice.percent(10) && shape.blocks.is_empty() {
        labels.insert("nodes with Serf's rules");
        shape.blocks.push(table([("nodes", texts(some)), ("rules", "serf".into())]));
    }
    if dice.percent(4) && is_cold {
        labels.insert("config members_max");
        insert(&mut shape.top, "config.members_max", whole(count as u64 - 1));
    }
    if dice.percent(3) {
        labels.insert("config cidrs_allowed");
        insert(&mut shape.top, "config.cidrs_allowed", texts(["10.0.0.0/16"]));
    }
    if is_cold && !shape.seeded {
        turn(&mut dice, &OF_COLD_START, &mut shape.top);
    }
    let (last, at) =
        (("name", name(count - 1).into()), shape.begin + dice.time(0, shape.rough / 2));
    match dice.number(0, 99) {
        _ if !shape.blocks.is_empty() => {}
        0..15 => {
            labels.insert("node arrives late");
            shape.boots[count - 1] = at;
            shape.blocks.push(table([last, ("at", span(at))]));
        }
        15..20 if is_cold => {
            labels.insert("node advertises a wrong address");
            shape.blocks.push(table([last, ("advertise", "10.0.9.9:7946".into())]));
        }
        _ => {}
    }
}

pub(super) fn draw_for_servers(
    draws: &Draws,
    top: &mut Table,
    labels: &mut BTreeSet<&'static str>,
) {
    let mut dice = draws.of(SERVERS);
    if dice.percent(50) {
        labels.insert("config tuned");
        turn(&mut dice, &OF_SERVERS, top);
        // Three of five are a majority, so only one cluster can form.
        if top["servers"].get("count") == Some(&whole(5)) && dice.percent(40) {
            insert(top, "servers.bootstrap_expect", whole(3));
        }
    }
}
