//! The answers that an operator reads, from the command line: each wrong answer that `sim` once gave, and `sim why`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// A directory with `s.toml` in it.
struct Case(PathBuf);

impl Case {
    fn new(name: &str, scenario: &str) -> Self {
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("answers-{name}"));
        if dir.exists() {
            std::fs::remove_dir_all(&dir).expect("an old directory can go");
        }
        std::fs::create_dir_all(&dir).expect("a directory for the test");
        std::fs::write(dir.join("s.toml"), format!("title = \"t\"\n{scenario}")).expect("a file");
        Self(dir)
    }

    /// Standard output and standard error of a command that exits with `code`.
    fn sim(&self, code: i32, args: &str) -> String {
        let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
        let output = sim.current_dir(&self.0).args(args.split(' ')).output().expect("sim starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "sim {args}\n{text}");
        text
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.join(file)).expect(file)
    }

    fn summary(&self) -> Value {
        serde_json::from_str(&self.read("reports/s/summary.json")).expect("JSON")
    }

    /// The markup of the report's first screen.
    fn first_screen(&self) -> String {
        let page = self.read("reports/s/report.html");
        let (_, header) = page.split_once("<header>").expect("a header");
        header.split_once("</header>").expect("its end").0.to_owned()
    }
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` here:\n{text}")).1;
    }
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value} is no number"))
}

/// Zone a has one of the three servers, and is cut off for a minute.
const ZONE_CUT: &str = r#"
nodes = 6
servers = 3
seeds = 1
duration = "130s"
regions = [{ name = "a", nodes = ["host1", "host4"] }, { name = "b", nodes = ["host2..host3", "host5..host6"] }]
work = [{ at = "0s", put = "k", clients = 2, from = ["host4", "host5"], every = "500ms" }]
fault = [{ at = "10s", for = "60s", partition = "a" }]
expect = [
  { writes_unavailable = { zone = "b", at_most = "15s" } },
  { writes_unavailable = { zone = "a", at_most = "15s" } },
]
"#;

#[test]
fn a_zone_that_cannot_write_is_not_hidden_by_the_writes_of_another() {
    let case = Case::new("zone-cut", ZONE_CUT);
    let printed = case.sim(1, "run s.toml");
    let summary = case.summary();
    let zone = &summary["runs"][0]["zones"][0];
    let time = number(&zone["writes_unavailable_s"]);
    assert!((59.0..110.0).contains(&time), "{zone}");
    assert_eq!(zone["outages"][0]["host"], "host4");
    assert_eq!(number(&summary["over_seeds"]["zones"][0]["writes_unavailable_s"]["max"]), time);
    let time = format!("{time:.1} s");
    assert_in_order(&printed, &["PASS", "in zone b", "MISS", "in zone a", &time]);
    assert_in_order(&printed, &["what clients saw", "zone a", "writes were unavailable", &time]);
    assert_in_order(&case.first_screen(), &["zone a", "writes were unavailable", &time]);
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn sweeps_and_comparisons_have_the_figures_of_each_zone() {
    let case = Case::new("sweep", &ZONE_CUT.replace("130s", "30s").replace("60s", "5s"));
    let table = case.sim(0, "sweep s.toml --grid fault[0].for=2s,9s --out out");
    assert_in_order(&table, &["zone | writes_unavailable", "2s |    a |", "9s |    b |"]);
    let rows: Vec<Value> = case.read("out/results.jsonl").lines().flat_map(str::parse).collect();
    let [short, long] = [0, 1].map(|row| number(&rows[row]["zones"][0]["writes_unavailable_s"]));
    assert!(short < 8.0 && long > 8.0, "{short} {long}");
    assert!(case.read("out/table.csv").contains("9s,zone.a.writes_unavailable,1,0,"));
    let other = "sweep s.toml --grid fault[0].for=2s,9s --out out --set expect[0].seeds_share=0.5";
    case.sim(2, other);
    let compared = case.sim(0, "compare s.toml --set-b fault[0].for=12s");
    assert_in_order(&compared, &["zone.a.writes_unavailable", "s longer"]);
}

#[test]
fn a_checker_that_is_off_under_a_leader_does_not_blame_an_election() {
    let too_slow = "limited bandwidth, or too much delay or loss for the timeouts";
    let impaired = "a leader that is impaired or cut off";
    let hang = r#"fault = [{ at = "5s", for = "20s", hang_disk = "leader" }]"#;
    for (cause, invariant, reason) in [
        (r#"network = { latency = "80ms" }"#, "catalog_converges", too_slow),
        (r#"network = { bandwidth = "1000MB/s" }"#, "catalog_converges", too_slow),
        (hang, "replication", impaired),
    ] {
        let cluster = "nodes = 5\nservers = 3\nseeds = 1\nduration = \"30s\"";
        let case = Case::new("checker-off", &format!("{cluster}\n{cause}"));
        case.sim(0, "run s.toml");
        let off = &case.summary()["checkers_off"];
        let share = |reason: &str| -> f64 {
            let all = off.as_array().expect("a list").iter();
            let named = all.filter(|it| it["invariant"] == invariant && it["reason"] == reason);
            named.map(|it| number(&it["share"])).sum()
        };
        assert!(share(reason) > 2.0 * share("an election"), "{cause}: {off}");
    }
}

const NO_QUORUM: &str = r#"
nodes = 5
servers = 3
seeds = 1
duration = "80s"
service = [{ name = "web", check = { interval = "1s" } }]
work = [
  { at = "0s", read = "k", rate = 4 },
  { at = "0s", read = "k", mode = "stale", every = "500ms", from = "host3" },
  { at = "0s", watch_service = "web" },
]
fault = [
  { at = "9s", for = "4s", fail_service = "web", on = "host5" },
  { at = "20s", crash = "host1..host2" },
  { at = "50s", restart = "down" },
]
expect = [
  { reads_unavailable = { at_least = "29s", at_most = "36s" } },
  { watches_unavailable = { at_least = "29s", at_most = "36s" } },
  { fewest_instances = { service = "web", at_least = 1, at_most = 1 } },
  { clients_affected = { at_least = 0.6, at_most = 0.7 } },
  { requests_failed = { at_least = 0.2, at_most = 0.35 } },
  { read_latency = { at_least = "1s" } },
  { read_latency = { quantile = 0.5, at_most = "10ms" } },
  { watch_latency = { at_most = "50ms" } },
]
"#;

#[test]
fn readers_and_watchers_have_outages_too() {
    let printed = Case::new("readers", NO_QUORUM).sim(0, "run s.toml --no-report");
    assert_in_order(&printed, &["worst client", "reads were", "clients affected", "2 of 3", "p99"]);
}

const CUT_WATCHER: &str = r#"
nodes = 3
servers = 1
seeds = 1
duration = "20s"
work = [{ at = "0s", put = "k", every = "200ms", from = "host2" }, { at = "0s", watch = "k", from = "host3" }]
fault = [{ at = "10s", for = "2500ms", partition = "host3" }]
expect = [{ watches_unavailable = { at_least = "2s", at_most = "4s" } }, { requests_failed = { at_most = 0 } }]
"#;

#[test]
fn a_watch_that_lags_without_an_error_is_an_outage_and_a_quick_write_is_none() {
    let printed = Case::new("lag", CUT_WATCHER).sim(0, "run s.toml --no-report");
    assert_in_order(&printed, &["writes were unavailable", "none", "watches", "1 term had"]);
}

const LOAD: &str = r#"
nodes = 4
servers = 3
seeds = 1
duration = "10s"
network.bandwidth = "4MB"
work = [
  { at = "4s", for = "4s", put = "k", keys = 200, value_size = "100kB", rate = 5 },
  { at = "4s", read = "k", keys = 200 },
  { at = "4s", for = "4s", dns = "nope", unknown = true, rate = 100, from = "host4" },
]
fault = [{ at = "7s", for = "2s", partition = "host4" }]
expect = [{ write_latency = { quantile = 0.5, at_least = "50ms", at_most = "150ms" } }]
"#;

#[test]
fn an_open_loop_keeps_its_rate_and_large_values_cost_time_and_bytes() {
    let case = Case::new("load", LOAD);
    case.sim(0, "run s.toml --history 0");
    let figures = &case.summary()["over_seeds"];
    let dns = &figures["requests"][2];
    // Requests before the first answer do not count.
    assert!((390.0..400.0).contains(&number(&dns["count"])), "{dns}");
    assert!((100.0..200.0).contains(&number(&dns["failed"])), "{dns}");
    let rate = |key: &str| number(&figures[format!("{key}_bytes_per_second")]["max"]);
    assert!((3e5..5e5).contains(&rate("raft")) && rate("rpc") > 1.5e5, "{figures}");
    assert!(rate("gossip") < 5e3 && rate("busiest_server") > 3e5 && rate("server_peak") > 1e6);
    assert!(number(&figures["bytes_per_node_second"]["max"]) > 1e5);
}

#[test]
fn loads_beyond_the_limits_are_refused() {
    let case = Case::new("limits", LOAD);
    for (change, error) in [
        ("work[0].value_size=1MiB", "from 8 to \"512KiB\""),
        ("work[0].keys=5000", "lower `keys` or `value_size`"),
        ("work[0].rate=20000", "lower `rate` or `timeout`"),
        ("work[0].every=1s", "remove one of them"),
        ("work[1].value_size=9", "it is for `put` and `swap`"),
        ("work[2].keys=9", "it is for `put`, `swap` and `read`"),
        ("work[2].dns=consul", "exists"),
    ] {
        assert_in_order(&case.sim(2, &format!("run s.toml --set {change}")), &[error]);
    }
}

const CALM: &str = r#"
nodes = 4
servers = 3
seeds = 2
duration = "8s"
work = [{ at = "0s", put = "k", every = "200ms" }]
expect = [{ writes_again = { within = "3s" } }, { writes_unavailable = { at_most = "1s" } }, { no_false_failures = true }]
"#;

#[test]
fn writes_again_holds_when_the_leader_survives() {
    let printed = Case::new("survives", CALM).sim(0, "run s.toml --no-report");
    assert_in_order(&printed, &["PASS  some client writes again", "the leader was never lost"]);
    let dead = format!("{CALM}fault = [{{ at = \"0s\", crash = [\"host1..host2\"] }}]");
    let printed = Case::new("never-led", &dead).sim(1, "run s.toml --no-report");
    assert_in_order(&printed, &["MISS  some client writes", "no write was ever acknowledged"]);
    assert_in_order(&printed, &["MISS  the longest wait", "did not end", "≥ "]);
}

#[test]
fn validate_counts_the_expectations_about_servers() {
    assert!(Case::new("validate", CALM).sim(0, "validate s.toml").contains("3 expectations"));
}

#[test]
fn an_objective_that_nobody_measures_is_refused() {
    let scenario = r#"
nodes = 6
servers = 3
duration = "9s"
regions = ["a", "b"]
service = [{ name = "web" }]
work = [{ at = "0s", dns = "web", from = "a" }, { at = "0s", lock = "leader" }]
expect = [
  { writes_unavailable = { at_most = "1s" } },
  { dns_dead = { zone = "b", at_most = "1s" } },
  { dns_dead = { zone = "c", at_most = "1s" } },
  { locks_lost = { key = "laeder", at_most = 0 } },
  { locks_lost = { at_least = 2, at_most = 1 } },
  { dns_failed = { within = "1s" } },
]
"#;
    let errors = Case::new("refused", scenario).sim(2, "validate s.toml");
    for error in [
        "needs a client that writes",
        "needs a client in \"b\" that looks up a service over DNS",
        "there is no region \"c\": write \"a\" or \"b\"",
        "did you mean \"leader\"?",
        "is above `at_most`",
        "write `at_most`",
    ] {
        assert!(errors.contains(error), "{error}\n{errors}");
    }
}

#[test]
fn the_terminal_and_the_report_count_wrong_verdicts_alike() {
    let scenario = "nodes = 20\nseeds = 2\nduration = \"60s\"\nconfig.rules = \"serf\"\n\
                    fault = [{ at = \"5s\", for = \"25s\", partition = \"host7\" }]";
    let case = Case::new("false-positives", scenario);
    let printed = case.sim(0, "run s.toml");
    let figures = &case.summary()["over_seeds"];
    let runs = case.summary()["runs"].as_array().expect("runs").clone();
    let count: f64 = runs.iter().map(|it| number(&it["false_failures"])).sum();
    assert!(number(&figures["false_failures_by_sick"]["max"]) > 0.0, "host7 is degraded");
    let (_, rest) = printed.split_once(&format!("wrong verdicts   {count} in ")).expect(&printed);
    let details = rest.lines().next().expect("a line");
    assert_in_order(&case.first_screen(), &[&format!("<b>{count}</b>"), "wrong verdicts", details]);
}

#[test]
fn the_report_shows_the_seed_of_the_verdict_and_not_a_tolerated_miss() {
    let scenario = |limit: &str| {
        format!(
            "nodes = 8\nseeds = 6\nduration = \"25s\"\nfault = [{{ at = \"2s\", crash = [\"host3\"] }}]\n\
             expect = [\n{{ detected = {{ node = \"host3\", within = \"{limit}\" }} }},\n\
             {{ detected = {{ node = \"host3\", within = \"1ms\" }}, seeds_share = 0.01 }},\n]"
        )
    };
    let case = Case::new("shown", &scenario("20s"));
    case.sim(1, "run s.toml");
    let runs = case.summary()["runs"].as_array().expect("runs").clone();
    let time = |run: &Value| number(&run["departures"][0]["t100_s"]);
    // Seed 1 meets the first expectation, and like every seed misses the second.
    let later = runs.iter().find(|run| time(run) > time(&runs[0]) + 0.01).expect("a slower seed");
    let case = Case::new("shown", &scenario(&format!("{:.0}ms", 1e3 * time(&runs[0]) + 5.0)));
    case.sim(1, "run s.toml");
    let seed = &later["seed"];
    assert!(case.first_screen().contains(&format!("Shown: seed {seed}, the first that misses it")));
    assert!(case.sim(0, "why reports/s host1 host3").starts_with(&format!("s, seed {seed}\n")));
}

const HOST_DIES: &str = r#"
nodes = 6
servers = 3
seeds = 1
duration = "60s"
service = [{ name = "web", on = ["host4", "host6"], check = { interval = "5s" } }, { name = "idle", on = "host6" }]
work = [
  { at = "0s", lock = "<b>", from = "host4", ttl = "120s", hold = "290s" },
  { at = "6s", lock = "<b>", from = "host5", ttl = "120s", hold = "290s" },
  { at = "0s", dns = "web", from = "host5", every = "500ms" },
]
fault = [{ at = "10s", crash = ["host4"] }, { at = "40s", for = "10s", fail_service = "web", on = "host6" }]
expect = [
  { locks_lost = { at_least = 1, at_most = 1 } },
  { lock_handover = { key = "<b>", at_least = "15s", at_most = "30s" } },
  { dns_dead = { service = "web", at_least = "3s", at_most = "15s" } },
]
"#;

#[test]
fn why_gives_the_chain_of_causes_for_a_lock_and_a_service() {
    let case = Case::new("why", HOST_DIES);
    let printed = case.sim(0, "run s.toml");
    assert_in_order(
        &printed,
        &["host4 lost \"<b>\" at 10.0 s", "host5", "its host went down", "serfHealth"],
    );
    assert!(case.first_screen().contains("host4 lost &quot;&lt;b&gt;&quot;"));
    assert_eq!(case.summary()["runs"][0]["locks_lost"][0]["holder_cause"], "host_off");
    let lock = case.sim(0, "why reports/s --lock <b>");
    let gossip = ["host4 loses power", "gossip:", "sets serfHealth of host4 to critical"];
    assert_in_order(&lock, &["lost   <- why?", "held at the end", "host4 acquires"]);
    assert_in_order(&lock, &gossip);
    assert_in_order(
        &lock,
        &["the session of host4 ends", "lock delay of 15.0 s ends", "host5 acquires"],
    );
    assert_eq!(lock, case.sim(0, "why s.toml --lock <b>"));
    assert_in_order(&case.sim(0, "why reports/s --service web --at 12s"), &gossip);
    let service = case.sim(0, "why reports/s --service web --at 49s");
    let chain = ["web on host6 is down", "sets the check of web to critical", "the catalog lists"];
    assert_in_order(&service, &chain);
    for (question, error) in [
        ("--lock <c>", "did you mean <b>?"),
        ("--service wbe", "did you mean web?"),
        ("--service idle", "no client looks it up"),
        ("--service web --zone north", "no such zone"),
        ("--service web --lock <b>", "cannot be used with"),
        ("host1 --lock <b>", "cannot be used with"),
        ("--leader --zone a", "--lock"),
    ] {
        assert_in_order(&case.sim(2, &format!("why reports/s {question}")), &[error]);
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn servers_that_come_and_go_are_judged_by_the_voters_of_the_moment() {
    let scenario = r#"
nodes = 7
servers = { count = 3, spare = 3 }
seeds = 1
duration = "50s"
work = [{ at = "0s", put = "k", every = "500ms" }]
fault = [{ at = "5s", add_server = "host5" }, { at = "40s", partition = "leader" }]
"#;
    let case = Case::new("voters", scenario);
    case.sim(0, "run s.toml");
    let roles = case.read("reports/s/servers-leaders.svg");
    assert!(
        roles.contains("not a voter") && !roles.contains("host6"),
        "an unused spare has no row"
    );
    let why = case.sim(0, "why reports/s --leader --at 49s");
    assert!(
        why.contains("is cut off from") && why.contains("host5") && !why.contains("host4"),
        "{why}"
    );
    assert_in_order(&case.sim(2, "why reports/s host4 --leader"), &["host1, host2, host3, host5"]);
}

#[test]
fn two_holders_are_named_with_their_cause() {
    let text = r#"nodes = 3
        servers = 1
        seeds = 1
        duration = "40s"
        work = [
          { at = "0s", lock = "db", from = "host2", hold = "1h", lock_delay = "10s" },
          { at = "4s", lock = "db", from = "host3", hold = "1h" },
        ]
        fault = [{ at = "5s", for = "30s", pause = "host2" }]"#;
    let case = Case::new("overlap", text);
    assert_in_order(
        &case.sim(0, "run s.toml"),
        &["lock overlap", "host2 and host3", "a paused holder"],
    );
    assert!(case.first_screen().contains("Overlapping lock holders"));
    assert_eq!(case.summary()["runs"][0]["lock_overlaps"][0]["until_s"], 35.0);
}
