//! The page for Prometheus. It is collected by family, because one name or series that comes twice voids a scrape.

use std::collections::BTreeMap;
use std::fmt;

use uwasa_agent::metrics::{Exposition, Kind, Total};

use super::{Name, Naming};

pub(crate) struct Page {
    naming: Naming,
    families: BTreeMap<String, Family>,
}

struct Family {
    kind: Kind,
    help: Option<String>,
    /// By their labels.
    series: BTreeMap<String, Series>,
}

#[derive(Default)]
struct Series {
    value: f64,
    count: u64,
    quantiles: [f64; 3],
}

impl Page {
    pub(crate) fn new(naming: Naming) -> Self {
        Self { naming, families: BTreeMap::new() }
    }

    fn family(&mut self, name: &str, kind: Kind) -> &mut Family {
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != ':', "_");
        self.families.entry(name).or_insert(Family { kind, help: None, series: BTreeMap::new() })
    }

    /// Adds a recorded metric under all its names.
    pub(crate) fn add(&mut self, total: &Total) {
        for name in self.naming.of(&total.name) {
            let released =
                (total.kind == Kind::Counter).then(|| name.text.replace(':', "_") + "_total");
            for text in released.iter().chain([&name.text]) {
                let family = self.family(text, total.kind);
                if family.kind != total.kind {
                    continue;
                }
                family.help = (*name.text == *total.name).then(|| total.help.to_string());
                let series = family.series.entry(labels(&name)).or_default();
                series.value += total.value;
                series.count += total.count;
                series.quantiles = total.quantiles;
            }
        }
    }

    /// Replaces what was last recorded for the sinks.
    pub(crate) fn set_gauge(&mut self, name: &str, value: f64) {
        for name in self.naming.of(name) {
            self.family(&name.text, Kind::Gauge).series.entry(labels(&name)).or_default().value =
                value;
        }
    }

    /// Sets a part of a counter. The parts replace the whole, or a sum over the labels would count twice.
    pub(crate) fn set_part(&mut self, name: &str, labels: String, value: u64) {
        let series = &mut self.family(name, Kind::Counter).series;
        series.remove("");
        series.entry(labels).or_default().value = value as f64;
    }
}

fn labels(name: &Name) -> String {
    let pairs = name.labels.iter().map(|(label, value)| Exposition::label(label, value));
    pairs.collect::<Vec<_>>().join(",")
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut page = Exposition::default();
        for (name, family) in &self.families {
            let name = format!("consul_{name}");
            page.family(&name, family.kind, family.help.as_deref());
            for (labels, &Series { value, count, quantiles: [p50, p90, p99] }) in &family.series {
                if family.kind == Kind::Sample {
                    page.summary(
                        &name,
                        labels,
                        &[(0.5, p50), (0.9, p90), (0.99, p99)],
                        value,
                        count,
                    );
                } else {
                    page.value(&name, labels, value);
                }
            }
        }
        f.write_str(&page.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_series_comes_twice() {
        let mut page = Page::new(Naming { node: "a\"b".into(), datacenter: "dc1".into() });
        for (kind, name) in [
            (Kind::Sample, "client.api.a"),
            (Kind::Counter, "event:a.b"),
            (Kind::Counter, "event:a-b"),
            (Kind::Counter, "limit"),
            (Kind::Gauge, "term"),
        ] {
            let (name, help, quantiles) = (name.into(), "".into(), [0.5, 1.0, f64::NAN]);
            page.add(&Total { kind, name, help, count: 2, value: 3.0, quantiles });
        }
        page.set_gauge("term", 4.0);
        page.set_part("limit", "op=\"a\"".into(), 3);
        let text = page.to_string();
        assert_eq!(
            text.lines().filter_map(|it| it.strip_prefix("consul_")).collect::<Vec<_>>(),
            [
                r#"client_api_a{node="a\"b",quantile="0.5"} 0.5"#,
                r#"client_api_a{node="a\"b",quantile="0.9"} 1"#,
                r#"client_api_a{node="a\"b",quantile="0.99"} NaN"#,
                r#"client_api_a_sum{node="a\"b"} 3"#,
                r#"client_api_a_count{node="a\"b"} 2"#,
                "event:a_b 6",
                "event_a_b_total 6",
                r#"limit{op="a"} 3"#,
                "limit_total 3",
                "term 4",
            ]
        );
    }
}
