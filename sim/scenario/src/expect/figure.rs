//! `figure = { name, at_most, at_least }`: bounds on any entry of the engine's table of metrics.

use uwasa_sim_base::seconds;

use crate::document::Value;
use crate::field::Field;
use crate::problem::Problems;

/// How the bounds of a figure are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Notation {
    Time,
    Number,
    Share,
    Rate,
}
use Notation::{Number, Rate, Share, Time};

/// A test keeps this equal to that table.
pub const FIGURES: [(&str, Notation); 36] = [
    ("converged_at", Time),
    ("last_fault", Time),
    ("whole_again", Time),
    ("false_failures", Number),
    ("false_failures_by_healthy", Number),
    ("false_failures_by_sick", Number),
    ("false_failed", Number),
    ("bytes_per_node_second", Rate),
    ("bytes_per_node", Number),
    ("rtt_error", Share),
    ("datagrams", Number),
    ("probes_failed", Number),
    ("suspicions", Number),
    ("refutations", Number),
    ("flaps", Number),
    ("member_events_per_node", Number),
    ("query_acks", Share),
    ("query_responses", Share),
    ("split_began", Time),
    ("split_detected", Time),
    ("split_mostly_detected", Time),
    ("split_healed", Time),
    ("split_merged", Time),
    ("splits_undetected", Number),
    ("splits_unmerged", Number),
    ("split_noticed", Share),
    ("own_side_verdicts", Number),
    ("late_verdicts", Number),
    ("split_events", Number),
    ("split_delivered", Time),
    ("gossip_bytes_per_second", Rate),
    ("raft_bytes_per_second", Rate),
    ("rpc_bytes_per_second", Rate),
    ("wan_bytes_per_second", Rate),
    ("busiest_server_bytes_per_second", Rate),
    ("server_peak_bytes_per_second", Rate),
];

/// Times are in seconds, and shares in percent.
#[derive(Clone, Debug)]
pub struct FigureBound {
    pub name: &'static str,
    pub at_least: Option<f64>,
    pub at_most: Option<f64>,
}

impl FigureBound {
    pub fn admits(&self, value: f64) -> bool {
        self.at_least.is_none_or(|it| it <= value) && self.at_most.is_none_or(|it| value <= it)
    }
}

/// Reads the name and the bounds.
pub(super) fn read(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<FigureBound> {
    let mut table = field.table("a table such as { name = \"flaps\", at_most = 3 }", problems)?;
    let name = table.required("name", "name = \"flaps\"", problems);
    let bounds = ["at_least", "at_most"].map(|key| table.field(key));
    table.finish(&[("within", "write `at_most`")], problems);
    if bounds.iter().all(Option::is_none) {
        field.refuse("has no bound: add `at_most` or `at_least`", problems);
    }
    let (name, notation) = name?.word(&FIGURES.map(|it| (it.0, it)), problems)?;
    let [at_least, at_most] = bounds.map(|it| bound(&it?, notation, problems));
    if at_most.is_some() && at_least > at_most {
        field.refuse("`at_least` is above `at_most`: swap them", problems);
    }
    Some(FigureBound { name, at_least, at_most })
}

fn bound(field: &Field<'_>, notation: Notation, problems: &mut Problems<'_>) -> Option<f64> {
    match (notation, &field.item.value) {
        (Time, _) => field.duration(problems).map(seconds),
        (Share, _) => field.share(problems).map(|ppm| f64::from(ppm) / 1e4),
        (Rate, _) => field.size(problems).map(|bytes| bytes as f64),
        (Number, &Value::Float(number)) if number >= 0.0 && number.is_finite() => Some(number),
        (Number, _) => field.integer(0, 1 << 53, problems).map(|number| number as f64),
    }
}
