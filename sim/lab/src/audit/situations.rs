//! The kinds of situation in which the two sets of rules are compared.

use std::sync::LazyLock;

use super::draft::Draft;

/// The preset of a cluster, or `mixed`: the LAN preset, and each host follows Serf's rules with probability 1/2.
pub(crate) const CLUSTERS: [&str; 4] = ["lan", "local", "wan", "mixed"];
/// The name of events and queries that only make load, and are not measured.
pub(super) const LOAD: &str = "load";

/// One kind, in clusters of one type and range of sizes.
#[derive(Clone, Copy)]
pub(super) struct Situation {
    pub(super) name: &'static str,
    pub(super) nodes: (u64, u64),
    pub(super) cluster: &'static str,
    /// Whether processes end or leave, so that [`Mistakes`](super::mistakes::Mistakes) are possible. Counting them is slow.
    pub(super) has_churn: bool,
    /// The one measure that counts, where the rules differ in who is a member, so that the others cannot be compared.
    pub(super) only: Option<&'static str>,
    draw: fn(&mut Draft),
    /// A later delivery of an event counts as missed, in milliseconds.
    pub(super) delivery_within: u64,
}

/// The only situation in which the host that takes an address should be joined.
pub(super) const REPLACED_SEED: &str = "replaced-seed";

const SMALL: (u64, u64) = (3, 9);
const LARGE: (u64, u64) = (10, 64);
/// News about members fills the packets.
const HUNDREDS: (u64, u64) = (200, 300);

const fn situation(name: &'static str, nodes: (u64, u64), draw: fn(&mut Draft)) -> Situation {
    Situation {
        name,
        nodes,
        cluster: CLUSTERS[0],
        has_churn: false,
        only: None,
        draw,
        delivery_within: 4_000,
    }
}

const fn churn(name: &'static str, nodes: (u64, u64), draw: fn(&mut Draft)) -> Situation {
    Situation { has_churn: true, ..situation(name, nodes, draw) }
}

const fn mistake(name: &'static str, measure: &'static str, draw: fn(&mut Draft)) -> Situation {
    Situation { only: Some(measure), ..churn(name, SMALL, draw) }
}

impl Situation {
    pub(super) fn scenario(&self, seed: u64) -> String {
        let mut draft = Draft::new(seed, self.nodes);
        (self.draw)(&mut draft);
        if self.cluster == "mixed" {
            for host in 1..=draft.first_nodes {
                if draft.number(0, 1) == 1 {
                    draft.blocks.push_str(&format!(
                        "\n[[node]]\nname = \"host{host}\"\nrules = \"serf\"\n"
                    ));
                }
            }
        } else {
            draft.keys.push_str(&format!("config.preset = \"{}\"\n", self.cluster));
        }
        if self.cluster == "wan" {
            // Its timeouts are several times as long.
            draft.duration *= 3;
        }
        draft.text(self.name)
    }
}

/// Each kind on a LAN, and once in each other type of cluster.
pub(super) static SITUATIONS: LazyLock<Vec<Situation>> = LazyLock::new(|| {
    let mut kinds = OF_LAN.to_vec();
    kinds.dedup_by_key(|it| it.name);
    let in_cluster =
        |&cluster| kinds.iter().map(move |it| Situation { cluster, nodes: (3, 16), ..*it });
    OF_LAN.into_iter().chain(CLUSTERS[1..].iter().flat_map(in_cluster)).chain(STORMS).collect()
});

/// These are slow, so they get only every third seed of their kind in large clusters.
const STORMS: [Situation; 2] =
    [situation("loss", HUNDREDS, heavy_loss), situation("partition", HUNDREDS, busy_partition)];

/// The position of a seed's situation.
pub(super) fn kind_of(seed: u64) -> usize {
    let regular = SITUATIONS.len() - STORMS.len();
    let kind = usize::try_from(seed % regular as u64).unwrap_or_default();
    let is_due = SITUATIONS[kind].nodes == LARGE && seed / regular as u64 % 3 == 2;
    STORMS
        .iter()
        .position(|it| is_due && it.name == SITUATIONS[kind].name)
        .map_or(kind, |it| regular + it)
}

/// Small and large clusters are judged apart, so that a gain in one cannot hide a loss in the other.
const OF_LAN: [Situation; 43] = [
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
    churn("restart", SMALL, |it| restarts(it, "none", 500)),
    churn("restart", LARGE, |it| restarts(it, "none", 500)),
    churn("snapshot-restart", SMALL, |it| restarts(it, "kept", 4_500)),
    churn("snapshot-restart", LARGE, |it| restarts(it, "kept", 4_500)),
    churn("leave", SMALL, leaves),
    churn("leave", LARGE, leaves),
    situation(REPLACED_SEED, SMALL, replaced_seed),
    situation(REPLACED_SEED, (10, 30), replaced_seed),
    situation("competing-queries", (3, 20), |it| competing(it, "query")),
    situation("competing-events", (3, 20), |it| competing(it, "event")),
    mistake("seed-reboot", "duplicates", seed_reboot),
    mistake("new-seed", "old-events", |it| switched_seed(it, 0)),
    mistake("switched-seed", "wrong-merges", |it| switched_seed(it, 2)),
    mistake("overtaken-event", "late-events", overtaken_event),
    situation("delay", SMALL, delay),
    situation("delay", (10, 30), delay),
    situation("slow-line", SMALL, slow_line),
    situation("slow-line", (10, 30), slow_line),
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

/// An event of up to 400 bytes, and a query.
fn announcement(draft: &mut Draft, at: u64) {
    let payload = "x".repeat(usize::try_from(draft.number(0, 400)).unwrap_or_default());
    draft.work(at, &format!("event = \"e\"\npayload = \"{payload}\"\nfrom = \"host1\""));
    draft.work(at, "query = \"q\"\nack = true\nfrom = \"host1\"");
}

fn heavy_loss(draft: &mut Draft) {
    let percent = draft.number(10, 30);
    draft.network.push_str(&format!(", loss = 0.{percent}"));
    announcement(draft, 4_000);
    draft.duration = 8_100;
}

/// Announcements follow the cut and the repair.
fn busy_partition(draft: &mut Draft) {
    let (side, after) = (draft.nodes * draft.number(5, 9) / 10, draft.number(1_000, 7_000));
    draft.fault(0, Some(25_000), &format!("partition = \"host1..host{side}\""));
    announcement(draft, after);
    announcement(draft, 25_000 + after);
    draft.duration = 45_000;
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

/// A congested network delays every packet for a minute, and loses none.
fn delay(draft: &mut Draft) {
    let latency = draft.number(500, 1_500);
    draft.fault(5_000, Some(60_000), &format!("degrade = {{ latency = \"{latency}ms\" }}"));
    draft.duration = 100_000;
}

/// Each host can send 2 kB/s. A burst of events fills those lines, so that probes and refutations wait behind it.
fn slow_line(draft: &mut Draft) {
    draft.network.push_str(", bandwidth = \"2kB/s\"");
    draft.keys.push_str("config.compression = false\n");
    let (count, padding) = (draft.number(5, 40), draft.number(50, 300));
    let payload = "x".repeat(usize::try_from(padding).unwrap_or_default());
    draft.work(5_000, &format!("event = \"{LOAD}\"\npayload = \"{{n}}{payload}\"\nfrom = \"host1\"\nevery = \"500ms\"\ncount = {count}"));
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

/// `host2` loses power shortly after each of four events and queries, for `down` or up to a second longer.
fn restarts(draft: &mut Draft, snapshot: &str, down: u64) {
    traffic(draft, 1_000, 6_000, 4);
    for number in 0..4 {
        let (after, lasts) = (draft.number(30, 300), draft.number(down, down + 1_000));
        draft.fault(
            1_000 + 6_000 * number + after,
            Some(lasts),
            &format!("crash = \"host2\"\nsnapshot = \"{snapshot}\""),
        );
    }
    draft.duration = 40_000;
}

/// Up to eight members leave in turn, on links that reorder datagrams.
fn leaves(draft: &mut Draft) {
    draft.network =
        format!("latency = {{ low = \"100us\", high = \"{}ms\" }}", draft.number(1, 20));
    draft.work(1_000, &format!("leave = \"host2..host{}\"\nevery = \"4s\"", draft.nodes.min(9)));
    draft.duration = 40_000;
}

/// The only seed dies. Another host gets its address and its seed list, and new hosts may join that one first.
fn replaced_seed(draft: &mut Draft) {
    draft.keys.push_str("start = { kind = \"cold\", join = [\"host1\"] }\n");
    draft.fault(5_000, None, "crash = \"host1\"");
    let (at, peers) = (draft.number(20_000, 90_000), draft.number(0, 2));
    draft.stranger(at);
    draft.blocks.push_str(&format!("peers = {peers}\n"));
    draft.work(at + 1, "join = \"stranger\"\nto = \"host1\"");
    draft.duration = at + 120_000;
}

/// `host1` is the only seed, and has seen some events.
fn one_seed(draft: &mut Draft) {
    draft.keys.push_str("start = { kind = \"cold\", join = [\"host1\"] }\n");
    draft.work(5_000, "event = \"e\"\nfrom = \"host2\"\nevery = \"1s\"\ncount = 3");
    draft.duration = 150_000;
}

fn seed_reboot(draft: &mut Draft) {
    one_seed(draft);
    draft.work(40_000, "leave = \"host1\"");
    let at = draft.number(55_000, 70_000);
    draft.fault(at, None, "restart = \"host1\"");
}

/// The seed's name is pointed at another host, which has `peers`.
fn switched_seed(draft: &mut Draft, peers: u64) {
    one_seed(draft);
    let at = draft.number(55_000, 70_000);
    draft.fault(at, None, "move = { node = \"host1\", to = \"10.9.0.1:7946\" }");
    draft.fault(at + 1, None, "crash = \"host1\"");
    draft.stranger(at + 2);
    draft.blocks.push_str(&format!("peers = {peers}\n"));
}

/// `host2` misses coalescable events, and returns through a seed that has restarted since and lacks them. Newer ones follow.
fn overtaken_event(draft: &mut Draft) {
    draft.keys.push_str("start = { kind = \"cold\", join = [\"host1\"] }\nconfig.buggify = true\n");
    draft
        .keys
        .push_str("config.user_coalesce_period = \"1s\"\nconfig.user_quiescent_period = \"1s\"\n");
    draft
        .blocks
        .push_str(&format!("\n[[node]]\nnodes = \"host3..host{}\"\nat = \"40s\"\n", draft.nodes));
    draft.first_nodes = 2;
    let back = draft.number(55_000, 57_000);
    for at in [42_000, back + 500] {
        draft.work(at, "event = \"e\"\nfrom = \"host3\"\nevery = \"100ms\"\ncount = 8");
    }
    draft.fault(5_000, Some(back - 5_000), "crash = \"host2\"\nsnapshot = \"kept\"");
    draft.fault(52_000, Some(500), "crash = \"host1\"\nsnapshot = \"kept\"");
    draft.duration = 100_000;
}

/// One client of `host1` sends a burst of large messages, and another client then sends short ones.
fn competing(draft: &mut Draft, kind: &str) {
    let (count, padding) = (draft.number(20, 300), draft.number(100, 400));
    let payload = "x".repeat(usize::try_from(padding).unwrap_or_default());
    draft.work(1_000, &format!("{kind} = \"{LOAD}\"\npayload = \"{payload}\"\nfrom = \"host1\"\nevery = \"100us\"\ncount = {count}"));
    traffic(draft, 1_500, 500, 2);
    draft.duration = 9_000;
}

#[cfg(test)]
mod tests {
    use super::super::draft::parsed;

    #[test]
    fn every_situation_gives_valid_scenarios_in_every_type_of_cluster() {
        for (it, seed) in super::SITUATIONS.iter().flat_map(|it| (1..4).map(move |seed| (it, seed)))
        {
            let error = parsed(&it.scenario(seed), &[]).err().map(|it| it.to_string());
            assert_eq!(error, None, "{}:{}", it.cluster, it.name);
        }
    }
}
