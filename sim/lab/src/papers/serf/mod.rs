//! Serf's convergence calculator against full-protocol simulation.

mod cell;

use serde::Serialize;
use uwasa_sim_base::monte_carlo::Model;
use uwasa_sim_report::plot::{Area, Axis, Line, Plot, Stroke};

use self::cell::{
    SHARES, Times, fans, law, law_with_relays, page_points, page_times, played, simulated,
    without_probes,
};
use super::PapersError;
use super::lab::{File, Lab, sets};
use super::sheet::{Gate, Sheet};
use super::words::{percent, ratio, secs, size};

const FILE: File = File("serf");
const LOSSES: [(u32, &str); 4] =
    [(0, "0.0"), (100_000, "0.1"), (250_000, "0.25"), (500_000, "0.5")];

/// The members and the loss of the one cell that gets a chart.
const CHARTED: (u32, u32) = (52, 0);

/// A size, seeds in full and quick (0: left out), and plays of the rules in full and quick.
struct Size {
    nodes: u32,
    seeds: [u64; 2],
    plays: [u64; 2],
}

const SIZES: [Size; 5] = [
    Size { nodes: 10, seeds: [1_000, 300], plays: [4_000, 1_000] },
    Size { nodes: 52, seeds: [600, 100], plays: [2_000, 500] },
    Size { nodes: 100, seeds: [400, 60], plays: [1_000, 300] },
    Size { nodes: 1_000, seeds: [100, 20], plays: [300, 60] },
    Size { nodes: 10_000, seeds: [3, 0], plays: [6, 0] },
];

/// Times of one cell, measured and predicted, for 50, 95, 99 % and all.
#[derive(Debug, Serialize)]
struct Cell {
    nodes: u32,
    loss: f64,
    page: [f64; 4],
    law: [f64; 4],
    law_with_relays: [f64; 4],
    lockstep: Times,
    phases: Times,
    probes: Times,
    simulated: Times,
    #[serde(skip)]
    plot: Option<Plot>,
}

/// Runs everything.
pub(super) fn reproduce(lab: &Lab<'_>) -> Result<Sheet, PapersError> {
    let mut cells = Vec::new();
    for it in SIZES.iter().filter(|it| lab.fits(it.nodes, 1_000)) {
        for loss in LOSSES {
            let seeds = lab.pick(it.seeds[0], it.seeds[1]);
            if seeds > 0 {
                lab.say(format!("serf: {} members, loss {}", size(it.nodes), loss.1));
                cells.push(cell(lab, it, loss, seeds)?);
            }
        }
    }
    let mut sheet =
        Sheet::new("serf", "Serf's convergence calculator, compared with a full simulation");
    introduction(&mut sheet);
    claim_table(&mut sheet, &cells);
    times_table(&mut sheet, &cells);
    rules_table(&mut sheet, &cells);
    lockstep(lab, &mut sheet)?;
    stream_loss(lab, &mut sheet)?;
    sheet.keep("cells", &cells)?;
    sheet.heading("Charts");
    for plot in cells.iter_mut().filter_map(|cell| cell.plot.take()) {
        sheet.plot(plot);
    }
    gates(&mut sheet, &cells);
    Ok(sheet)
}

fn cell(
    lab: &Lab<'_>,
    it: &Size,
    (loss_ppm, loss_text): (u32, &str),
    seeds: u64,
) -> Result<Cell, PapersError> {
    let values = [("nodes", it.nodes.to_string()), ("network.loss", loss_text.into())];
    let spreads = simulated(&lab.run(FILE, &sets(values), seeds)?);
    let plays = lab.pick(it.plays[0], it.plays[1]);
    let models = [Model::Lockstep, Model::RandomPhases, Model::WithProbes]
        .map(|model| lab.inside(|| played(model, it.nodes, loss_ppm, plays)));
    let [lockstep, phases, probes] = models.each_ref().map(|spreads| Times::of(spreads));
    let loss = f64::from(loss_ppm) / 1e6;
    let mut cell = Cell {
        nodes: it.nodes,
        loss,
        page: page_times(it.nodes, loss),
        law: law(it.nodes, loss).milestones(),
        law_with_relays: law_with_relays(it.nodes, loss).milestones(),
        lockstep,
        phases,
        probes,
        simulated: Times::of(&spreads),
        plot: None,
    };
    if (it.nodes, loss_ppm) != CHARTED {
        return Ok(cell);
    }
    let end = [cell.page[2], cell.lockstep.median[2], 2.0].into_iter().fold(0.0, f64::max);
    let median = |spreads: &[cell::Spread]| -> Vec<(f64, f64)> {
        fans(spreads, end).into_iter().map(|(t, fan)| (t, fan.mid)).collect()
    };
    let line =
        |label: &str, points, color, stroke| Line { label: label.into(), points, color, stroke };
    let measured = fans(&spreads, end);
    cell.plot = Some(Plot {
        stem: format!("n{}-loss{}", it.nodes, loss_ppm / 10_000),
        title: format!("One event, {} members, {} loss", size(it.nodes), percent(loss, 0)),
        subtitle: format!("full protocol, LAN preset, 0.5 ms of delay, {seeds} seeds"),
        x: Axis::fitting("seconds since the event was sent", end),
        y: Axis::percent("members that have the event"),
        lines: vec![
            line("simulator, median", median(&spreads), 0, Stroke::Solid),
            line("Serf's page", page_points(it.nodes, loss, end), 1, Stroke::Dashed),
            line("rules A: lockstep", median(&models[0]), 4, Stroke::Dotted),
            line("rules B: random phases", median(&models[1]), 3, Stroke::Dotted),
            line("rules C: and probes carry it", median(&models[2]), 2, Stroke::Dotted),
        ],
        band: Some(Area {
            label: "5th to 95th percentile".into(),
            points: measured.into_iter().map(|(t, fan)| (t, fan.low, fan.high)).collect(),
        }),
        marks: vec![
            ("claim: 95 % in 1 s".into(), (1.0, 95.0)),
            ("100 % in 2 s".into(), (2.0, 100.0)),
        ],
    });
    Ok(cell)
}

fn introduction(sheet: &mut Sheet) {
    sheet.say(
        "Serf's documentation had a page that plotted how fast an event spreads. It used a logistic curve with half the \
         contact rate, `1 / (1 + (N + 1) exp(-f (1 - loss) t / (2 D)))`. This report sends the event in a simulated \
         cluster that runs the full protocol, and compares the result with three references. *Serf's page* is that \
         curve. The *rules* A, B and C are independent Monte Carlo models (`sim/base/src/monte_carlo.rs`). The *law* is the \
         formula of a push epidemic with random phases, `D / (f' (1 - loss)) (ln N + 0.577 + ln(p / (1 - p)))`. Its `f' \
         = 3.4` counts three gossip targets per 0.2 s, plus one ping and one ack per second, which also carry the event.",
    );
    sheet.say(
        "**Result.** A cluster with unsynchronized timers is about twice as fast as the page predicts, because the \
         epidemic grows at rate `f`, not `f / 2`. The page is right only for clusters in lockstep, and only up to about \
         95 % coverage.",
    );
    sheet.commands(&[
        "cargo sim run scenarios/papers/serf.toml --seeds 100 --set nodes=1000 --set network.loss=0.25",
        "cargo sim run scenarios/papers/serf.toml --seeds 100 --set nodes=1000 --set phase=lockstep",
    ]);
}

fn label(cell: &Cell) -> [String; 2] {
    [size(cell.nodes), percent(cell.loss, 0)]
}

fn claim_table(sheet: &mut Sheet, cells: &[Cell]) {
    sheet.heading("The claim \"95 % in one second, 100 % in two\"");
    let rows: Vec<Vec<String>> = cells
        .iter()
        .map(|cell| {
            let page = cell::page(cell.nodes, cell.loss);
            let holds = page.share_at(1.0) >= 0.95 && page.missing_at(2.0) < 0.5;
            let [nodes, loss] = label(cell);
            vec![
                nodes,
                loss,
                if holds { "yes".into() } else { "no".into() },
                percent(cell.lockstep.claim, 1),
                percent(cell.phases.claim, 1),
                percent(cell.probes.claim, 1),
                percent(cell.simulated.claim, 1),
                percent(cell.simulated.complete, 1),
            ]
        })
        .collect();
    let head = ["N", "loss", "page", "A", "B", "C", "simulator", "reached all by gossip"];
    sheet.table(&head, &rows);
    sheet.say(
        "The table gives the share of runs in which both points hold. A member that gossip misses gets the event by \
         push/pull, on average half a period later; these runs do not wait for that.",
    );
}

fn times_table(sheet: &mut Sheet, cells: &[Cell]) {
    sheet.heading("Seconds to reach 50 / 95 / 99 / 100 % of the members");
    let four = |times: &[f64; 4]| times.map(secs).join(" / ");
    let rows: Vec<Vec<String>> = cells
        .iter()
        .map(|cell| {
            let it = &cell.simulated;
            let [nodes, loss] = label(cell);
            vec![
                nodes,
                loss,
                it.runs.to_string(),
                four(&cell.page),
                four(&it.median),
                format!("{}–{}", secs(it.low[1]), secs(it.high[1])),
                ratio(it.median[1] / cell.page[1]),
                four(&cell.law),
                ratio(it.median[1] / cell.law[1]),
                four(&cell.law_with_relays),
                ratio(it.median[1] / cell.law_with_relays[1]),
            ]
        })
        .collect();
    let head = [
        "N",
        "loss",
        "seeds",
        "Serf's page",
        "simulator, median",
        "95 %: p5–p95",
        "95 %: to page",
        "law",
        "95 %: to law",
        "law and relays",
        "95 %: to it",
    ];
    sheet.table(&head, &rows);
    sheet.say(
        "The law is the limit for large N. At 10 members its error is as large as its terms. At 52 and 100 it is a few \
         percent too slow, because the targets of one tick are distinct and no member sends to itself. With loss, the \
         simulator is faster than the law and the rules: an unanswered probe uses three relays, whose packets also carry \
         the event. Counting these, up to twelve per failed ping, `f'` is 3.8 at 10 % loss, 4.1 at 25 % and 4.2 at 50 %. \
         The column \"law and relays\" uses these values.",
    );
}

fn rules_table(sheet: &mut Sheet, cells: &[Cell]) {
    sheet.heading("Comparison with the Monte Carlo models");
    let rows: Vec<Vec<String>> = cells
        .iter()
        .map(|cell| {
            let two =
                |times: &Times| format!("{} / {}", secs(times.median[1]), secs(times.median[3]));
            let [nodes, loss] = label(cell);
            vec![
                nodes,
                loss,
                two(&cell.lockstep),
                two(&cell.phases),
                two(&cell.probes),
                two(&cell.simulated),
                ratio(cell.simulated.median[0] / cell.probes.median[0]),
                ratio(cell.simulated.median[1] / cell.probes.median[1]),
                ratio(cell.simulated.median[2] / cell.probes.median[2]),
            ]
        })
        .collect();
    let head = [
        "N",
        "loss",
        "A: lockstep",
        "B: random phases",
        "C: B and probes",
        "simulator",
        "50 %: to C",
        "95 %",
        "99 %",
    ];
    sheet.table(&head, &rows);
    sheet.say("Median seconds to reach 95 % and 100 % of the members.");
}

/// A size, the published seconds until 95 % and all have it, by rules A and by rules B, and seeds in full and quick.
struct WithoutProbes {
    nodes: u32,
    in_step: [f64; 2],
    random: [f64; 2],
    seeds: [u64; 2],
}

const WITHOUT_PROBES: [WithoutProbes; 4] = [
    WithoutProbes { nodes: 52, in_step: [0.70, 0.90], random: [0.49, 0.59], seeds: [600, 60] },
    WithoutProbes { nodes: 100, in_step: [0.90, 1.10], random: [0.52, 0.68], seeds: [600, 60] },
    WithoutProbes { nodes: 1_000, in_step: [1.30, 1.50], random: [0.70, 0.97], seeds: [60, 15] },
    WithoutProbes { nodes: 10_000, in_step: [1.50, 1.90], random: [0.84, 1.30], seeds: [3, 0] },
];

fn lockstep(lab: &Lab<'_>, sheet: &mut Sheet) -> Result<(), PapersError> {
    sheet.heading("Lockstep and random timer phases, without probes");
    let mut rows = Vec::new();
    for &WithoutProbes { nodes, in_step, random, seeds } in
        WITHOUT_PROBES.iter().filter(|it| lab.fits(it.nodes, 1_000))
    {
        let mut row = vec![size(nodes)];
        for (phase, model, known) in
            [("lockstep", Model::Lockstep, in_step), ("random", Model::RandomPhases, random)]
        {
            lab.say(format!("serf: {} members, timers: {phase}", size(nodes)));
            let values = [
                ("nodes", nodes.to_string()),
                ("phase", phase.into()),
                ("config.probe_interval", "0s".into()),
            ];
            let seeds = lab.pick(seeds[0], seeds[1]);
            let times = Times::of(&simulated(&lab.run(FILE, &sets(values), seeds)?));
            let plays =
                lab.pick(if nodes < 1_000 { 1_000 } else { 600_000 / u64::from(nodes) }, 50);
            let rules = Times::of(&lab.inside(|| played(model, nodes, 0, plays)));
            // Ten thousand members are too few runs for a gate.
            if nodes <= 1_000 {
                let error = 2.0 * times.error(1) / times.median[1];
                let slack = if model == Model::Lockstep { 0.01 } else { 0.05 + error };
                let ratio = times.median[1] / rules.median[1];
                let name =
                    format!("95 % at N = {}, {phase}, without probes, to the rules", size(nodes));
                sheet.gate(Gate::within(name, ratio, 1.0, slack));
            }
            row.push(known.map(secs).join(" / "));
            row.push(rules.median.map(secs).join(" / "));
            row.push(times.median.map(secs).join(" / "));
            if model == Model::RandomPhases {
                row.push(without_probes(nodes).milestones().map(secs).join(" / "));
            }
            row.push(percent(times.claim, 1));
        }
        rows.push(row);
    }
    let head = [
        "N",
        "lockstep: published",
        "rules A",
        "simulator",
        "claim holds",
        "random: published",
        "rules B",
        "simulator",
        "law",
        "claim holds",
    ];
    sheet.table(&head, &rows);
    sheet.say(
        "Median seconds to reach 50 / 95 / 99 / 100 % of the members (published: 95 % and 100 %). Nodes that boot at the \
         same instant stay in lockstep, because a ticker's phase is fixed when it is created. In lockstep an event \
         advances one generation per tick, so the times are whole ticks, and the simulator needs as many as the rules. \
         The law here counts only the three gossip targets per 0.2 s, `f' = 3`.",
    );
    Ok(())
}

fn stream_loss(lab: &Lab<'_>, sheet: &mut Sheet) -> Result<(), PapersError> {
    sheet.heading("With TCP loss as well");
    let mut rows = Vec::new();
    let cells = [(52, "0.5"), (100, "0.25"), (100, "0.5"), (1_000, "0.25")];
    for (nodes, loss) in cells.into_iter().filter(|it| lab.fits(it.0, 100)) {
        let mut row = vec![size(nodes), loss.to_owned()];
        for streams in ["false", "true"] {
            lab.say(format!("serf: {} members, loss {loss}, streams too: {streams}", size(nodes)));
            let values = [
                ("nodes", nodes.to_string()),
                ("network.loss", loss.into()),
                ("network.stream_loss", streams.into()),
            ];
            let seeds = if nodes == 1_000 { lab.pick(20, 2) } else { lab.pick(200, 30) };
            let results = lab.run(FILE, &sets(values), seeds)?;
            let times = Times::of(&simulated(&results));
            let suspicions: u64 = results.iter().map(|it| it.totals.probes_failed).sum();
            row.push(format!("{} / {}", secs(times.median[1]), secs(times.median[3])));
            row.push(format!("{:.1}", suspicions as f64 / results.len() as f64));
        }
        rows.push(row);
    }
    let head = ["N", "loss", "datagrams only", "failed probes", "TCP too", "failed probes"];
    sheet.table(&head, &rows);
    sheet.say(
        "Median seconds to reach 95 % and 100 % of the members, and failed probes per run of 9 s. A lost TCP segment is \
         retransmitted too late for the TCP ping. Members are then suspected, and suspect messages compete with the \
         event for space in packets.",
    );
    Ok(())
}

fn gates(sheet: &mut Sheet, cells: &[Cell]) {
    sheet.say(
        "The bounds on times include two standard errors of the median, estimated from the width of the band.",
    );
    for cell in cells.iter().filter(|cell| cell.nodes >= 52 && cell.loss <= 0.1) {
        let [nodes, loss] = label(cell);
        // Asymptotic: below 1,000 members the rules themselves are up to 9 % ahead of the law.
        let slack = if cell.nodes < 1_000 { 0.10 } else { 0.05 };
        for (place, share) in SHARES.iter().enumerate().take(3) {
            let what = format!("{} % at N = {nodes}, {loss} loss, to", share / 10);
            let got = cell.simulated.median[place];
            let error = 2.0 * cell.simulated.error(place) / got;
            let law = got / cell.law_with_relays[place];
            let name = format!("{what} the law with relays");
            sheet.gate(Gate::within(name, law, 1.0, slack + error));
            if cell.loss <= 0.0 {
                let rules = got / cell.probes.median[place];
                sheet.gate(Gate::within(format!("{what} rules C"), rules, 1.0, 0.05 + error));
            }
        }
        let name = format!("claim holds at N = {nodes}, {loss} loss, share of runs");
        sheet.gate(Gate::new(name, cell.simulated.claim, 0.95, 1.0));
    }
}
