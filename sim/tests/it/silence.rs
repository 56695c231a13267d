//! The line that says how long a host may be silent, held against simulated pauses, cuts and crashes.

use uwasa_sim_base::{seconds, sorted};
use uwasa_sim_engine::results::metric_table::FLAPS;
use uwasa_sim_engine::run::run;
use uwasa_sim_report::silence::Silence;
use uwasa_sim_scenario::Spec;
use uwasa_sim_summary::Summary;
use uwasa_sim_summary::outcome::Timing;
use uwasa_testkit::campaign;

use crate::harness::options;
use crate::program::{folder, sim, text};

const SEEDS: u64 = 7;
/// Three sizes, and the smallest also with other timing.
const CLUSTERS: [(usize, &str); 4] =
    [(5, ""), (30, ""), (120, ""), (5, "config.probe_interval = '2s'\nconfig.suspicion_mult = 3")];

fn spec((nodes, config): (usize, &str), fault: &str) -> Spec {
    Spec::of(&format!(
        "title = 't'\nnodes = {nodes}\nduration = '20s'\nfault = [{fault}]\nconfig.compression = false\n{config}"
    ))
}

fn summary(spec: &Spec) -> Summary<'_> {
    let runs = (1..=SEEDS).map(|seed| run(spec, seed, &options())).collect();
    Summary::new(spec, runs, &Timing::default())
}

fn predicted(cluster: (usize, &str)) -> Silence {
    Silence::of(spec(cluster, "").root()).expect("members that probe")
}

#[test]
fn a_host_survives_the_stated_silence_but_not_a_much_longer_one() {
    for cluster in CLUSTERS.into_iter().take(campaign::size(1, usize::MAX)) {
        let tolerated = seconds(predicted(cluster).tolerated);
        for (fault, longer) in [("pause", 3.0), ("partition", 2.0)] {
            let is_evicted = |length: f64| {
                let spec = spec(
                    cluster,
                    &format!("{{ at = '1s', for = '{length:.3}s', {fault} = 'host2' }}"),
                );
                summary(&spec).root().values.iter().any(|it| it.count(FLAPS) > 0)
            };
            // The line rounds down, too.
            assert!(!is_evicted(tolerated - 0.01), "{cluster:?}: {fault} of {tolerated} s");
            assert!(is_evicted(tolerated + longer), "{cluster:?}: {fault} of {tolerated} s");
        }
    }
}

#[test]
fn a_crash_is_known_after_about_the_stated_time() {
    for cluster in CLUSTERS {
        let spec = spec(cluster, "{ at = '1s', crash = 'host2' }");
        let summary = summary(&spec);
        let times = summary.root().results.iter().map(|it| it.departures[0].delays.last());
        let times = sorted(times.map(|it| seconds(*it.expect("a detection"))));
        let ratio = times[times.len() / 2] / predicted(cluster).crash_known(0.5);
        assert!((0.85..1.15).contains(&ratio), "{cluster:?}: {times:?}");
    }
}

#[test]
fn validate_and_run_say_how_long_a_host_may_be_silent() {
    let dir = folder("silence");
    std::fs::write(dir.join("s.toml"), "title = 't'\nnodes = 30\nduration = '1s'").expect("a file");
    let said = |command: &str| text(&sim(&dir, &Vec::from_iter(command.split(' '))).stdout);
    for verb in ["validate s.toml", "run s.toml --no-report"] {
        let line = "at 30 hosts, a host may be silent for 5.9 s; a crash is known after 8.1 s";
        assert!(said(verb).contains(line), "{}", said(verb));
        let under_serf = said(&format!("{verb} --set config.rules=serf"));
        assert!(under_serf.contains("a host may usually pause for 5.9 s"), "{under_serf}");
        let alone = said(&format!("{verb} --set nodes=1"));
        assert!(alone.contains("1 node") && !alone.contains("a host may"), "{alone}");
    }
    assert_eq!(said("validate three-datacenters").matches("a host may be silent").count(), 3);
}
