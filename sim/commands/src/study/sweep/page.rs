//! `report.html` of a sweep: where the expectations hold, the charts of their figures, and the figures that vary most.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{count, counted};
use uwasa_sim_report::plot::Shade;
use uwasa_sim_report::{Page, ReportError, Rerun};

use super::Name;
use super::across::Lines;
use super::charts::Picture;
use super::findings::Finding;
use super::goals::{Goal, Kind};
use super::maps::Map;
use super::overview::{Overview, POINTS_MAX};
use super::plots::{Chart, STYLE, section};
use super::table::Tables;

/// The name of the page in the directory of a study.
pub(crate) const PAGE: &str = "report.html";
/// The caption of the heat map of a figure.
const SHADES: &str = "Each cell shows its worst seed. Darker: worse; purple: never, or no end.";
/// What the words in the column `result` mean.
const RESULTS: &str = "PASS: everything holds. MISS: an expectation is missed. DOWN: in some seed, no request of some kind \
    succeeded, or an outage has not ended. FAIL: an invariant is violated. After a comma stands the worst state in which a seed ended. \
    The other figures are medians over the seeds; table.csv has all of them.";

const NO_CURVES: &str = "There are no convergence curves, because an earlier release stored some of these runs. To get them, run \
    the sweep with another --out.";

/// Begins the page of a study with its title and its answer.
pub(crate) fn begin(title: &str, findings: &[Finding]) -> Page {
    let mut page = Page::new(title, STYLE);
    page.element("h1", title);
    for Finding { is_good, text } in findings {
        let class = if *is_good { "pass" } else { "miss" };
        page.element(&format!("p class=\"finding {class}\""), text);
    }
    page
}

/// `pictures` and the files `data` are written beside the page.
pub(super) fn page(
    Tables { overview: sweep, maps, convergence, .. }: &Tables<'_>,
    pictures: &[Picture],
    data: &[&str],
    rerun: Option<&Rerun>,
) -> Result<String, ReportError> {
    let (points, seeds) = (counted(sweep.axes.len(), "point"), counted(sweep.seeds, "seed"));
    let agent = sweep.agent.as_ref().map(|it| format!(", on {it}")).unwrap_or_default();
    let title = format!("Sweep of {}: {points} with {seeds} each{agent}", sweep.scenario);
    let mut page = begin(&title, &sweep.findings());
    sweep.remark().iter().for_each(|it| page.element("p class=\"remark\"", it));
    sweep.warning.iter().for_each(|it| page.element("p class=\"warning miss\"", it));
    page.data_files(data);
    let files = Vec::from_iter(pictures.iter().map(|(it, _)| (&*it.title, &*it.stem)));
    if sweep.points.is_empty() {
        let most = counted(POINTS_MAX, "point");
        page.element(
            "p",
            &format!("A grid of more than {most} has no charts here: see table.csv."),
        );
        page.picture_files(&files);
        rerun.iter().for_each(|it| it.section(&mut page, &[]));
        return Ok(page.finish());
    }
    let maps = maps.iter().filter(|it| it.problem().is_none());
    let charts = maps.map(|it| Chart::map(&it.title(), SHADES, &sweep.axes, it.heat()));
    let mut sections = vec![("Maps", Vec::from_iter(charts))];
    let (goals, varying) = (sweep.expectations(), sweep.varying());
    let titles =
        Vec::from_iter((1..).zip(&goals).map(|(n, it)| format!("[{n}] {}", sweep.words(it))));
    let charts = goals.iter().zip(&titles).filter_map(|(it, title)| of_goal(sweep, it.kind, title));
    let expectations = ("Expectations", Vec::from_iter(charts));
    let curves = convergence.charts(&sweep.axes).into_iter().map(|(_, plot)| Chart::of(plot));
    let times = Lines::of(&sweep.axes).map(|_| sweep.main_times()).unwrap_or_default();
    sections.push(("Times", times.iter().filter_map(|it| of_figure(sweep, it)).collect()));
    sections.push(("Convergence", curves.collect()));
    // Expectations that hold everywhere tell less than the times and the curves do.
    let is_missed = goals.iter().any(|it| sweep.misses(it.kind) > 0);
    sections.insert(if is_missed { 1 } else { sections.len() }, expectations);
    let charts =
        varying.iter().filter(|it| !times.contains(it)).filter_map(|it| of_figure(sweep, it));
    sections.push(("Figures that vary most", charts.collect()));
    // Lines are read at a glance, and a grid can have many heat maps.
    sections.order_by_key(|(_, charts)| charts.iter().any(Chart::is_map));
    for (title, charts) in &sections {
        section(&mut page, title, charts)?;
    }
    if convergence.lacks_curves {
        page.element("p class=\"legend\"", NO_CURVES);
    }
    page.fold("All points", &points, true, |page| {
        let mut rows = sweep.table(&goals, &varying);
        let head = rows.remove(0);
        let numbers = sweep.axes.0.len() + 1;
        let mark = |(at, it)| format!("{}{it}", if at < numbers { " " } else { "#" });
        let head = Vec::from_iter(head.iter().enumerate().map(mark));
        page.table(&Vec::from_iter(head.iter().map(String::as_str)), &rows);
        titles.iter().for_each(|it| page.element("p class=\"legend\"", it));
        page.element("p class=\"legend\"", RESULTS);
    });
    page.picture_files(&files);
    rerun.iter().for_each(|it| it.section(&mut page, &[]));
    Ok(page.finish())
}

/// `None`: a single point has nothing to draw for an expectation without a figure.
fn of_goal(sweep: &Overview, kind: Kind, title: &str) -> Option<Chart> {
    let goals = Vec::from_iter(sweep.points.iter().map(|it| it.goals.get(kind)));
    let limits = goals.iter().flatten().find_map(|it| it.limits);
    Some(match (&sweep.axes.0[..], limits) {
        ([], _) => {
            let samples = &goals[0]?.samples[..];
            Chart::over_seeds(title, limits?.unit, limits, &[("the scenario", samples)])
        }
        ([axis], Some(limits)) => {
            let point = |it: &Option<&Goal>| {
                it.filter(|it| it.limits.is_some()).map(|it| (it.quantiles(), it.limits))
            };
            Chart::along(title, axis, limits.unit, &Vec::from_iter(goals.iter().map(point)))
        }
        ([axis], None) => {
            let percent = |it: &Option<&Goal>| it.map(|it| 100.0 * count(it.held) / count(it.runs));
            Chart::shares(title, axis, &Vec::from_iter(goals.iter().map(percent)))
        }
        _ => {
            let caption = "The seeds that met it, and the worst figure. Blue: it holds; darker: more seeds miss it.";
            Chart::map(title, caption, &sweep.axes, goals.into_iter().map(cell).collect())
        }
    })
}

fn cell(goal: Option<&Goal>) -> (Shade, [String; 2]) {
    let Some(goal) = goal else { return (Shade::Absent, ["-".into(), String::new()]) };
    let missed = Shade::Graded(count(goal.misses()) / count(goal.runs));
    let worst = goal.median_and_worst().map(|[_, worst]| worst).unwrap_or_default();
    let shade = if goal.is_met() { Shade::Perfect } else { missed };
    (shade, [format!("{} of {}", goal.held, goal.runs), worst])
}

fn of_figure(sweep: &Overview, name: &Name) -> Option<Chart> {
    let own = sweep.figure(name);
    if let Some(layout) = Lines::of(&sweep.axes) {
        return Chart::lines(&layout, &own);
    }
    let (title, unit) = (name.title(), own.iter().flatten().next()?.unit);
    let [axis] = &sweep.axes.0[..] else {
        return Some(Chart::map(&title, SHADES, &sweep.axes, Map::of(name, &own).heat()));
    };
    let points = Vec::from_iter(own.iter().map(|it| it.map(|it| (it.quantiles.clone(), None))));
    let mut chart = Chart::along(&title, axis, unit, &points);
    let open =
        own.iter().zip(&axis.values).filter(|(it, _)| it.is_some_and(|it| it.is_lower_bound));
    if let values @ [_, ..] = &Vec::from_iter(open.map(|it| it.1.as_str()))[..] {
        chart.remark(&format!(
            "Only a lower bound at {}: the outage did not end.",
            values.join(", ")
        ));
    }
    Some(chart)
}
