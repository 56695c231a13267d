//! The released module `compare`, in which the name of a figure implies its unit.

pub use uwasa_sim_commands::compat::Samples;
use uwasa_sim_commands::study::compare::Comparison;
pub use uwasa_sim_commands::study::compare::{Effect, Metric, PAIRS_WANTED, effect, sign_test};
use uwasa_sim_commands::study::sweep::{Name, Scope, Series, Subject};
use uwasa_sim_engine::results::metric_table::Unit;

use super::sweep::Figures;

pub fn compare(a: &[Figures], b: &[Figures]) -> Vec<Metric> {
    compare_samples(&samples(a), &samples(b))
}

pub fn compare_samples(a: &[Samples], b: &[Samples]) -> Vec<Metric> {
    Comparison::of(&series(a), &series(b)).metrics
}

pub fn unpaired(a: &[Figures], b: &[Figures]) -> [Vec<String>; 2] {
    unpaired_samples(&samples(a), &samples(b))
}

pub fn unpaired_samples(a: &[Samples], b: &[Samples]) -> [Vec<String>; 2] {
    let Comparison { only_a, only_b, .. } = Comparison::of(&series(a), &series(b));
    [only_a, only_b]
}

fn samples(runs: &[Figures]) -> Vec<Samples> {
    runs.iter().map(Figures::samples).collect()
}

fn series(runs: &[Samples]) -> Vec<Vec<Series>> {
    let one = |(key, samples): (String, _)| {
        let unit = match key.as_str() {
            "bytes_per_node_second" => Unit::BytesPerSecond,
            "datagrams_per_node_second" => Unit::PerSecond,
            "held" | "invariants_broken" => Unit::Count,
            it if it.ends_with(".locks_lost") || it.ends_with(".unresolved") => Unit::Count,
            it if it.starts_with("false_fail") || it.ends_with("packets_per_node") => Unit::Count,
            it if it.starts_with("zone.") => Unit::Duration,
            _ => Unit::Seconds,
        };
        let name = Name { scope: Scope::Run, subject: Subject::Pool, key };
        Series { name, unit, samples, is_lower_bound: false }
    };
    runs.iter().map(|run| run.iter().cloned().map(one).collect()).collect()
}
