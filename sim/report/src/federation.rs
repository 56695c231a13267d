//! The front page of a run with several datacenters. Each of them has its whole report in a directory of its name.

pub(super) mod outages;

use serde_json::json;
use uwasa_sim_base::{counted, seconds, trimmed};
use uwasa_sim_scenario::figures::{Kind, of_measure};
use uwasa_sim_scenario::{Fault, FaultKind, Measure, NodeIndex, Scenario, fault_label, short};
use uwasa_sim_summary::outcome::LONGEST;
use uwasa_sim_summary::{Occurrence, PoolSummary, Summary};

use super::client_tables::{Route, zone_cell};
use super::facts::portable;
use super::markup::{Page, escape};
use super::missed::Missed;
use super::{ReportError, Rerun, first, invariants};

/// Most faults of the WAN that the page lists.
const FAULTS_SHOWN: usize = 50;

/// The content of `federation.json`.
pub(super) fn index(summary: &Summary<'_>) -> Result<Vec<u8>, serde_json::Error> {
    let PoolSummary { scenario: pool, outcome, .. } = summary.root();
    let datacenter = |pool: &PoolSummary<'_>| {
        let name = &pool.scenario.name;
        json!({"name": name, "met": pool.outcome.met, "summary": format!("{name}/summary.json")})
    };
    serde_json::to_vec_pretty(&json!({
        "schema": 1,
        "scenario": {"name": pool.name, "title": pool.title, "file": portable(pool), "config_hash": outcome.config_hash},
        "ended": summary.ending(),
        "met": outcome.met,
        "caveats": Vec::from_iter(super::caveats::of(summary)),
        "seeds": outcome.seeds,
        "invariants": outcome.invariants,
        "checkers_off": summary.root().excuses,
        "datacenters": summary.datacenters.iter().map(datacenter).collect::<Vec<_>>(),
        "routes": Vec::from_iter(Route::all(summary).iter().map(Route::json)),
    }))
}

pub(super) fn page(summary: &Summary<'_>) -> Result<String, ReportError> {
    let PoolSummary { scenario: pool, outcome, .. } = summary.root();
    let mut page = Page::new(
        &format!("{} – simulation report", pool.name),
        "header h2 { margin-top: 1rem; }\na { color: inherit; }\n",
    );
    first::verdict(&mut page, summary.root(), &summary.datacenters);
    let (seeds, time) = (counted(outcome.seeds.len(), "seed"), trimmed(seconds(pool.duration), 3));
    let setting = format!("{seeds}, {time} s of virtual time each, on {}", summary.spec.agent());
    page.element("span class=\"none\"", &setting);
    page.raw("</p>\n");
    first::ending(&mut page, &summary.ending());
    super::caveats::show(&mut page, super::caveats::of(summary));
    if let Some((pool, missed)) =
        summary.datacenters.iter().find_map(|it| Some((it, Missed::first(it)?)))
        && outcome.invariants.iter().all(|it| it.fail == 0)
    {
        missed.statement(&mut page, &format!(" in {}", pool.scenario.name));
        let (figures, own) = super::all_figures(pool);
        let figure = figures.iter().find(|it| Some(&it.stem) == own.first());
        if let Some(picture) =
            figure.map(|it| first::Picture::of(it, first::BELOW_TABLE)).transpose()?.flatten()
        {
            first::figure(&mut page, &picture);
        }
    }
    for it in &summary.datacenters {
        super::wrong_verdicts::statement(&mut page, it, &format!(" in {}", it.scenario.name));
    }
    if let Some(figure) = outages::figure(summary)
        && let Some(picture) = first::Picture::of(&figure, first::BELOW_TABLE)?
    {
        first::figure(&mut page, &picture);
    }
    within(&mut page, &summary.datacenters);
    between(&mut page, &Route::all(summary));
    page.raw("</header>\n");
    page.element("p class=\"lead\"", &first::unwrapped(&pool.description));
    faults(&mut page, summary.root());
    invariants::section(&mut page, summary.root());
    Rerun::of_run(summary.root()).section(&mut page, &[]);
    Ok(page.finish())
}

/// One row for each datacenter, with the worst of its zones.
fn within(page: &mut Page, datacenters: &[PoolSummary<'_>]) {
    let worst = |pool: &PoolSummary<'_>, measure: Measure| {
        let (metric, zones) = (of_measure(measure), pool.occurrences(Kind::Zone));
        let seeds = zones.iter().filter(|it| it.has(metric)).flat_map(|it| it.seeds.clone());
        let all = Occurrence { kind: "", name: "", index: 0, seeds: seeds.collect() };
        all.median_and_worst(metric).map(|[_, worst]| zone_cell(worst, measure))
    };
    let is_measured = |it: &Measure| datacenters.iter().any(|pool| worst(pool, *it).is_some());
    let measures: Vec<Measure> = Measure::headlines().filter(is_measured).collect();
    page.element("h2", "Requests within each datacenter");
    page.raw("<div class=\"wide\"><table>\n<tr><th>Datacenter</th><th>Verdict</th>");
    measures.iter().for_each(|it| page.element("th", it.label()));
    page.raw("</tr>\n");
    for pool in datacenters {
        let (name, nodes) =
            (escape(&pool.scenario.name), counted(pool.scenario.members().len(), "node"));
        let (class, word) = match pool.outcome.met {
            true => ("pass", "PASS"),
            false if pool.outcome.invariants.iter().any(|it| it.fail > 0) => ("miss", "FAIL"),
            false => ("miss", "MISS"),
        };
        page.raw(format_args!(
            "<tr><td><a href=\"{name}/report.html\">{name}</a><small>{nodes}</small></td>"
        ));
        page.raw(format_args!("<td><span class=\"tag {class}\">{word}</span></td>"));
        for measure in &measures {
            page.element("td", worst(pool, *measure).as_deref().unwrap_or("no client"));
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

fn between(page: &mut Page, routes: &[Route<'_>]) {
    if routes.is_empty() {
        return;
    }
    page.element("h2", "Requests to other datacenters");
    let labels = Route::LABELS.map(|label| format!("#{label}"));
    let head: Vec<&str> =
        std::iter::once("Clients").chain(labels.iter().map(String::as_str)).collect();
    let row = |route: &Route<'_>| std::iter::once(route.heading()).chain(route.cells()).collect();
    page.table(&head, &routes.iter().map(row).collect::<Vec<_>>());
    let legend = "Each figure is the worst of all seeds. A failure is an error, SERVFAIL or the client's timeout. \
                      An outage lasts from a client's first failed request to its next answer.";
    page.element("p class=\"none\"", legend);
}

/// A fault with the datacenters or servers that it separates.
fn label(pool: &Scenario, index: u32, fault: &Fault) -> String {
    let Scenario { nodes: servers, network, .. } = pool;
    let side = |nodes: &[NodeIndex]| {
        let name = |node: &NodeIndex| {
            let region = servers[*node as usize].region;
            let is_whole =
                (0..).zip(servers).all(|(other, it)| it.region != region || nodes.contains(&other));
            if is_whole { &*network.regions[usize::from(region)] } else { pool.node_name(*node) }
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
    fault_label(pool, &pool.faults[index as usize].kind)
}

fn faults(page: &mut Page, root: &PoolSummary<'_>) {
    let pool = root.shown_scenario();
    let faults = &pool.faults;
    let seed = root.shown().filter(|_| pool.is_drawn()).map(|it| format!(" in seed {}", it.seed));
    let gist = counted(faults.len(), "fault") + &seed.unwrap_or_default();
    let time = |at| format!("{} s", trimmed(seconds(at), 3));
    let row = |(index, fault): (u32, &Fault)| {
        vec![label(pool, index, fault), time(fault.at), fault.until.map_or("–".to_owned(), time)]
    };
    page.fold("Faults of the WAN", &gist, !faults.is_empty(), |page| {
        page.table(
            &["Fault", "#from", "#until"],
            &(0..).zip(faults).take(FAULTS_SHOWN).map(row).collect::<Vec<_>>(),
        );
        if faults.len() > FAULTS_SHOWN {
            page.element("p class=\"none\"", &format!("and {} more", faults.len() - FAULTS_SHOWN));
        }
    });
}
