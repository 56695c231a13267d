//! Writes Prometheus' text format, for the pages of `serf` and `consul`.

use std::fmt::{Display, Write as _};

use super::Kind;

/// A page in the text format. The caller writes each family once, because a repeated name voids the scrape.
#[derive(Default, Debug)]
pub struct Exposition(String);

impl Exposition {
    /// Formats one label with its value, such as `status="alive"`.
    #[must_use]
    pub fn label(name: &str, value: &str) -> String {
        let value = value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        format!("{name}=\"{value}\"")
    }

    /// Begins a family of series.
    pub fn family(&mut self, name: &str, kind: Kind, help: Option<&str>) {
        if let Some(help) = help {
            let _ = writeln!(self.0, "# HELP {name} {help}");
        }
        let kind = match kind {
            Kind::Gauge => "gauge",
            Kind::Counter => "counter",
            Kind::Sample => "summary",
        };
        let _ = writeln!(self.0, "# TYPE {name} {kind}");
    }

    /// Writes one value. `labels` is empty, or has formatted labels with commas between them.
    pub fn value(&mut self, name: &str, labels: &str, value: impl Display) {
        let _ = match labels {
            "" => writeln!(self.0, "{name} {value}"),
            _ => writeln!(self.0, "{name}{{{labels}}} {value}"),
        };
    }

    /// Writes one series of a summary. `quantiles` has pairs of a quantile and its value.
    pub fn summary(
        &mut self,
        name: &str,
        labels: &str,
        quantiles: &[(f64, f64)],
        sum: f64,
        count: u64,
    ) {
        let comma = if labels.is_empty() { "" } else { "," };
        for (quantile, value) in quantiles {
            self.value(name, &format!("{labels}{comma}quantile=\"{quantile}\""), value);
        }
        self.value(&format!("{name}_sum"), labels, sum);
        self.value(&format!("{name}_count"), labels, count);
    }

    /// The text of the page.
    #[must_use]
    pub fn finish(self) -> String {
        self.0
    }
}
