//! Verdicts as JUnit XML, which CI servers show as test results.

use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::results::real::NEEDS_INSIDE;
use uwasa_sim_summary::Summary;

use super::markup;

/// A scenario, a swarm, or the comparison with a snapshot.
pub struct Suite {
    pub name: String,
    /// Wall time.
    pub seconds: f64,
    /// Names and values that are no verdicts, such as the state in which the cluster ended.
    pub properties: Vec<(&'static str, String)>,
    pub cases: Vec<(String, Verdict)>,
}

/// The first line of a text is its message.
pub enum Verdict {
    Passed,
    Skipped(&'static str),
    Failed(String),
    /// There is no verdict.
    Error(&'static str),
}

impl Verdict {
    pub const NOT_EXERCISED: Self = Self::Skipped("not exercised");
    pub const INTERRUPTED: Self = Self::Error("interrupted");

    /// Its element and the text in it.
    fn element(&self) -> Option<(&'static str, &str)> {
        match self {
            Self::Passed => None,
            Self::Skipped(text) => Some(("skipped", text)),
            Self::Failed(text) => Some(("failure", text)),
            Self::Error(text) => Some(("error", text)),
        }
    }
}

impl Suite {
    pub fn single(name: &str, case: &str, verdict: Verdict) -> Self {
        Self {
            name: name.into(),
            seconds: 0.0,
            properties: Vec::new(),
            cases: vec![(case.into(), verdict)],
        }
    }

    /// A case for each expectation and invariant.
    pub fn of_run(summary: &Summary<'_>) -> Self {
        let outcome = &summary.root().outcome;
        let mut cases = Vec::new();
        for pool in &summary.datacenters {
            let within = summary
                .wan
                .as_ref()
                .map(|_| format!("{}: ", pool.scenario.name))
                .unwrap_or_default();
            for it in &pool.outcome.expects {
                let verdict =
                    it.misses.first().filter(|_| !it.met).map_or(Verdict::Passed, |miss| {
                        let (seed, replay) = (miss.seed, summary.root().replay_command(miss.seed));
                        let held = format!("held in {} of {} seeds", it.held, it.seeds);
                        Verdict::Failed(format!(
                            "{held}; seed {seed}: {}\n{} {}\n{replay}",
                            miss.measured, it.place, it.reason
                        ))
                    });
                cases.push((format!("{within}{}", it.expected), verdict));
            }
        }
        for it in &outcome.invariants {
            let verdict = match &it.first {
                Some(first) => {
                    let (at, replay) =
                        (nanos_text(first.at), summary.root().replay_command(first.seed));
                    Verdict::Failed(format!(
                        "seed {} at {at}: {}\n{replay}",
                        first.seed, first.text
                    ))
                }
                None if it.unchecked
                    && summary.root().scenario.checks(it.name)
                    && summary.root().real.is_some() =>
                {
                    Verdict::Skipped(NEEDS_INSIDE)
                }
                None if it.unchecked => Verdict::Skipped("listed in `unchecked`"),
                None if summary.root().undecided.contains_key(it.name) => {
                    Verdict::Skipped(summary.root().undecided[it.name])
                }
                None if it.pass == 0 => Verdict::NOT_EXERCISED,
                None => Verdict::Passed,
            };
            cases.push((format!("invariant {}", it.name), verdict));
        }
        let caution = || Verdict::Skipped("it limits what this run shows");
        cases.extend(crate::caveats::of(summary).map(|it| (it.text.clone(), caution())));
        let exits = summary.root().real.iter().flat_map(|it| it.exits());
        cases.extend(
            exits.map(|it| ("agents keep running".to_owned(), Verdict::Failed(it.clone()))),
        );
        if let Some(real) =
            summary.root().real.as_ref().filter(|_| summary.root().is_inconclusive())
        {
            let text = if real.is_busy() {
                "inconclusive: the machine was too busy"
            } else {
                "inconclusive: the check of the history gave up"
            };
            cases = vec![("run".into(), Verdict::Error(text))];
        }
        let ending = summary.ending();
        let outage = ending.outages().map(|it| ("outage", it));
        let properties = outage.into_iter().chain([("ended", ending.in_words())]).collect();
        Self { name: outcome.scenario.clone(), seconds: outcome.timing.wall_s, properties, cases }
    }
}

pub fn document(suites: &[Suite]) -> String {
    let mut xml =
        format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {}>\n", totals(suites));
    for suite in suites {
        let class = escape(&suite.name);
        xml += &format!("  <testsuite name=\"{class}\" {}>\n", totals(std::slice::from_ref(suite)));
        if !suite.properties.is_empty() {
            let property = |(name, value): &(&str, String)| {
                format!("<property name=\"{name}\" value=\"{}\"/>", escape(value))
            };
            xml += &format!(
                "    <properties>{}</properties>\n",
                String::from_iter(suite.properties.iter().map(property))
            );
        }
        for (name, verdict) in &suite.cases {
            let inner = verdict.element().map_or_else(String::new, |(tag, text)| {
                let text = escape(text);
                format!(
                    "<{tag} message=\"{}\">{text}</{tag}>",
                    text.lines().next().unwrap_or_default()
                )
            });
            xml += &format!(
                "    <testcase classname=\"{class}\" name=\"{}\">{inner}</testcase>\n",
                escape(name)
            );
        }
        xml += "  </testsuite>\n";
    }
    xml + "</testsuites>\n"
}

fn totals(suites: &[Suite]) -> String {
    let tags =
        suites.iter().flat_map(|it| &it.cases).map(|(_, it)| it.element().map(|(tag, _)| tag));
    let [failures, errors, skipped] = ["failure", "error", "skipped"]
        .map(|tag| tags.clone().filter(|it| *it == Some(tag)).count());
    let (tests, time) = (tags.count(), suites.iter().fold(0.0, |sum, it| sum + it.seconds));
    format!(
        "tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"{skipped}\" time=\"{time:.3}\""
    )
}

/// XML forbids two characters that HTML tolerates.
fn escape(text: &str) -> String {
    markup::escape(text).replace(['\u{FFFE}', '\u{FFFF}'], "\u{FFFD}")
}
