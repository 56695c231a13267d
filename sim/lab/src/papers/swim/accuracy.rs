//! False suspicion under loss against the formula, and the paper's loss test.

use std::collections::BTreeSet;

use serde::Serialize;
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::{count, quantile, sorted};
use uwasa_sim_report::plot::{Axis, Line, Plot, Stroke};
use uwasa_sim_report::stats::staircase;

use super::load::mean;
use crate::papers::PapersError;
use crate::papers::lab::{File, Lab, Run, sets};
use crate::papers::sheet::{Gate, Sheet};
use crate::papers::words::{figure, percent, ratio, size};

const FILE: File = File("swim-accuracy");
const LOSS_TEST: File = File("swim-loss");
/// Length of a run, in periods.
const PERIODS: f64 = 120.0;

/// Size, loss, relays, and what bytevader/kinship counted in its simulator.
const CELLS: [(u32, f64, u32, Option<f64>); 8] = [
    (50, 0.03, 3, Some(0.58)),
    (50, 0.05, 3, Some(3.67)),
    (200, 0.03, 3, Some(2.02)),
    (200, 0.05, 3, Some(15.03)),
    (200, 0.10, 3, None),
    (50, 0.05, 1, None),
    (50, 0.10, 1, None),
    (50, 0.25, 1, None),
];

/// Chance that a probe of a live member fails: `(1 - m^2) (1 - m^4)^k`, every member alive.
fn failing(loss: f64, relays: u32) -> f64 {
    let delivered = 1.0 - loss;
    let direct = 1.0 - libm::pow(delivered, 2.0);
    direct * libm::pow(1.0 - libm::pow(delivered, 4.0), f64::from(relays))
}

#[derive(Debug, Serialize)]
struct Row {
    nodes: u32,
    loss: f64,
    relays: u32,
    seeds: u64,
    other_simulator: Option<f64>,
    predicted: f64,
    suspicions: f64,
    false_events: f64,
}

/// Runs and writes the part about the formula.
pub(super) fn section(lab: &Lab<'_>, sheet: &mut Sheet) -> Result<(), PapersError> {
    let mut rows = Vec::new();
    for (nodes, loss, relays, other_simulator) in
        CELLS.into_iter().filter(|cell| lab.fits(cell.0, 200))
    {
        lab.say(format!("swim: accuracy, {nodes} members, loss {loss}, relays {relays}"));
        let values = [
            ("nodes", nodes.to_string()),
            ("network.loss", loss.to_string()),
            ("config.indirect_checks", relays.to_string()),
            // Slower probing under loss is no part of SWIM.
            ("config.lifeguard", (relays > 1).to_string()),
        ];
        let predicted = failing(loss, relays) * f64::from(nodes) * PERIODS;
        // Rare ones need more runs for the same error.
        let seeds = if predicted < 5.0 { lab.pick(150, 40) } else { lab.pick(24, 8) };
        let runs = lab.count(FILE, &sets(values), seeds)?;
        let suspicions = mean(&runs, |it| it.tally.false_suspicions);
        let false_events = mean(&runs, |it| it.tally.false_events.len() as u64);
        rows.push(Row {
            nodes,
            loss,
            relays,
            seeds,
            other_simulator,
            predicted,
            suspicions,
            false_events,
        });
    }
    table(&rows, sheet);
    for it in &rows {
        let name = format!(
            "false suspicions at N = {}, {} loss, k = {}, to formula",
            it.nodes,
            percent(it.loss, 0),
            it.relays
        );
        // Three standard errors of a mean of Poisson counts, and 5 % for what the formula leaves out.
        let error = 3.0 / libm::sqrt(it.predicted * it.seeds as f64);
        sheet.gate(Gate::within(name, it.suspicions / it.predicted, 1.0, 0.05 + error));
    }
    if let Some(it) = rows.iter().find(|it| it.nodes == 200 && it.other_simulator == Some(15.03)) {
        let name = "false suspicions per run at N = 200, 5 % loss";
        // Both simulators have counted; three standard errors of a mean of as many runs.
        let error = 3.0 / libm::sqrt(it.predicted * it.seeds as f64);
        sheet.gate(Gate::within(name, it.suspicions, 15.03, error));
    }
    sheet.commands(&[
        "cargo sim run scenarios/papers/swim-accuracy.toml --seeds 24",
        "cargo sim run scenarios/papers/swim-accuracy.toml --seeds 150 --set nodes=50 --set network.loss=0.03",
    ]);
    sheet.keep("accuracy", &rows)?;
    Ok(())
}

fn table(rows: &[Row], sheet: &mut Sheet) {
    sheet.heading("False suspicions without TCP pings");
    let cells: Vec<Vec<String>> = rows
        .iter()
        .map(|it| {
            vec![
                size(it.nodes),
                percent(it.loss, 0),
                it.relays.to_string(),
                it.seeds.to_string(),
                it.other_simulator.map_or_else(|| "–".into(), |value| figure(value, 2)),
                figure(it.predicted, 2),
                figure(it.suspicions, 2),
                ratio(it.suspicions / it.predicted),
                figure(it.false_events, 2),
            ]
        })
        .collect();
    let head = [
        "N",
        "loss",
        "relays k",
        "seeds",
        "bytevader/kinship",
        "formula",
        "measured",
        "ratio",
        "false positives",
    ];
    sheet.table(&head, &cells);
    sheet.say(
        "The table counts failed probes of live members per run of 120 periods. The paper's formula gives `(1 − m²)(1 − \
         m⁴)^k` per member and period, where m is the share of datagrams that arrive. The paper's factor `e/(e−1)` \
         converts this to a probability per detection time of 1.58 periods. The rows with k = 1 have no Lifeguard, and \
         those with k = 3 use memberlist's settings. There, local health lengthens the probe window and lowers the probe \
         rate when many probes fail, so the ratio is below 1 at 10 % loss. The last column counts failure events despite \
         refutation, summed over all observers.",
    );
}

#[derive(Debug, Serialize)]
struct Survivors {
    variant: &'static str,
    published: u32,
    seeds: u64,
    low: f64,
    median: f64,
    high: f64,
    suspicions: f64,
    #[serde(skip)]
    sorted: Vec<f64>,
}

/// Members that nobody ever declared failed.
fn survivors(run: &Run) -> f64 {
    let fallen: BTreeSet<u32> = run.tally.false_events.iter().map(|it| it.subject).collect_tree();
    17.0 - count(fallen.len())
}

/// Runs and writes the loss test.
pub(super) fn loss_test(lab: &Lab<'_>, sheet: &mut Sheet) -> Result<(), PapersError> {
    let seeds = lab.pick(600, 100);
    let mut rows = Vec::new();
    for (variant, published, mult) in
        [("next to no suspicion (infection)", 4, "1"), ("suspicion of 9 periods", 12, "7")]
    {
        lab.say(format!("swim: loss test, {variant}"));
        let values = [("config.suspicion_mult", mult.to_owned())];
        let runs = lab.count(LOSS_TEST, &sets(values), seeds)?;
        let sorted = sorted(runs.iter().map(survivors));
        let at = |permille| quantile(&sorted, permille).unwrap_or(f64::NAN);
        rows.push(Survivors {
            variant,
            published,
            seeds,
            low: at(50),
            median: at(500),
            high: at(950),
            suspicions: mean(&runs, |it| it.tally.false_suspicions),
            sorted,
        });
    }
    loss_table(&rows, sheet);
    if let [without, with] = rows.as_slice() {
        let name = "members that suspicion saves in the loss test, median";
        sheet.gate(Gate::new(name, with.median - without.median, 3.0, 17.0));
    }
    sheet.plot(loss_plot(&rows, seeds));
    sheet.commands(&[
        "cargo sim run scenarios/papers/swim-loss.toml --seeds 600",
        "cargo sim run scenarios/papers/swim-loss.toml --seeds 600 --set config.suspicion_mult=1",
    ]);
    sheet.keep("loss_test", &rows)?;
    Ok(())
}

fn loss_table(rows: &[Survivors], sheet: &mut Sheet) {
    sheet.heading("Loss test (Figure 4)");
    let cells: Vec<Vec<String>> = rows
        .iter()
        .map(|it| {
            vec![
                it.variant.into(),
                it.published.to_string(),
                it.seeds.to_string(),
                figure(it.median, 0),
                format!("{}–{}", figure(it.low, 0), figure(it.high, 0)),
                figure(it.suspicions, 0),
            ]
        })
        .collect();
    let head =
        ["variant", "stable size, published", "seeds", "median here", "p5–p95", "false suspicions"];
    sheet.table(&head, &cells);
    sheet.say(
        "Seventeen members join one after another at 10 % datagram loss. The test counts those that were never declared \
         failed in 175 s. The paper shows one run of each variant, and differs in two ways. Its failed members are \
         removed permanently and stop probing, so accusations become rarer as the cluster shrinks; here they return and \
         keep probing, so more members are accused. Without suspicion, the paper removes a member at once, whereas the \
         shortest setting here leaves it one period to refute. With suspicion no member fails here; it is not known why \
         five do in the paper's run. The qualitative result agrees: suspicion saves most of the cluster.",
    );
}

fn loss_plot(rows: &[Survivors], seeds: u64) -> Plot {
    let line = |(color, it): (usize, &Survivors)| Line {
        label: it.variant.into(),
        points: staircase(&it.sorted, it.sorted.len(), 18.0, 400),
        color,
        stroke: Stroke::Solid,
    };
    Plot {
        stem: "loss-test".into(),
        title: "Loss test: members that were never declared failed".into(),
        subtitle: format!("17 members, 10 % loss, 175 s, {seeds} seeds; marks: the paper's runs"),
        x: Axis::fitting("members never declared failed", 18.0),
        y: Axis::percent("cumulative share of runs"),
        lines: rows.iter().enumerate().map(line).collect(),
        band: None,
        marks: vec![("infection: 4".into(), (4.0, 50.0)), ("suspicion: 12".into(), (12.0, 50.0))],
    }
}

#[cfg(test)]
mod tests {
    use super::failing;

    #[test]
    fn the_formula_gives_the_published_chances() {
        for (loss, want) in [(0.01, 1.2e-6), (0.03, 8.9e-5), (0.05, 6.2e-4), (0.10, 7.7e-3)] {
            let got = failing(loss, 3);
            assert!((got / want - 1.0).abs() < 0.05, "{loss}: {got}");
        }
    }
}
