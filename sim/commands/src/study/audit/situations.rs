//! The kinds of situation in which the two sets of rules are compared.

use super::draft::Draft;

/// One kind, in clusters of one range of sizes.
pub(super) struct Situation {
    pub(super) name: &'static str,
    pub(super) nodes: (u64, u64),
    pub(super) draw: fn(&mut Draft),
    /// A later delivery of an event counts as missed, in milliseconds.
    pub(super) delivery_within: u64,
}

const SMALL: (u64, u64) = (3, 9);
const LARGE: (u64, u64) = (10, 64);

const fn situation(name: &'static str, nodes: (u64, u64), draw: fn(&mut Draft)) -> Situation {
    Situation { name, nodes, draw, delivery_within: 4_000 }
}

/// Small and large clusters are judged apart, so that a gain in one cannot hide a loss in the other.
pub(super) const SITUATIONS: [Situation; 25] = [
    situation("loss", SMALL, loss),
    situation("loss", LARGE, loss),
    situation("receiver-blackout", SMALL, |it| blackout(it, "host2")),
    situation("receiver-blackout", LARGE, |it| blackout(it, "host2")),
    situation("sender-blackout", SMALL, |it| blackout(it, "host1")),
    situation("sender-blackout", LARGE, |it| blackout(it, "host1")),
    situation("small-buffer", LARGE, |it| small_buffer(it, 12)),
    situation("small-buffer", (150, 400), |it| small_buffer(it, 2)),
    Situation { delivery_within: 40_000, ..situation("burst", (3, 20), burst) },
    situation("wan-latency", SMALL, wan_latency),
    situation("wan-latency", LARGE, wan_latency),
    situation("crash", SMALL, crash),
    situation("crash", LARGE, crash),
    situation("mass-failure", SMALL, mass_failure),
    situation("mass-failure", LARGE, mass_failure),
    situation("cut-off", SMALL, |it| partition(it, 1)),
    situation("cut-off", LARGE, |it| partition(it, 1)),
    situation("partition", SMALL, |it| partition(it, it.nodes / 2)),
    situation("partition", LARGE, |it| partition(it, it.nodes / 2)),
    situation("pause", SMALL, pause),
    situation("pause", LARGE, pause),
    situation("move", SMALL, moves),
    situation("move", LARGE, moves),
    situation("address-reuse", SMALL, address_reuse),
    situation("address-reuse", LARGE, address_reuse),
];

/// `count` events and as many queries of `host1`, one of each per `every`.
fn traffic(draft: &mut Draft, at: u64, every: u64, count: u64) {
    let repeat = format!("from = \"host1\"\nevery = \"{every}ms\"\ncount = {count}");
    draft.work(at, &format!("event = \"e\"\npayload = \"{{n}}\"\n{repeat}"));
    draft.work(at, &format!("query = \"q\"\nack = true\n{repeat}"));
}

fn loss(draft: &mut Draft) {
    let (percent, every) = (draft.number(0, 30), draft.number(100, 3_000));
    draft.network.push_str(&format!(", loss = 0.{percent:02}"));
    traffic(draft, 1_000, every, 8);
    draft.duration = 32_000;
}

/// Five blackouts, each from just before an event and a query. Other events may come in between.
fn blackout(draft: &mut Draft, host: &str) {
    let (lasts, between) = (draft.number(100, 1_200), draft.number(1, 4));
    traffic(draft, 1_000, 4_000 / between, 5 * between);
    for number in 0..5 {
        draft.fault(990 + 4_000 * number, Some(lasts), &format!("partition = \"{host}\""));
    }
    draft.duration = 28_000;
}

fn small_buffer(draft: &mut Draft, queries_max: u64) {
    let (kib, micros) = (208 * draft.number(1, 2), draft.number(20, 500));
    let (relays, count) = (draft.number(0, 2), draft.number(2, queries_max));
    draft.network.push_str(&format!(", receive_buffer = \"{kib}KiB\""));
    draft.fault(0, None, &format!("slow = {{ nodes = \"host1\", per_input = \"{micros}us\" }}"));
    let query = "query = \"q\"\nack = true\nfrom = \"host1\"\ntimeout = \"5s\"\nevery = \"1ms\"";
    draft.work(500, &format!("{query}\nrelay_factor = {relays}\ncount = {count}"));
    draft.duration = 6_000;
}

fn burst(draft: &mut Draft) {
    let (count, padding) = (draft.number(20, 500), draft.number(0, 60));
    let payload = "x".repeat(usize::try_from(padding).unwrap_or_default());
    draft.work(1_000, &format!("event = \"e\"\npayload = \"{{n}}{payload}\"\nfrom = \"host1\"\nevery = \"100us\"\ncount = {count}"));
    draft.duration = 42_000;
}

/// The settings of a LAN on links whose round trips come near the probe timeout, or exceed it.
fn wan_latency(draft: &mut Draft) {
    let (median, spread, percent) = (draft.number(30, 350), draft.number(2, 4), draft.number(0, 5));
    draft.network = format!(
        "latency = {{ median = \"{median}ms\", p99 = \"{}ms\" }}, loss = 0.{percent:02}",
        median * spread
    );
    traffic(draft, 1_000, 5_000, 4);
    let lasts = draft.number(1_000, 6_000);
    draft.fault(25_000, Some(lasts), "pause = \"host2\"");
    draft.fault(50_000, None, "crash = \"host3\"");
    draft.duration = 100_000;
}

fn crash(draft: &mut Draft) {
    draft.fault(2_000, None, "crash = \"host2\"");
    traffic(draft, 2_500, 5_000, 4);
    draft.duration = 50_000;
}

fn mass_failure(draft: &mut Draft) {
    let last = 2 + draft.number(draft.nodes / 4, draft.nodes * 2 / 3).clamp(1, draft.nodes - 2);
    draft.fault(2_000, None, &format!("crash = \"host2..host{}\"", last - 1));
    traffic(draft, 2_500, 10_000, 4);
    draft.duration = 120_000;
}

fn partition(draft: &mut Draft, side: u64) {
    let lasts = draft.number(3_000, 150_000);
    draft.fault(2_000, Some(lasts), &format!("partition = \"host1..host{side}\""));
    draft.duration = lasts + 92_000;
}

fn pause(draft: &mut Draft) {
    let lasts = draft.number(1_000, 40_000);
    draft.fault(2_000, Some(lasts), "pause = \"host2\"");
    draft.duration = lasts + 42_000;
}

fn moves(draft: &mut Draft) {
    for host in 1..=draft.number(1, (draft.nodes - 2).min(4)) {
        let to = format!("move = {{ node = \"host{host}\", to = \"10.9.0.{host}:7946\" }}");
        draft.fault(5_000, None, &format!("{to}\nsnapshot = \"kept\""));
    }
    draft.duration = 100_000;
}

fn address_reuse(draft: &mut Draft) {
    draft.fault(2_000, None, "crash = \"host1\"");
    let at = draft.number(3_000, 40_000);
    draft.stranger(at);
    draft.duration = 100_000;
}
