//! What the page shows of a scenario before it runs, and of its expectations afterwards.

use serde_json::{Value, json};
use uwasa_sim_engine::results::Run;
use uwasa_sim_scenario::{Latency, Scenario, Spec, happenings};
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::{ExpectOutcome, Timing};

use super::micros;

const TIMELINE_MAX: usize = 200;

pub(super) fn scenario(spec: &Spec, text: &str) -> Value {
    let root = spec.root();
    let caveats = spec.caveats().into_iter().map(|it| it.text);
    let notes = Vec::from_iter(caveats.chain(spec.retired_keys_note()));
    json!({
        "text": text,
        "title": root.title,
        "description": root.description,
        "note": notes.join(" "),
        // JavaScript's numbers have 53 bits.
        "seed": root.seeds[0].to_string(),
        "duration": micros(root.duration),
        "pools": Value::Array(spec.pools().map(pool).collect()),
    })
}

fn pool(pool: &Scenario) -> Value {
    // The first link lies within the first region, which in the WAN pool is a datacenter. The next leads to the second.
    let links = &pool.network.links;
    let link = links.get(usize::from(pool.is_wan)).unwrap_or(&links[0]);
    let (median, p99) = match link.latency {
        Latency::Constant(delay) => (delay, delay),
        Latency::Uniform { low, high } => (low.midpoint(high), high),
        Latency::LogNormal { median, p99, .. } => (median, p99),
    };
    let names = Vec::from_iter(pool.nodes.iter().map(|it| it.name.as_str()));
    let all = happenings(pool);
    let timeline = all.iter().take(TIMELINE_MAX).map(|(at, label)| json!([micros(*at), label]));
    json!({
        "name": if pool.is_wan { "WAN" } else { &pool.name },
        "isWan": pool.is_wan,
        "hasServers": pool.servers.is_some(),
        "names": names,
        "shortNames": pool.short_names.as_ref().map_or_else(|| json!(names), |it| json!(it)),
        "keys": pool.servers().map_or(&[][..], |it| &it.keys),
        "timeline": Value::Array(timeline.collect()),
        "omitted": all.len().saturating_sub(TIMELINE_MAX),
        "members": pool.members_len(),
        "lossPpm": link.loss_ppm,
        "latency": micros(median),
        "latencyP99": micros(p99),
        "fanout": pool.config.gossip_nodes,
        "interval": u64::try_from(pool.config.gossip_interval.as_micros()).ok(),
    })
}

/// Each expectation that the run has missed, in the words of a report.
pub(super) fn misses(spec: &Spec, run: &Run) -> Vec<String> {
    let mut all = Vec::new();
    for pool in Summary::new(spec, vec![run.clone()], &Timing::default()).datacenters {
        let place =
            spec.wan.as_ref().map_or(String::new(), |_| format!(" in {}", pool.scenario.name));
        for ExpectOutcome { expected, misses, .. } in &pool.outcome.expects {
            let measured = misses.iter().map(|it| &it.measured);
            all.extend(
                measured
                    .map(|it| format!("Expectation missed{place}: {expected}. Measured: {it}.")),
            );
        }
    }
    all
}
