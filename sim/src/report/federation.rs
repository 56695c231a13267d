//! The front page of a run with several datacenters. Each of them has its whole report in a directory of its name.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::facts::portable;
use super::markup::{Page, escape};
use super::{ReportError, Run, first, html, invariants};
use crate::base::{counted, folder, seconds, trimmed};
use crate::results::outcome::{LONGEST, Outcome, RouteFigures};
use crate::scenario::{Fault, FaultKind, Measure, NodeIndex, Scenario, fault_label, short};

/// Most faults of the WAN that the page lists.
const FAULTS_SHOWN: usize = 50;

/// What the page is made of.
#[derive(Clone, Copy)]
pub(crate) struct Federation<'a> {
    /// The WAN pool, and the outcome of the whole run.
    pub(crate) pool: &'a Scenario,
    pub(crate) outcome: &'a Outcome,
    pub(crate) datacenters: &'a [Run<'a>],
    pub(crate) routes: &'a [RouteFigures],
}

impl Federation<'_> {
    /// Writes all reports. The front page is the first of the files that it returns.
    pub(crate) fn write(self, out: &Path) -> Result<Vec<PathBuf>, ReportError> {
        let mut written = Vec::new();
        for run in self.datacenters {
            written.extend(super::write_run(*run, &out.join(&run.scenario.name))?);
        }
        let files = [
            ("report.html".into(), self.page().into_bytes()),
            ("federation.json".into(), self.summary()?),
        ];
        // The file may have had one datacenter when it was last run.
        let is_stale = |name: &str| super::is_ours(name) || name == "summary.json";
        Ok([folder::exchange(out, &files, &is_stale)?, written].concat())
    }

    fn summary(self) -> Result<Vec<u8>, serde_json::Error> {
        let Self { pool, outcome, datacenters, routes } = self;
        let datacenter = |run: &Run<'_>| {
            let name = &run.scenario.name;
            json!({"name": name, "met": run.outcome.met, "summary": format!("{name}/summary.json")})
        };
        serde_json::to_vec_pretty(&json!({
            "schema": 1,
            "scenario": {"name": pool.name, "title": pool.title, "file": portable(pool), "config_hash": outcome.config_hash},
            "met": outcome.met,
            "seeds": outcome.seeds,
            "invariants": outcome.invariants,
            "datacenters": datacenters.iter().map(datacenter).collect::<Vec<_>>(),
            "routes": routes,
        }))
    }

    fn page(self) -> String {
        let Self { pool, outcome, .. } = self;
        let mut page = Page::new(
            &format!("{} – simulation report", pool.name),
            "header h2 { margin-top: 1rem; }\na { color: inherit; }\n",
        );
        page.raw("<header>\n");
        page.element("h1", if pool.title.is_empty() { &pool.name } else { &pool.title });
        self.verdict(&mut page);
        self.within(&mut page);
        self.between(&mut page);
        page.raw("</header>\n");
        page.element("p class=\"lead\"", &first::unwrapped(&pool.description));
        self.faults(&mut page);
        invariants::section(&mut page, outcome);
        page.fold("The scenario", "the file, and the command that reruns it", false, |page| {
            page.element("pre", &pool.text);
            page.element("pre", &html::command(pool, &outcome.seeds));
        });
        page.finish()
    }

    fn verdict(self, page: &mut Page) {
        let expects = || self.datacenters.iter().flat_map(|run| &run.outcome.expects);
        let missed = expects().filter(|it| !it.met).count();
        let broken: Vec<&str> =
            self.outcome.invariants.iter().filter(|it| it.fail > 0).map(|it| it.name).collect();
        let all = counted(expects().count(), "expectation");
        let (class, text) = match (missed, &broken[..]) {
            (0, []) => ("pass", format!("PASS: {all} met, no invariant violated")),
            (_, []) => ("miss", format!("MISS: {missed} of {all} not met")),
            _ => ("miss", format!("MISS: violated {}", broken.join(", "))),
        };
        page.raw("<p class=\"status\">");
        page.element(&format!("span class=\"verdict {class}\""), &text);
        let (seeds, time) =
            (counted(self.outcome.seeds.len(), "seed"), trimmed(seconds(self.pool.duration), 3));
        page.element("span class=\"none\"", &format!("{seeds}, {time} s of virtual time each"));
        page.raw("</p>\n");
    }

    /// One row for each datacenter, with the worst of its zones.
    fn within(self, page: &mut Page) {
        let worst = |run: &Run<'_>, measure: Measure| {
            let zones = run.writes.iter().flat_map(|it| &it.zones);
            zones
                .filter_map(|zone| Some(zone.median_and_worst(measure)?[1]))
                .max_by_key(|it| it.value)
        };
        let is_measured =
            |it: &Measure| self.datacenters.iter().any(|run| worst(run, *it).is_some());
        let measures: Vec<Measure> = Measure::ALL.iter().copied().filter(is_measured).collect();
        page.element("h2", "Requests within each datacenter");
        page.raw("<div class=\"wide\"><table>\n<tr><th>Datacenter</th><th>Verdict</th>");
        measures.iter().for_each(|it| page.element("th", it.label()));
        page.raw("</tr>\n");
        for run in self.datacenters {
            let (name, nodes) =
                (escape(&run.scenario.name), counted(run.scenario.members().len(), "node"));
            let (class, word) = if run.outcome.met { ("pass", "PASS") } else { ("miss", "MISS") };
            page.raw(format_args!(
                "<tr><td><a href=\"{name}/report.html\">{name}</a><small>{nodes}</small></td>"
            ));
            page.raw(format_args!("<td><span class=\"tag {class}\">{word}</span></td>"));
            for measure in &measures {
                page.element(
                    "td",
                    &worst(run, *measure).map_or("no client".to_owned(), |it| it.words(*measure)),
                );
            }
            page.raw("</tr>\n");
        }
        page.raw("</table>\n");
        page.element(
            "small class=\"none\"",
            &format!("{LONGEST}, in the worst seed. Each name leads to the datacenter's report."),
        );
        page.raw("</div>\n");
    }

    fn between(self, page: &mut Page) {
        if self.routes.is_empty() {
            return;
        }
        page.element("h2", "Requests to other datacenters");
        let labels = RouteFigures::LABELS.map(|label| format!("#{label}"));
        let head: Vec<&str> =
            std::iter::once("Clients").chain(labels.iter().map(String::as_str)).collect();
        let row =
            |route: &RouteFigures| std::iter::once(route.heading()).chain(route.cells()).collect();
        page.table(&head, &self.routes.iter().map(row).collect::<Vec<_>>());
        let legend = "Times are the worst of all seeds. A failure is an error, SERVFAIL or the client's timeout. \
                      An outage lasts from a client's first failed request to its next answer.";
        page.element("p class=\"none\"", legend);
    }

    /// A fault with the datacenters or servers that it separates.
    fn label(self, index: u32, fault: &Fault) -> String {
        let Scenario { nodes: servers, network, .. } = self.pool;
        let side = |nodes: &[NodeIndex]| {
            let name = |node: &NodeIndex| {
                let region = servers[*node as usize].region;
                let is_whole = (0..)
                    .zip(servers)
                    .all(|(other, it)| it.region != region || nodes.contains(&other));
                if is_whole {
                    &*network.regions[usize::from(region)]
                } else {
                    self.pool.node_name(*node)
                }
            };
            let mut names: Vec<&str> = nodes.iter().map(name).collect();
            names.dedup();
            short(&names.join(", "), 80)
        };
        if let FaultKind::Partition { groups, .. } = &fault.kind {
            return format!(
                "partition: {}",
                groups.iter().map(|it| side(it)).collect::<Vec<_>>().join(" | ")
            );
        }
        if let FaultKind::Cut { from, to, .. } = &fault.kind {
            let [from, to] = [from, to].map(|end| end.as_deref().map_or("all".to_owned(), side));
            return format!("cut: {from} → {to}");
        }
        fault_label(self.pool, &self.pool.faults[index as usize].kind, None)
    }

    fn faults(self, page: &mut Page) {
        let faults = &self.pool.faults;
        let time = |at| format!("{} s", trimmed(seconds(at), 3));
        let row = |(index, fault): (u32, &Fault)| {
            vec![self.label(index, fault), time(fault.at), fault.until.map_or("–".to_owned(), time)]
        };
        page.fold(
            "Faults of the WAN",
            &counted(faults.len(), "fault"),
            !faults.is_empty(),
            |page| {
                page.table(
                    &["Fault", "#from", "#until"],
                    &(0..).zip(faults).take(FAULTS_SHOWN).map(row).collect::<Vec<_>>(),
                );
                if faults.len() > FAULTS_SHOWN {
                    page.element(
                        "p class=\"none\"",
                        &format!("and {} more", faults.len() - FAULTS_SHOWN),
                    );
                }
            },
        );
    }
}
