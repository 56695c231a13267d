//! `sim why` as users meet it: answers from a report and from a scenario, and every way to ask wrongly.

use std::path::PathBuf;
use std::process::Output;

use crate::program::sim;

const CRASH: &str = r#"
title = "Five and a crash"
nodes = { count = 5, name = "host{n}" }
seeds = 1
duration = "20s"
start = "warm"

[[fault]]
at = "2s"
crash = ["host3"]
"#;

fn folder(test: &str) -> PathBuf {
    let dir = crate::program::folder(test);
    std::fs::write(dir.join("crash.toml"), CRASH).expect("a scenario file");
    dir
}

fn said(output: &Output) -> (i32, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code().unwrap_or(-1), text(&output.stdout), text(&output.stderr))
}

#[test]
fn a_report_and_a_rerun_tell_the_same() {
    let dir = folder("why-same");
    assert_eq!(said(&sim(&dir, &["run", "crash.toml", "--quiet", "--out", "reports"])).0, 0);
    let (code, from_report, _) = said(&sim(&dir, &["why", "reports/crash", "host1", "host3"]));
    assert_eq!(code, 0);
    assert!(from_report.contains("host3 was powered off"), "{from_report}");
    let (_, again, _) = said(&sim(&dir, &["why", "crash.toml", "--seed", "1", "host1", "host3"]));
    assert_eq!(from_report, again);
    let (_, early, _) = said(&sim(&dir, &["why", "reports/crash", "host1", "host3", "--at", "1s"]));
    assert!(early.contains("all nodes know each other from the start"), "{early}");
}

#[test]
fn a_wrong_question_exits_2_and_says_what_to_do() {
    let dir = folder("why-wrong");
    let ask = |args: &[&str]| {
        let all: Vec<&str> = ["why"].iter().chain(args).copied().collect();
        let (code, out, error) = said(&sim(&dir, &all));
        assert_eq!((code, out.as_str()), (2, ""), "{args:?}");
        error
    };
    assert!(ask(&["crash.toml", "host1", "hots3"]).contains("did you mean host3?"));
    assert!(ask(&["crash.toml", "nobody-at-all", "host3"]).contains("the run had host1, host2"));
    assert!(ask(&["crash.toml", "host3", "host3"]).contains("name two nodes"));
    assert!(
        ask(&["crash.toml", "host1", "host3", "--at", "1h"]).contains("after the end of the run")
    );
    assert!(ask(&["missing.toml", "host1", "host3"]).contains("missing.toml"));
    assert!(ask(&[".", "host1", "host3"]).contains("has no history.json.gz"));
    assert!(ask(&[".", "host1", "host3", "--seed", "3"]).contains("for scenario files"));
    std::fs::write(dir.join("history.json.gz"), b"no history").expect("a file");
    assert!(ask(&[".", "host1", "host3"]).contains("is not a history file"));
}

#[test]
fn no_history_leaves_no_file() {
    let dir = folder("why-none");
    assert_eq!(said(&sim(&dir, &["run", "crash.toml", "--quiet", "--history", "0"])).0, 0);
    assert!(!dir.join("reports/crash/history.json.gz").exists());
    let page = std::fs::read_to_string(dir.join("reports/crash/report.html")).expect("a page");
    assert!(!page.contains("<script"));
}

const SERVERS: &str = r#"
title = "A leader is lost"
nodes = 4
servers = 3
seeds = 1
duration = "20s"
[[work]]
at = "0s"
put = "a"
[[fault]]
at = "6s"
pause = ["host1..host3"]
for = "1s"
[[fault]]
at = "12s"
crash = ["host1..host2"]
"#;

#[test]
fn the_loss_of_a_leader_is_told() {
    let dir = folder("why-leader");
    std::fs::write(dir.join("servers.toml"), SERVERS).expect("a scenario file");
    let (_, _, errors) = said(&sim(&dir, &["run", "servers.toml", "--quiet"]));
    assert_eq!(errors, "");
    let (code, last, _) = said(&sim(&dir, &["why", "reports/servers", "--leader"]));
    assert_eq!(code, 0);
    assert!(last.contains("<- why?") && last.contains("is down"), "{last}");
    assert!(last.contains("the run ends without a new leader"), "{last}");
    let (_, again, _) = said(&sim(&dir, &["why", "servers.toml", "--leader"]));
    assert_eq!(last, again);
    let (_, paused, _) =
        said(&sim(&dir, &["why", "reports/servers", "--leader", "--at", "6500ms"]));
    assert!(paused.contains("is paused"), "{paused}");
    let led = last.lines().find(|line| line.contains(" in term ")).expect("somebody led");
    let server = led.split_whitespace().nth(2).expect("a name");
    let (code, one, _) = said(&sim(&dir, &["why", "reports/servers", server, "--leader"]));
    assert_eq!(code, 0);
    assert!(one.contains(&format!("Leadership of {server}:")), "{one}");
}

#[test]
fn who_asks_for_a_leader_wrongly_is_told_what_to_do() {
    let dir = folder("why-leader-wrong");
    std::fs::write(dir.join("servers.toml"), SERVERS).expect("a scenario file");
    let ask = |args: &[&str]| {
        let all: Vec<&str> = ["why"].iter().chain(args).copied().collect();
        let (code, out, error) = said(&sim(&dir, &all));
        assert_eq!((code, out.as_str()), (2, ""), "{args:?}");
        error
    };
    assert!(ask(&["crash.toml", "--leader"]).contains("has no servers"));
    assert!(ask(&["servers.toml", "host4", "--leader"]).contains("host1, host2, host3"));
    assert!(ask(&["servers.toml", "host1", "host2", "--leader"]).contains("cannot be used"));
    assert!(ask(&["servers.toml", "host1"]).contains("SUBJECT"));
}

fn marked(answer: &str) -> &str {
    answer.lines().find(|it| it.contains("<- why?")).unwrap_or_else(|| panic!("{answer}"))
}

#[test]
fn the_printed_verdict_is_explained_at_its_printed_time_and_by_default() {
    let dir = folder("why-verdict");
    let scenario = r#"
        title = "Long pauses"
        nodes = 12
        seeds = 4
        duration = "80s"
        draw_per_seed = true
        fault = [{ at = "2s", for = "70s", pause = "host1..host6", cycle = { on = { low = "2s", high = "9s" }, off = { low = "3s", high = "9s" }, each = true } }]
        expect = [{ no_false_failures = true }]"#;
    std::fs::write(dir.join("s.toml"), scenario).expect("a scenario file");
    let (_, out, errors) = said(&sim(&dir, &["run", "s.toml"]));
    let (_, printed) = out.split_once("the first at ").unwrap_or_else(|| panic!("{out}{errors}"));
    let words = Vec::from_iter(printed.split_whitespace());
    let (at, observer, subject) = (format!("{}s", words[0]), words[2], words[4]);
    let (_, answer, _) = said(&sim(&dir, &["why", "reports/s", observer, subject, "--at", &at]));
    assert!(marked(&answer).contains(&format!("{} s  failed", words[0])), "{answer}");
    let (_, answer, _) = said(&sim(&dir, &["why", "reports/s", observer, subject]));
    assert!(marked(&answer).contains("failed"), "{answer}");
}

#[test]
fn a_repeated_run_stops_at_the_time_of_the_question_and_gives_the_same_causes() {
    let dir = folder("why-stops");
    let scenario = "title = 't'\nnodes = 40\nduration = '60s'\nfault = [{ at = '2s', for = '30s', \
                    partition = [['host1..host20'], ['host21..host40']] }]";
    std::fs::write(dir.join("s.toml"), scenario).expect("a scenario file");
    for (out, limit) in [("whole", "300000"), ("cut", "1000")] {
        assert_eq!(said(&sim(&dir, &["run", "s.toml", "--out", out, "--history", limit])).0, 0);
    }
    let ask = |report, at| said(&sim(&dir, &["why", report, "host1", "host40", "--at", at]));
    let ((_, whole, _), (_, cut, note)) = (ask("whole/s", "31s"), ask("cut/s", "31s"));
    assert!(note.contains("running its seed again") && !note.contains("differs"), "{note}");
    assert!(marked(&whole).contains("failed") && marked(&whole) == marked(&cut), "{cut}");
    assert_eq!(whole.split("\n\n").nth(1).map(str::trim_end), cut.split("\n\n").nth(1));
    assert!(
        cut.contains("stopped at 31.000 s") && cut.lines().count() < whole.lines().count() + 2,
        "{cut}"
    );
    assert_eq!(ask("cut/s", "1s").2, "", "the stored history reaches that far");

    // Another version would run otherwise, as this other scenario does.
    let rerun = dir.join("cut/s/rerun.toml");
    let text = std::fs::read_to_string(&rerun).expect("a scenario");
    std::fs::write(&rerun, text.replace("\"2s\"", "\"4s\"")).expect("a scenario");
    assert!(ask("cut/s", "31s").2.contains("that run differs"));
}

#[test]
fn instances_that_die_in_turn_are_not_blamed_on_the_first() {
    let dir = folder("why-churn");
    let history = crate::files::stored("history-instances.json.gz");
    std::fs::copy(history, dir.join("history.json.gz")).expect("a history");
    let (status, answer, error) = said(&sim(&dir, &["why", ".", "--service", "web"]));
    assert_eq!(status, 0, "{error}");
    let length = |part: &str| -> f64 {
        let (_, rest) = answer.split_once(part).unwrap_or_else(|| panic!("{part}: {answer}"));
        rest.trim_start_matches("at least ")
            .split(' ')
            .next()
            .and_then(|it| it.parse().ok())
            .expect("seconds")
    };
    let together = length("(the 3 periods that follow, together) for ");
    for host in ["host3", "host4", "host5"] {
        assert!(length(&format!("dead instance ({host}) for ")) < together - 3.0, "{answer}");
    }
}
