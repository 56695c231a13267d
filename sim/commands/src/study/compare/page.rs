//! `report.html` of a comparison: on which side the expectations hold, their figures, and the figures that differ most.

use uwasa_sim_base::counted;
use uwasa_sim_report::{Page, ReportError, Rerun};

use super::sides::{Compared, LETTERS};
use crate::study::sweep::page::begin;
use crate::study::sweep::plots::{Chart, section};
use crate::study::sweep::{Goal, Name};

/// The text of the page.
///
/// # Errors
/// If a chart cannot be drawn.
pub(crate) fn page(compared: &Compared, rerun: &Rerun) -> Result<String, ReportError> {
    let title = format!(
        "A and B over the same {}, {}",
        counted(compared.seeds.len(), "seed"),
        compared.agents()
    );
    let mut page = begin(&title, &compared.findings());
    for (label, text) in compared.legend() {
        page.element("p class=\"legend\"", &format!("{label}: {text}"));
    }
    page.element("p class=\"remark\"", &compared.remark());
    let expectations = compared.expectations();
    let charts = expectations.iter().filter_map(of_expectation);
    section(&mut page, "Expectations", &Vec::from_iter(charts))?;
    let series = compared.sides.each_ref().map(|it| it.series());
    let of_figure = |name: &Name| {
        let [a, b] = series.each_ref().map(|all| all.iter().find(|it| it.name == *name));
        let sets = [(LETTERS[0], &a?.samples[..]), (LETTERS[1], &b?.samples[..])];
        Some(Chart::over_seeds(&name.title(), name.metric.unit, None, &sets))
    };
    let charts = compared.largest(true).into_iter().filter_map(|it| of_figure(&it));
    section(&mut page, "Figures that differ most", &Vec::from_iter(charts))?;
    if !expectations.is_empty() {
        let rows = Vec::from_iter(expectations.iter().map(row));
        let gist = counted(rows.len(), "expectation");
        page.fold("All expectations", &gist, true, |it| {
            it.table(&["Expectation", "A", "B"], &rows)
        });
    }
    figures(&mut page, compared);
    rerun.section(&mut page, &[]);
    Ok(page.finish())
}

/// `None`: the expectation has no figure.
fn of_expectation(pair: &[Option<&Goal>; 2]) -> Option<Chart> {
    let first = pair.iter().flatten().find(|it| it.limits.is_some())?;
    let samples = pair.map(|it| it.map_or(&[][..], |it| &it.samples));
    let sets = [(LETTERS[0], samples[0]), (LETTERS[1], samples[1])];
    let mut chart = Chart::over_seeds(&first.words, first.limits?.unit, first.limits, &sets);
    for (letter, goal) in LETTERS.iter().zip(pair).filter_map(|(letter, it)| Some((letter, (*it)?)))
    {
        chart.remark(&format!("{letter}: {}.", goal.tally()));
    }
    Some(chart)
}

fn row(pair: &[Option<&Goal>; 2]) -> Vec<String> {
    let words = pair.iter().flatten().take(1).map(|it| it.words.clone());
    let cell =
        |it: &Goal| format!("{}: {}", if it.is_met() { "PASS" } else { "MISS" }, it.measured());
    words.chain(pair.iter().map(|it| it.map_or_else(|| "not expected".into(), cell))).collect()
}

fn figures(page: &mut Page, compared: &Compared) {
    let super::Comparison { metrics, names, only_a, only_b } = &compared.comparison;
    let mut rows = Vec::new();
    for (name, metric) in names.iter().zip(metrics) {
        // Verdicts are no figures, and stand at the top of the page.
        let medians = compared.medians(name);
        rows.extend(
            medians
                .map(|[a, b]| vec![metric.name.clone(), a, b, compared.difference(name, metric)]),
        );
    }
    page.fold("All figures", &counted(rows.len(), "figure"), false, |page| {
        page.table(&["Figure", "#Median of A", "#Median of B", "B compared with A"], &rows);
        for (letter, names) in LETTERS.iter().zip([only_a, only_b]).filter(|it| !it.1.is_empty()) {
            page.element("p class=\"legend\"", &format!("Only in {letter}: {}", names.join(", ")));
        }
        let note = "The brackets hold the 95 % confidence interval of the mean difference, and p is that of a sign test.";
        page.element("p class=\"legend\"", note);
        compared.caveat().iter().for_each(|it| page.element("p class=\"legend\"", it));
    });
}
