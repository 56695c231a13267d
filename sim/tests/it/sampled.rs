//! Sampled bytes change no decision and no verdict.

use uwasa_core::config::Mutant;
use uwasa_core::io::Output;
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::digest::Digest;
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::runner::{Progress, run_seeds};
use uwasa_sim_engine::run::{Options, Simulation, run};
use uwasa_sim_engine::totals::Totals;
use uwasa_sim_lab::generate::generate;
use uwasa_sim_scenario::Spec;
use uwasa_sim_search::swarm::Bounds;
use uwasa_testkit::campaign;

use crate::harness::{PLUGIN, options};

const KEY: &str = "encrypt = 'AAECAwQFBgcICQoLDA0ODw=='";
const OTHER_KEY: &str = "'EBESExQVFhcYGRobHB0eHw=='";

/// Hashes the state changes and events of all nodes, with their times.
#[derive(Debug)]
struct Changes<'a>(&'a mut Digest);

impl Observer for Changes<'_> {
    fn observe(&mut self, Moment { at, node }: Moment, fact: &Fact<'_>, _: WorldView<'_>) {
        if let Fact::Trace(trace) = fact {
            self.0.add(at, node, &Output::Trace(**trace));
        } else if let Fact::Event(event) = fact {
            self.0.add(at, node, &Output::Event((*event).clone()));
        }
    }
}

/// A scenario with exact and with sampled bytes, at any size.
fn both(text: &str) -> [Spec; 2] {
    [None, Some(0)].map(|from| {
        let mut spec = Spec::of(text);
        spec.datacenters[0].sampled_from = from;
        spec
    })
}

/// The results with exact and with sampled bytes, which must have the same state changes, counters and verdicts.
fn compare(text: &str, seed: u64) -> [SeedResult; 2] {
    let [exact, sampled] = both(text).map(|spec| {
        let mut changes = Digest::new();
        let observer = Box::new(Changes(&mut changes));
        let run = Simulation::observed(&spec, seed, &options(), Some(observer)).finish();
        let result = run.into_root();
        let totals = Totals { datagram_bytes: 0, stream_bytes: 0, ..result.totals };
        let invariants = &result.invariants;
        (format!("{changes:?} {totals:?} {invariants:?} {:?}", result.verdicts), result)
    });
    assert_eq!(exact.0, sampled.0, "seed {seed} of:\n{text}");
    [exact.1, sampled.1]
}

/// Compares a world of 20 hosts, two of which the model follows. A crash and an event give them something to gossip about.
fn compare_small(rest: &str, faults: &str, work: &str) -> Totals {
    let text = format!(
        "title = 't'\nnodes = 20\nduration = '20s'\n{rest}
        fault = [{{ at = '1s', crash = 'host20' }}, {faults}]
        work = [{{ at = '3s', event = 'e', from = 'host1', payload = '{}' }}, {work}]",
        "abc".repeat(100)
    );
    let [exact, sampled] = compare(&text, 1);
    assert_ne!(exact.trace_hash, sampled.trace_hash, "nothing was abridged in:\n{text}");
    sampled.totals
}

#[test]
fn faults_that_read_no_bytes_lead_to_the_same_decisions() {
    for fault in [
        "restart = 'host5..host9'",
        "wipe = 'host5..host9'",
        "move = { node = 'host5', to = '10.9.9.9:7946' }",
        "for = '9s', clock = { nodes = 'host5..host9', drift = 0.2, jump = '2s' }",
        "for = '9s', partition = [0.5, 0.5]",
        "for = '9s', partition = { ring = 3 }",
        "for = '9s', degrade = { burst = { loss = 0.9, enter = 0.05, leave = 0.2 } }",
        "for = '9s', cut = { to = 'host5..host9' }",
        "for = '9s', degrade = { loss = 0.3, duplicate = 0.2, reorder = 0.2, reorder_delay = '300ms' }",
    ] {
        compare_small("", &format!("{{ at = '2s', {fault} }}"), "");
    }
}

#[test]
fn old_news_from_a_forbidden_address_is_counted_as_refused() {
    let moves = "{ at = '2s', move = { node = 'host5', to = '10.9.9.9:7946' }, snapshot = 'kept' }";
    let totals = compare_small("config.cidrs_allowed = ['10.0.0.0/16']", moves, "");
    assert!(totals.dropped_input > 0);
}

#[test]
fn a_receive_buffer_overflows_at_the_same_datagram() {
    // Whether these events take one frame or two depends on how well they compress.
    let work = (0..12).map(|it| {
        let payload = String::from_iter(
            (0..110).map(|at| format!("{:x}", (at * at * 7_919 + it * at * 31) % 65_521)),
        );
        format!("{{ at = '4s', event = 'e{it}', from = 'host1', payload = '{payload}' }},")
    });
    let work = String::from_iter(work);
    for (fault, bytes_max) in [
        ("pause = 'host5..host9'", 1_400),
        ("pause = 'host5..host9'", 2_000),
        ("block = 'host5..host9'", 1_400),
        ("slow = { nodes = 'host5..host9', per_input = '400ms' }", 1_400),
    ] {
        let rest = format!("network.receive_buffer = 30000\nconfig.packet_bytes_max = {bytes_max}");
        let totals = compare_small(&rest, &format!("{{ at = '2s', for = '9s', {fault} }}"), &work);
        assert!(totals.datagrams_overflowed > 0, "{fault}");
    }
}

#[test]
fn a_link_that_reads_bytes_gets_those_of_the_wire() {
    for config in [String::new(), format!("config = {{ label = 'blue', {KEY} }}")] {
        for how in ["corrupt = 0.2", "truncate = 0.2", "replay = 0.2", "mtu = 170"] {
            // The blocked hosts have built their datagrams before the link goes bad.
            let faults = format!(
                "{{ at = '1s', for = '3s', block = 'host5..host9' }}, {{ at = '2s', for = '9s', degrade = {{ {how} }} }}"
            );
            let it = compare_small(&config, &faults, "");
            assert!(
                it.datagrams_damaged + it.datagrams_replayed + it.datagrams_too_long > 0,
                "{how}"
            );
        }
    }
}

#[test]
fn nodes_refuse_the_same_messages_for_their_keys_and_labels() {
    let rekey = |keys: &str| {
        format!("{{ at = '2s', rekey = {{ nodes = 'host5..host9', keys = [{keys}] }} }}")
    };
    let rotation = format!(
        "{{ at = '4s', keys = 'install', key = {OTHER_KEY}, from = 'host1' }},
         {{ at = '5s', keys = 'use', key = {OTHER_KEY}, from = 'host1' }}"
    );
    for (config, faults, work) in [
        (KEY.to_owned(), rekey(OTHER_KEY), ""),
        (KEY.to_owned(), rekey(""), ""),
        (format!("{KEY}, verify_incoming = false"), rekey(OTHER_KEY), ""),
        (format!("{KEY}, verify_outgoing = false"), String::new(), ""),
        (
            KEY.to_owned(),
            "{ at = '2s', for = '12s', partition = 'host5..host9' }".into(),
            &rotation,
        ),
        ("label = 'blue', skip_inbound_label_check = true".into(), String::new(), ""),
    ] {
        let totals = compare_small(&format!("config = {{ {config} }}"), &faults, work);
        assert!(totals.dropped_input > 0, "{config}: {faults}");
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn servers_and_their_faults_lead_to_the_same_decisions() {
    let faults = "{ at = '4s', for = '3s', pause = 'leader' }, { at = '5s', for = '5s', wall_clock = 'host2', offset = '1h' },
        { at = '9s', replace_server = 'host3' }";
    compare_small("servers = 3", faults, "{ at = '0s', put = 'k', every = '1s' }");
    compare_small("servers = { count = 3, spare = 1 }", "{ at = '4s', add_server = 'host4' }", "");
}

#[test]
fn under_a_limit_on_bandwidth_the_figures_agree_within_the_spread_of_the_seeds() {
    let text = "title = 't'\nnodes = 20\nduration = '30s'\nnetwork.bandwidth = '4kB/s'
        fault = [{ at = '1s', for = '15s', partition = [0.5, 0.5] }]";
    let figures: [fn(&Totals) -> u64; 3] =
        [|it| it.datagrams_sent, |it| it.datagram_bytes, |it| it.suspicions];
    let [exact, sampled] = both(text).map(|spec| {
        [1, 2, 3, 4].map(|seed| run(&spec, seed, &Options::unchecked()).into_root().totals)
    });
    for figure in figures {
        let mut exact = exact.each_ref().map(figure);
        exact.sort_unstable();
        let mean = sampled.iter().map(figure).sum::<u64>() / 4;
        assert!((exact[0]..=exact[3]).contains(&mean), "{mean} and {exact:?}");
    }
}

#[test]
fn random_scenarios_have_the_same_state_changes_and_verdicts() {
    // The model follows all hosts of a smaller world, so all its bytes would be exact.
    let bounds = Bounds { nodes: 17..=30, mutant: None };
    let count = if crate::is_heavy() { 200 } else { campaign::size(1, 12) };
    let compared = (1..4_000)
        .map(|seed| (generate(seed, &bounds).document.render(), seed))
        .filter(|(text, _)| Spec::of(text).root().network.bandwidth == 0)
        .map(|(text, seed)| compare(&text, seed))
        .filter(|[exact, sampled]| exact.trace_hash != sampled.trace_hash);
    assert_eq!(compared.take(count).count(), count);
}

#[test]
fn an_abridged_state_keeps_the_common_members_that_decide_about_old_events() {
    // The table of host18 is full, so only the other members show host23 that it joins its own cluster.
    let text = "title = 't'\nnodes = 25\nduration = '100s'
        start = { discover_limit = 2, join_after = '2.7s', kind = 'cold', stagger = '2.36s' }
        config = { members_max = 24 }
        network = { duplicate = 0.005071, jitter = '30ms', latency = '5.5ms' }
        work = [{ at = '15.27s', event = 'e', from = 'host9' }, { at = '82.69s', join = ['host23'], to = ['host18'] }]";
    compare(text, 906);
}

#[test]
fn byte_counts_are_within_one_percent_and_exact_without_compression() {
    for (start, config, tolerance) in [
        ("warm", String::new(), 1),
        ("cold", format!("label = 'blue', {KEY}"), 1),
        ("warm", format!("label = 'blue', compression = false, {KEY}"), 0),
    ] {
        let text = format!(
            "title = 't'\nnodes = {}\nduration = '50s'\nstart = '{start}'\nconfig = {{ {config} }}
            network = {{ latency = {{ median = '500us', p99 = '3ms' }}, loss = 0.01 }}
            fault = [{{ at = '5s', for = '25s', partition = [0.5, 0.5] }}]
            work = [{{ at = '12s', event = 'e', payload = 'abcabcabc' }}]",
            campaign::size(40, 200)
        );
        let [exact, sampled] = compare(&text, 1).map(|it| it.totals);
        for (exact, sampled) in [
            (exact.datagram_bytes, sampled.datagram_bytes),
            (exact.stream_bytes, sampled.stream_bytes),
        ] {
            assert!(
                exact.abs_diff(sampled) * 100 <= exact * tolerance,
                "{config}: {exact} and {sampled}"
            );
        }
    }
}

fn short(nodes: usize, rest: &str) -> Spec {
    Spec::of(&format!("title = 't'\nnodes = {nodes}\nduration = '3s'\n{rest}"))
}

#[test]
fn only_small_worlds_and_those_that_ask_for_it_have_exact_bytes() {
    assert!(short(200, &format!("config.{KEY}")).root().samples_bytes());
    assert_ne!(
        short(200, "").root().config_hash,
        short(200, "config.exact_bytes = true").root().config_hash
    );
    assert!(!short(199, "").root().samples_bytes());
    assert!(!short(200, "config.exact_bytes = true").root().samples_bytes());
    for rest in [
        "servers = 3",
        "network.bandwidth = '1MB/s'",
        "fault = [{ at = '1s', for = '1s', pause = 'host1' }]",
        &format!("config = {{ {KEY}, verify_outgoing = false }}"),
    ] {
        assert!(short(200, rest).root().samples_bytes(), "{rest}");
    }
}

#[test]
fn neither_checkers_nor_jobs_change_a_sampled_run_and_it_says_what_is_estimated() {
    let spec = short(200, "fault = [{ at = '1s', partition = [0.5, 0.5] }]");
    let unchecked = run(&spec, 1, &Options::unchecked()).into_root();
    let runs =
        run_seeds(&spec, PLUGIN, &[1, 2], 2, Some(100), &Progress::default()).expect("no panic");
    let checked = &runs[0].root();
    assert_eq!(unchecked.trace_hash, checked.trace_hash);
    assert!(checked.notes[0].contains("config.exact_bytes"), "{:?}", checked.notes);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_planted_bugs_are_found_with_sampled_bytes_and_observers() {
    let missed = Mutant::ALL.into_iter().map(|it| it.1).filter(|name| {
        let file = format!("{}/tests/mutants/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(&file)
            .expect("its scenario")
            // A larger cluster takes longer to suspect a host.
            .replace("for = \"3s\"\npause = [\"host2\"]", "for = '8s'\npause = 'host2'")
            .replace(r#"[["host1", "host2"], ["host3", "host4"]]"#, "[0.5, 0.5]")
            .replace("host4", "host300");
        let mut sets = vec![format!("config.mutant={name}"), "nodes=300".into()];
        // Their checkers' deadlines grow with the cluster.
        sets.extend(
            ["probe_skips_last", "intents_ignored"].contains(name).then(|| "duration=900s".into()),
        );
        let spec = Spec::parse(&text, file.as_ref(), &sets).expect("a scenario");
        assert!(spec.root().samples_bytes(), "{name}");
        let all = run(&spec, 1, &options()).into_root().invariants;
        all.iter().all(|it| it.standing != Standing::Fail)
    });
    assert_eq!(Vec::from_iter(missed), [""; 0]);
}
