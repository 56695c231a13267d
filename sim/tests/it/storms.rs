//! Events, queries and merges while packets are full or lost.

use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::run;
use uwasa_sim_scenario::Spec;

use crate::harness::options;

/// Serf's rules must miss an expectation that Uwasa's meet.
#[track_caller]
fn needs_own_rules(seeds: u64, text: &str) {
    for (rules, is_met) in [("uwasa", true), ("serf", false)] {
        let spec = Spec::of(&format!("title = 't'\nconfig.rules = '{rules}'\n{text}"));
        let miss = (1..=seeds).find_map(|seed| {
            let result = run(&spec, seed, &options()).into_root();
            let broken = result.invariants.iter().find(|it| it.standing == Standing::Fail);
            assert!(broken.is_none(), "{rules}, seed {seed}: {broken:?}");
            result.verdicts.into_iter().find(|it| !it.held)
        });
        assert_eq!(miss.is_none(), is_met, "{rules}: {miss:?}");
    }
}

#[test]
fn facts_starve_neither_events_nor_large_queries() {
    let [tag, event, query] = [480, 400, 880].map(|len| "x".repeat(len));
    let text = format!(
        "nodes = 30\nduration = '6s'
        work = [{{ at = '1s', set_tags = {{ a = '{tag}' }}, nodes = ['*'] }},
          {{ at = '2s', event = 'e', payload = '{event}' }},
          {{ at = '2s', query = 'q', ack = true, payload = '{query}' }}]
        expect = [{{ event_coverage = {{ event = 'e', share = 0.95, within = '2s' }} }},
          {{ query = {{ name = 'q', acks = 0.95, within = '3s' }} }}]"
    );
    needs_own_rules(2, &text);
}

#[test]
fn the_transmit_limit_leaves_no_member_out_under_loss() {
    let text = "nodes = 30\nduration = '5.1s'\nnetwork.loss = 0.3
        work = [{ at = '3s', event = 'e' }]
        expect = [{ event_coverage = { event = 'e', within = '2s' } }]";
    needs_own_rules(20, text);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_merge_does_not_wait_for_gossip_also_with_a_crash_and_serfs_members() {
    let text = format!(
        "nodes = {{ count = 70, tags = {{ a = '{}' }} }}\nduration = '55s'
        node = [{{ nodes = 'host32..host38', rules = 'serf' }}]
        fault = [{{ at = '0s', for = '35s', partition = [0.5, 0.5] }}, {{ at = '36s', crash = 'host3' }}]
        expect = [{{ figure = {{ name = 'split_merged', at_most = '14s' }} }}, {{ detected = {{ node = 'host3', within = '18s' }} }}]",
        "x".repeat(480)
    );
    needs_own_rules(2, &text);
}

fn results(seeds: u64, text: &str) -> Vec<SeedResult> {
    let spec = Spec::of(&format!("title = 't'\n{text}"));
    let results = (1..=seeds).map(|seed| run(&spec, seed, &options()).into_root());
    let results = Vec::from_iter(results);
    for result in &results {
        let broken = result.invariants.iter().find(|it| it.standing == Standing::Fail);
        assert!(broken.is_none(), "{broken:?}");
    }
    results
}

#[test]
fn a_full_line_is_taken_neither_for_loss_nor_for_a_cut() {
    for (bandwidth, count) in [("8kB/s", 8), ("4kB/s", 3)] {
        let text = format!(
            "nodes = 20\nduration = '25s'\nconfig.compression = false
            network = {{ latency = '20ms', bandwidth = '{bandwidth}' }}
            work = [{{ at = '2s', event = 'e', payload = '{}{{n}}', from = 'host1', every = '100ms', count = {count} }}]",
            "x".repeat(300)
        );
        let bad = results(6, &text).into_iter().filter(|it| !it.false_failures.is_empty()).count();
        assert!(bad <= 1, "{bad} seeds have false positives at {bandwidth}");
    }
}
