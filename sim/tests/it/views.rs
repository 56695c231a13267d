//! Views: their planted bugs, and discovery without servers.

use uwasa_sim_lab::generate::generate;
use uwasa_sim_search::swarm::Bounds;
use uwasa_testkit::campaign;

use crate::harness::run_text;

const OUTAGE: &str = r#"title = "An instance dies after all servers"
nodes = 6
servers = 1
duration = "60s"
agent.dns.use_cache = true
service = [{ name = "web" }]
work = [{ at = "3s", dns = "web", from = "host2" }, { at = "3s", health = "web", cached = true, from = "host2" }]
fault = [{ at = "10s", crash = "host1" }, { at = "20s", crash = "host6" }]
expect = [
  { requests_failed = { at_most = 0.0 } },
  { dns_dead = { at_most = "30s" } },
  { http_dead = { at_most = "30s" } },
  { server_traffic = { at_most = "1kB/s", after = "11s" } },
]
"#;

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn the_swarm_finds_a_lost_and_a_repeated_delta() {
    let fails = |seed, mutant: Option<&str>| {
        let generated =
            generate(seed, &Bounds { mutant: mutant.map(Into::into), ..Bounds::default() });
        let run =
            || run_text(&generated.document.render(), seed, "views").expect("a valid scenario");
        generated.labels.contains("servers") && run().failure("views").is_some()
    };
    for (name, seed) in [("loses_delta", 5), ("repeats_delta", 5)] {
        campaign::pinned(name, seed, 1..=200, |seed| fails(seed, Some(name)).then_some(()));
        assert!(!fails(seed, None), "{name}, seed {seed}");
    }
}

#[test]
fn the_cache_outlives_the_servers_and_drops_a_node_that_fails() {
    let held = |text: &str| {
        let trial = run_text(text, 1, "replay").expect("a valid scenario");
        assert_eq!(trial.failures, []);
        Vec::from_iter(trial.result.expect("no panic").verdicts.iter().map(|it| it.held))
    };
    assert_eq!(held(OUTAGE), [true; 4]);
    assert!(!held(&OUTAGE.replace("use_cache = true", "use_cache = false"))[0]);
    assert!(!held(&OUTAGE.replace("11s", "0s"))[3]);
}

#[test]
fn deltas_pass_slow_downloads_on_every_hop() {
    for hosts in
        ["leader", "followers", "host4..host9"].into_iter().take(campaign::size(1, usize::MAX))
    {
        let failure = |mutant: &str| {
            let text = format!(
                r#"title = "An instance fails during slow downloads"
nodes = 9
servers = {{ count = 3{mutant} }}
duration = "50s"
service = [{{ name = "web", check = false }}]
work = [{{ at = "12s", health = "web", cached = true, clients = 6, from = "host4..host9" }}]
fault = [{{ at = "15s", slow_download = "{hosts}" }}, {{ at = "17s", maintenance = "host5", service = "web" }}]
"#
            );
            format!("{:?}", run_text(&text, 1, "views").expect("a valid scenario").failures)
        };
        assert_eq!(failure(""), "[]", "{hosts}");
        let planted = failure(r#", mutant = "view_behind_slow_downloads""#);
        assert!(planted.contains("reports an age of"), "{hosts}: {planted}");
    }
}
