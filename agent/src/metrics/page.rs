//! The page for Prometheus: all totals under Serf's names, and figures of our own under names as `promtool check
//! metrics` wants them.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::store::{Kind, Series, Store};
use super::{Exposition, help, process};
use crate::agent::Census;

/// Samples whose names in Serf have a unit or a case that Prometheus does without: the name, ours in seconds, and what
/// it is.
const TIMES: [(&str, &str, &str); 6] = [
    ("memberlist.probeNode", "uwasa_probe_duration_seconds", "Duration of a probe"),
    ("memberlist.gossip", "uwasa_gossip_duration_seconds", "Duration of a gossip round"),
    ("memberlist.pushPullNode", "uwasa_push_pull_duration_seconds", "Duration of a push/pull"),
    (
        "serf.coordinate.adjustment-ms",
        "uwasa_coordinate_adjustment_seconds",
        "Correction of estimated round-trip times",
    ),
    (
        "serf.snapshot.appendLine",
        "uwasa_snapshot_append_duration_seconds",
        "Time to append a line to the snapshot",
    ),
    (
        "serf.snapshot.compact",
        "uwasa_snapshot_compact_duration_seconds",
        "Time to compact the snapshot",
    ),
];

/// What the names of scripts begin with.
const SCRIPT: &str = "agent.invoke.";

/// The text format of Prometheus. `census` is what the agent says of the cluster, if there is one and it answers.
pub(super) fn text(store: &Store, census: Option<&Census>) -> String {
    let all = store.lock().series.clone();
    let mut families: BTreeMap<String, Series> = BTreeMap::new();
    for series in &all {
        merge(&mut families, store.program, series);
    }
    let mut page = Page::default();
    for (name, series) in &families {
        page.series(name, series);
    }
    if let Some(census) = census {
        page.census(census);
    }
    page.0.finish() + &unprefixed(store, &all)
}

/// The figures that have the same names in every program.
pub(super) fn unprefixed(store: &Store, all: &[Series]) -> String {
    let mut page = Page::default();
    page.times(all);
    page.process(store);
    page.0.finish()
}

/// Different names may become the same one; a name that comes twice would make the whole page void.
fn merge(families: &mut BTreeMap<String, Series>, program: &str, series: &Series) {
    let words = [program, "_", &series.name].into_iter().flat_map(str::chars);
    let mut name = String::new();
    name.extend(words.map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }));
    if series.kind == Kind::Counter {
        name.push_str("_total");
    }
    let Some(known) = families.get_mut(&name) else {
        families.insert(name, series.clone());
        return;
    };
    if known.kind == series.kind {
        known.count += series.count;
        known.sum += series.sum;
        known.last = series.last;
    }
}

#[derive(Default)]
struct Page(Exposition);

impl Page {
    fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.0.family(name, Kind::Gauge, Some(help));
        self.0.value(name, "", value);
    }

    fn series(&mut self, name: &str, series: &Series) {
        self.0.family(name, series.kind, Some(&help::of(&series.name)));
        match series.kind {
            Kind::Gauge => self.0.value(name, "", series.last),
            Kind::Counter => self.0.value(name, "", series.sum),
            Kind::Sample => self.0.summary(name, "", &[], series.sum, series.count),
        }
    }

    fn census(&mut self, census: &Census) {
        let (name, help) = ("uwasa_members", "Members that this agent knows, by status");
        self.0.family(name, Kind::Gauge, Some(help));
        for (status, count) in census.members {
            self.0.value(name, &Exposition::label("status", status), count);
        }
        let (name, help) = ("uwasa_queued_messages", "Messages waiting to be broadcast, by queue");
        self.0.family(name, Kind::Gauge, Some(help));
        for (queue, depth) in census.queues {
            self.0.value(name, &Exposition::label("queue", queue), depth);
        }
        self.gauge("uwasa_health_score", &help::of("memberlist.health.score"), census.health);
        let is_mass_failure = u8::from(census.is_mass_failure);
        self.gauge("uwasa_mass_failure", &help::of("serf.mass_failure"), is_mass_failure);
    }

    /// Times in seconds; Serf counts milliseconds.
    fn times(&mut self, all: &[Series]) {
        let samples = || all.iter().filter(|series| series.kind == Kind::Sample);
        for (known, name, help) in TIMES {
            if let Some(series) = samples().find(|series| &*series.name == known) {
                self.0.family(name, Kind::Sample, Some(help));
                self.0.summary(name, "", &[], series.sum / 1_000.0, series.count);
            }
        }
        let mut scripts = samples()
            .filter_map(|series| Some((series.name.strip_prefix(SCRIPT)?, series)))
            .peekable();
        let name = "uwasa_script_duration_seconds";
        if scripts.peek().is_some() {
            self.0.family(name, Kind::Sample, Some("Time that a script ran, by script"));
        }
        for (script, series) in scripts {
            let label = Exposition::label("script", script);
            self.0.summary(name, &label, &[], series.sum / 1_000.0, series.count);
        }
    }

    /// The figures of the process; those of Prometheus' own have its names.
    fn process(&mut self, store: &Store) {
        let memory = process::memory();
        let uptime = store.now().uptime.as_secs_f64();
        let text = |number: u64| number.to_string();
        for (name, help, value) in [
            (
                "process_resident_memory_bytes",
                "Resident memory of the process",
                memory.resident.map(text),
            ),
            (
                "process_open_fds",
                "Open file descriptors",
                process::open_files().map(|count| count.to_string()),
            ),
            (
                "uwasa_anonymous_memory_bytes",
                "Anonymous memory of the process",
                memory.anonymous.map(text),
            ),
            ("uwasa_tasks", "Tasks of the agent", Some(crate::task::live().to_string())),
            ("uwasa_uptime_seconds", "Time since the start", Some(format!("{uptime:.3}"))),
        ] {
            if let Some(value) = value {
                self.gauge(name, help, value);
            }
        }
    }
}
