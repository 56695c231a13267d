//! The files of a search: a scenario that confirms it, the agent configuration, JSON and a page.

use std::path::{Path, PathBuf};

use uwasa_sim_base::folder::{self, Unwritable as WriteError};
use uwasa_sim_engine::results::outcome::Quantiles;

use super::page::page;
use super::pareto::picture;
use super::trial::{Answer, WEEK, scenario};
use super::{Ask, Tried, Tuned, poisson_upper};
use crate::study::sweep::page::PAGE;
use serde::Serialize;

pub(crate) const SCENARIO: &str = "tuned.toml";
pub(crate) const AGENT: &str = "agent.json";
pub(super) const DOCUMENT: &str = "tune.json";
const PICTURE: &str = "pareto.svg";
/// The files that not every search writes. Those of an earlier search must not stay beside a new result.
pub(super) const OPTIONAL: [&str; 3] = [SCENARIO, AGENT, PICTURE];

/// Seeds of the scenario that confirms.
const FRESH: u64 = 30;

/// Seeds that the search did not use, as a scenario file writes them: `1..30`, unless the search used some of these.
#[must_use]
pub fn fresh_seeds(ask: &Ask) -> String {
    let used = ask.seeds.iter().any(|seed| (1..=FRESH).contains(seed));
    let last = ask.seeds.iter().copied().max().unwrap_or(0);
    let first = if used { last.saturating_add(1) } else { 1 };
    format!("{first}..{}", first.saturating_add(FRESH - 1))
}

/// The agent configuration, ready to paste, and the results of a built-in profile for comparison.
#[must_use]
pub fn agent_words(tuned: &Tuned) -> Vec<String> {
    let Some(best) = tuned.tried.first() else { return Vec::new() };
    let mut lines = vec!["Agent configuration file with these settings:".to_owned()];
    lines.extend(best.setting.agent().lines().map(str::to_owned));
    if best.setting.profile().is_some() {
        return lines;
    }
    let mut known = tuned.tried.iter().filter(|it| it.trial.runs > 0);
    if let Some((name, it)) = known.find_map(|it| Some((it.setting.profile()?, it))) {
        let trial = &it.trial;
        let detected = trial.detect_p95();
        lines.push(format!(
            "For comparison, profile {name}: every node detected 95 % of crashes {}, {:.0} B/s per node, {:.2} false \
             positives per node-week ({} {})",
            detected.map_or_else(|| "only after the end of the run".into(), |time| format!("within {time:.1} s")),
            trial.bytes_mean(),
            trial.false_failures_per_node_week(),
            trial.runs,
            if trial.runs == 1 { "run" } else { "runs" }
        ));
    }
    lines
}

/// One setting in `tune.json`.
#[derive(Serialize)]
struct JsonTried<'a> {
    #[serde(flatten)]
    tried: &'a Tried,
    detect_p95_s: Option<f64>,
    /// After the last crash of each run; nobody is counted if pauses go on to the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    whole_again_s: Option<&'a Quantiles>,
    bytes_per_node_second: f64,
    node_weeks: f64,
    false_failures_per_node_week: f64,
    false_failures_per_node_week_at_most: f64,
    answers: Vec<Answer>,
}

#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    nodes: u32,
    loss: f64,
    wants: Vec<String>,
    seeds: &'a [u64],
    runs: usize,
    settings_looked_at: f64,
    /// Best first.
    tried: Vec<JsonTried<'a>>,
}

/// Writes `tuned.toml`, `agent.json`, `tune.json`, `pareto.svg` and `report.html` to `out`. `remarks` follow the verdict,
/// and `warnings` stand out below it.
pub fn write_with(
    ask: &Ask,
    tuned: &Tuned,
    whole_again_s: &[Quantiles],
    remarks: &[String],
    warnings: &[String],
    out: &Path,
) -> Result<Vec<PathBuf>, WriteError> {
    let mut files = Vec::new();
    if let Some(best) = tuned.tried.first() {
        let text = scenario(ask, &best.setting, &fresh_seeds(ask));
        files.push((SCENARIO.to_owned(), text.into_bytes()));
        files.push((AGENT.to_owned(), format!("{}\n", best.setting.agent()).into_bytes()));
    }
    files.push((DOCUMENT.into(), document(ask, tuned, whole_again_s).into_bytes()));
    files.push((PICTURE.into(), picture(ask, tuned).into_bytes()));
    let html = page(ask, tuned, whole_again_s.first(), remarks, warnings);
    files.push((PAGE.into(), html.into_bytes()));
    folder::exchange(out, &files, &|name| OPTIONAL.contains(&name))
}

fn one<'a>(ask: &Ask, tried: &'a Tried, whole_again_s: Option<&'a Quantiles>) -> JsonTried<'a> {
    let trial = &tried.trial;
    let weeks = trial.node_seconds / WEEK;
    JsonTried {
        tried,
        detect_p95_s: trial.detect_p95(),
        whole_again_s,
        bytes_per_node_second: trial.bytes_mean(),
        node_weeks: weeks,
        false_failures_per_node_week: trial.false_failures_per_node_week(),
        false_failures_per_node_week_at_most: poisson_upper(trial.false_failed)
            / weeks.max(f64::MIN_POSITIVE),
        answers: trial.answers(ask),
    }
}

fn document(ask: &Ask, tuned: &Tuned, whole_again_s: &[Quantiles]) -> String {
    let all = tuned.tried.iter().enumerate().filter(|(_, it)| it.trial.runs > 0);
    let document = Document {
        schema: 1,
        nodes: ask.nodes,
        loss: ask.loss,
        wants: ask.wants.iter().map(super::Want::words).collect(),
        seeds: &ask.seeds,
        runs: tuned.runs,
        settings_looked_at: tuned.looked_at,
        tried: all.map(|(at, it)| one(ask, it, whole_again_s.get(at))).collect(),
    };
    let mut text = serde_json::to_string_pretty(&document).unwrap_or_default();
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study::tune::{Guess, Setting, Trial};

    fn ask(seeds: Vec<u64>) -> Ask {
        Ask {
            nodes: 100,
            loss: 0.0,
            latency: (500_000, 3_000_000),
            pauses: None,
            wants: vec!["detect=20s".parse().unwrap()],
            seeds,
            budget: 1,
        }
    }

    #[test]
    fn fresh_seeds_are_not_those_of_the_search() {
        assert_eq!(fresh_seeds(&ask((1_000..=1_100).collect())), "1..30");
        assert_eq!(fresh_seeds(&ask(vec![7, 90])), "91..120");
    }

    #[test]
    fn an_agent_is_told_a_file_and_profiles_that_never_ran_are_not_compared() {
        let ask = ask(vec![1]);
        let tried = |setting: Setting, runs| {
            let guess = Guess::new(&ask, &setting);
            let trial = Trial { runs, bytes: vec![120.0; runs], ..Trial::default() };
            Tried { setting, guess, trial, pareto: false }
        };
        let of = |setting, runs| Tuned {
            tried: vec![tried(setting, 1), tried(Setting::LAN, runs)],
            looked_at: 2.0,
            runs: 1 + runs,
        };
        assert_eq!(agent_words(&of(Setting::WAN, 1))[1..], ["{", "  \"profile\": \"wan\"", "}"]);
        let own = of(Setting { suspicion_mult: 9, ..Setting::LAN }, 0);
        let words = agent_words(&own).join("\n");
        assert!(words.ends_with("\"suspicion_mult\": 9\n  }\n}"), "{words}");
        let compared =
            agent_words(&of(Setting { suspicion_mult: 9, ..Setting::LAN }, 1)).join("\n");
        assert!(compared.contains("profile lan") && compared.contains("120 B/s"), "{compared}");
        let svg = picture(&ask, &own);
        assert!(svg.starts_with("<svg") && svg.ends_with("</svg>\n"));
    }
}
