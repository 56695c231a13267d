//! Real runs beside the simulated seeds: the table of figures, and the lines and the section that show it.

mod anomaly;

use uwasa_sim_base::{counted, thousands};
use uwasa_sim_engine::results::metric_table::Unit;
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::real::{Comparison, RealRuns};

use super::markup::Page;
pub(super) use anomaly::style;

fn value(value: f64, unit: Unit) -> String {
    if value.is_finite() {
        thousands(value, unit.decimals()) + unit.suffix()
    } else {
        "never".into()
    }
}

/// The figure, its real and its simulated median, the band, and whether the real one lies inside.
fn cells(it: &Comparison) -> [String; 5] {
    let [real, simulated, low, high] =
        [it.real, it.simulated, it.band[0], it.band[1]].map(|of| value(of, it.unit));
    let place = if it.inside { "inside" } else { "OUTSIDE" };
    [it.figure.clone(), real, simulated, format!("{low} to {high}"), place.into()]
}

fn punctuality(real: &RealRuns) -> String {
    let worst = |of: fn(&_) -> f64| real.runs.iter().map(of).fold(0.0, f64::max);
    let (lateness, cpu) = (worst(|it| it.lateness_s), worst(|it| it.router_cpu));
    format!(
        "The runner was at most {:.0} ms late, and its router took {:.1} % of one core.",
        lateness * 1e3,
        cpu * 100.0
    )
}

/// What has made the runs fail or inconclusive, apart from expectations and invariants.
pub(super) fn problems(real: &RealRuns) -> Vec<String> {
    let exits = real.exits().map(|it| format!("  FAIL  {it}"));
    let open = real.runs.iter().find_map(|it| {
        let word = if it.is_busy { "BUSY" } else { "OPEN" };
        Some(format!("  {word}  {}", it.inconclusive.as_ref()?))
    });
    exits.chain(open).collect()
}

/// The title of the page, which must not pass a real run off as a simulation.
pub(super) fn headline(real: Option<&RealRuns>, title: &str) -> String {
    real.map_or_else(
        || title.to_owned(),
        |it| format!("Real run on {}: {title}", it.programs.join(" and ")),
    )
}

/// For each run, where its history is and how long the check took.
fn histories(real: &RealRuns) -> impl Iterator<Item = String> {
    real.runs.iter().filter_map(|it| it.history.as_ref()).map(|it| {
        let (calls, file) = (counted(it.calls, "call"), it.file.display());
        format!("The history of {calls} was checked in {:.3} s, and is in {file}", it.check_s)
    })
}

/// The comparison for the terminal.
pub(super) fn lines(real: &RealRuns) -> Vec<String> {
    let simulated = counted(real.simulated_seeds, "seed");
    let head = ["beside the simulator", "real", &simulated, "5th to 95th percentile", ""]
        .map(String::from);
    let rows = Vec::from_iter([head].into_iter().chain(real.figures.iter().map(cells)));
    let width = |column: usize| rows.iter().map(|it| it[column].chars().count()).max().unwrap_or(0);
    let [a, b, c, d] = [0, 1, 2, 3].map(width);
    let line = |[figure, real, simulated, band, place]: &[String; 5]| {
        format!("  {figure:<a$}  {real:>b$}  {simulated:>c$}  {band:>d$}  {place}")
            .trim_end()
            .to_owned()
    };
    let table =
        anomaly::lines(real).into_iter().chain([String::new()]).chain(rows.iter().map(line));
    let remarks = [punctuality(real)].into_iter().chain(histories(real));
    table.chain(remarks.map(|it| format!("  {it}"))).chain([String::new()]).collect()
}

/// The section of the page. `charts` draw the real runs over the simulated band.
pub(super) fn section(page: &mut Page, pool: &PoolSummary<'_>, real: &RealRuns, charts: &[&str]) {
    anomaly::section(page, real);
    let inside = real.figures.iter().filter(|it| it.inside).count();
    let gist =
        format!("{inside} of {} inside the simulated band", counted(real.figures.len(), "figure"));
    page.fold("Beside the simulator", &gist, true, |page| {
        let (runs, seeds) = (
            counted(pool.results.len(), "real run"),
            counted(real.simulated_seeds, "simulated seed"),
        );
        let programs = real.programs.join(" and ");
        page.element("p", &format!("{runs} of {programs}, and {seeds}. {}", punctuality(real)));
        problems(real).iter().for_each(|it| page.element("p", it.trim()));
        histories(real).for_each(|it| page.element("p", &it));
        let head = [
            "Figure",
            "#real, median",
            "#simulated, median",
            "#5th to 95th percentile",
            "The real figure is",
        ];
        page.table(&head, &Vec::from_iter(real.figures.iter().map(|it| cells(it).to_vec())));
        charts.iter().for_each(|svg| page.raw(format_args!("<figure>\n{svg}</figure>\n")));
    });
}
