//! What a report says and draws first when an expectation is missed.

use std::fs;

use crate::program::{folder, sim, text};

/// The page of a run of five nodes that misses an expectation.
fn page(name: &str, rest: &str, flags: &[&str]) -> String {
    let dir = folder(&format!("missed-{name}"));
    let scenario = format!("title = 't'\nnodes = 5\nduration = '20s'\n{rest}");
    fs::write(dir.join("s.toml"), scenario).expect("a scenario");
    let output = sim(&dir, &[&["run", "s.toml"], flags].concat());
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stderr));
    fs::read_to_string(dir.join("reports/s/report.html")).expect("a page")
}

fn first_chart(page: &str) -> &str {
    let (_, rest) = page.split_once("<figure>").expect("a chart");
    rest.split_once("</figure>").expect("its end").0
}

const CRASH: &str = "fault = [{ at = '2s', crash = 'host3' }]";

#[test]
fn a_miss_about_member_lists_opens_with_the_wrong_views() {
    let state = "state_at = { at = '4s', subject = 'host3', state = 'failed' }";
    for (name, expect) in [("state", state), ("converged", "converged_by = '4s'")] {
        let page = page(name, &format!("{CRASH}\nexpect = [{{ {expect} }}]"), &[]);
        let chart = first_chart(&page);
        let parts = ["host1 sees host3", "host5 sees host3", "alive", "limit: 4.00 s, missed"];
        assert!(parts.iter().all(|it| chart.contains(it)), "{name}: {chart}");
        assert!(!chart.contains("sees host1"), "{name}: {chart}");
    }
    let page =
        page("unrecorded", &format!("{CRASH}\nexpect = [{{ {state} }}]"), &["--history", "0"]);
    assert!(first_chart(&page).contains("0 of 4 observers see host3 as failed"), "{page}");
}

#[test]
fn a_missed_detection_gives_the_time_of_the_last_observer_and_not_of_the_last_in_time() {
    let expect = "expect = [{ detected = { node = 'host3', within = '7s' } }]";
    let late =
        "fault = [{ at = '2s', crash = 'host3' }, { at = '6.5s', for = '3s', pause = 'host1' }]";
    let page = page("detected", &format!("{late}\n{expect}"), &[]);
    let (_, last) = page.split_once("; the last one after ").expect("the last observer");
    let last: f64 = last.split(' ').next().and_then(|it| it.parse().ok()).expect("seconds");
    assert!(last > 7.0 && !page.contains(", last after"), "{last}");
}

#[test]
fn half_a_millisecond_is_not_rounded() {
    let rest = "work = [{ at = '1s', event = 'e' }]
        expect = [{ event_coverage = { event = 'e', within = '500us' } }]";
    let page = page("short", rest, &[]);
    assert!(page.contains("within 0.5 ms") && page.contains("nodes after 0.5 ms"), "{page}");
}

#[test]
fn a_host_that_is_back_before_its_verdict_is_not_said_to_be_never_detected() {
    let rest = "fault = [{ at = '2s', crash = 'host3' }, { at = '3s', restart = 'host3' }]
        expect = [{ state_at = { at = '9s', subject = 'host3', state = 'failed' } }]";
    let page = page("back", rest, &[]);
    assert!(!page.contains("<b>never</b>") && page.contains("with a restart before"), "{page}");
}
