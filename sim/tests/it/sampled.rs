//! Sampled bytes change no decision and no verdict.

use uwasa_core::config::Mutant;
use uwasa_core::io::Output;
use uwasa_sim_commands::search::swarm::{Bounds, generate};
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::digest::Digest;
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::runner::{Progress, run_seeds};
use uwasa_sim_engine::run::{Options, Simulation, run};
use uwasa_sim_engine::totals::Totals;
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

const KEY: &str = "encrypt = 'AAECAwQFBgcICQoLDA0ODw=='";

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

/// The results with exact and with sampled bytes, at any size. `None`: the scenario needs exact ones.
fn compare(text: &str, seed: u64) -> Option<[SeedResult; 2]> {
    let specs = [None, Some(0)].map(|from| {
        let mut spec = Spec::of(text);
        spec.datacenters[0].sampled_from = from;
        spec
    });
    specs[1].root().samples_bytes().then_some(())?;
    let [exact, sampled] = specs.map(|spec| {
        let mut changes = Digest::new();
        let observer = Box::new(Changes(&mut changes));
        let run = Simulation::observed(&spec, seed, &Options::default(), Some(observer)).finish();
        let result = run.into_root();
        let totals = Totals { datagram_bytes: 0, stream_bytes: 0, ..result.totals };
        // That invariant needs exact bytes.
        let invariants =
            Vec::from_iter(result.invariants.iter().filter(|it| it.name != "checkpoints"));
        (format!("{changes:?} {totals:?} {invariants:?} {:?}", result.verdicts), result)
    });
    assert_eq!(exact.0, sampled.0, "seed {seed} of:\n{text}");
    Some([exact.1, sampled.1])
}

#[test]
fn random_scenarios_have_the_same_state_changes_and_verdicts() {
    // The model follows all hosts of a smaller world, so all its bytes would be exact.
    let bounds = Bounds { nodes: 17..=30, mutant: None };
    let count = if crate::is_heavy() { 200 } else { campaign::size(1, 12) };
    let compared = (1..4_000)
        .filter_map(|seed| compare(&generate(seed, &bounds).document.render(), seed))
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
    assert!(compare(text, 906).is_some());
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
        let [exact, sampled] = compare(&text, 1).expect("nothing reads bytes").map(|it| it.totals);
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
fn small_worlds_and_those_that_read_bytes_have_exact_ones() {
    assert!(short(200, &format!("config.{KEY}")).root().samples_bytes());
    assert_ne!(
        short(200, "").root().config_hash,
        short(200, "config.exact_bytes = true").root().config_hash
    );
    assert!(!short(199, "").root().samples_bytes());
    for rest in [
        "config.exact_bytes = true",
        "network.bandwidth = '1MB/s'",
        "fault = [{ at = '1s', for = '1s', pause = 'host1' }]",
        &format!("config = {{ {KEY}, verify_outgoing = false }}"),
    ] {
        assert!(!short(200, rest).root().samples_bytes(), "{rest}");
    }
}

#[test]
fn neither_checkers_nor_jobs_change_a_sampled_run_and_it_says_what_is_estimated() {
    let spec = short(200, "fault = [{ at = '1s', partition = [0.5, 0.5] }]");
    let unchecked = run(&spec, 1, &Options::unchecked()).into_root();
    let runs =
        run_seeds(&spec, None, &[1, 2], 2, Some(100), &Progress::default()).expect("no panic");
    let checked = &runs[0].root();
    assert_eq!(unchecked.trace_hash, checked.trace_hash);
    assert!(checked.notes[0].contains("config.exact_bytes"), "{:?}", checked.notes);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_planted_bugs_are_found_with_sampled_bytes_and_observers() {
    let missed = Mutant::ALL.into_iter().map(|it| it.1).filter(|name| {
        let file = format!("{}/tests/mutants/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        // A pause would need exact bytes.
        let text = std::fs::read_to_string(&file)
            .expect("its scenario")
            .replace("for = \"3s\"\npause = [\"host2\"]", "for = '8s'\npartition = 'host2'")
            .replace(r#"[["host1", "host2"], ["host3", "host4"]]"#, "[0.5, 0.5]")
            .replace("host4", "host300");
        let mut sets = vec![format!("config.mutant={name}"), "nodes=300".into()];
        // Their checkers' deadlines grow with the cluster.
        sets.extend(
            ["probe_skips_last", "intents_ignored"].contains(name).then(|| "duration=900s".into()),
        );
        let spec = Spec::parse(&text, file.as_ref(), &sets).expect("a scenario");
        assert!(spec.root().samples_bytes(), "{name}");
        let all = run(&spec, 1, &Options::default()).into_root().invariants;
        all.iter().all(|it| it.standing != Standing::Fail)
    });
    assert_eq!(Vec::from_iter(missed), [""; 0]);
}
