//! `sim audit`: the gossip rules against Serf's, and the agents' `why` and `consul doctor` against the true cause.

use uwasa_sim_base::{count, counted, grouped, seconds};
use uwasa_sim_commands::cli::console::Console;
use uwasa_sim_commands::cli::lab::{AuditArgs, RulesArgs, Subject};
use uwasa_sim_commands::cli::{Exit, interrupt, start_threads};
use uwasa_sim_commands::program::Program;

use crate::audit::{doctor, pairs, rules, why};

/// The shares of right and wrong causes that `why` must keep.
const RIGHT_MIN: f64 = 0.9;
const WRONG_MAX: f64 = 0.02;

fn check_one_of(word: &str, mut names: Vec<&str>) -> Result<(), String> {
    names.dedup();
    if names.contains(&word) {
        Ok(())
    } else {
        Err(format!("\"{word}\" is none of {}", names.join(", ")))
    }
}

fn check_situation(word: &str) -> Result<(), String> {
    let (cluster, kind) = word.split_once(':').unwrap_or((rules::CLUSTERS[0], word));
    check_one_of(cluster, rules::CLUSTERS.into())?;
    check_one_of(kind, rules::situations().collect())
}

/// Whether `[CLUSTER:]REST` applies to this cluster and rest.
fn selects(pattern: &str, (cluster, rest): (&str, &str)) -> bool {
    pattern == rest || pattern.split_once(':') == Some((cluster, rest))
}

fn check_trade_off(text: &str) -> Result<(), String> {
    let (kind, measure) = text.split_once('/').ok_or("write it like mass-failure/datagrams")?;
    check_situation(kind)?;
    check_one_of(measure, rules::MEASURES.iter().map(|(name, _)| *name).collect())
}

/// The parser of the command line cannot check these names, because only this crate knows the situations and measures.
fn check_names(args: &RulesArgs) -> Result<(), String> {
    if let Some(text) = &args.only {
        check_situation(text).map_err(|error| format!("--only {text}: {error}"))?;
    }
    for text in &args.accept {
        check_trade_off(text).map_err(|error| format!("--accept {text}: {error}"))?;
    }
    Ok(())
}

pub(super) fn audit(args: &AuditArgs, program: &Program, console: &mut Console) -> Exit {
    if let Subject::Rules(wanted) = &args.subject
        && let Err(error) = check_names(wanted)
    {
        console.error(error);
        return Exit::Input;
    }
    if let Err(error) = start_threads(args.jobs) {
        console.error(format!("cannot start the threads: {error}"));
        return Exit::Failed;
    }
    let seeds = u64::from(args.seed)..;
    let default = match args.subject {
        Subject::Rules(_) => 6_000,
        Subject::Pairs { .. } | Subject::Doctor => 1_000,
        Subject::Why => 2_000,
    };
    let count = usize::try_from(args.count.unwrap_or(default)).unwrap_or(usize::MAX);
    let done = match &args.subject {
        Subject::Rules(RulesArgs { print: Some(seed), .. }) => {
            console.lines(&rules::scenario_text((*seed).into()));
            return Exit::Met;
        }
        Subject::Rules(wanted) => {
            let is_wanted = |seed: &u64| {
                wanted.only.as_ref().is_none_or(|it| selects(it, rules::situation_of(*seed)))
            };
            let seeds: Vec<_> = seeds.filter(is_wanted).take(count).collect();
            rules::search(
                program.plugin,
                &seeds,
                &args.sets,
                &interrupt::listen("finished scenarios are judged"),
            )
            .map(|found| show_rules(&found, &wanted.accept, args.json, console))
        }
        Subject::Pairs { print: Some(seed) } => {
            console.lines(&pairs::scenario_text((*seed).into()));
            return Exit::Met;
        }
        Subject::Pairs { print: None } => {
            let seeds: Vec<_> = seeds.take(count).collect();
            pairs::search(&seeds, &args.sets, &interrupt::listen("finished scenarios are judged"))
                .map(|found| show_pairs(&found, args.json, console))
        }
        Subject::Why => {
            let seeds: Vec<_> = seeds.take(count).collect();
            why::score(
                program.plugin,
                &seeds,
                &args.sets,
                &interrupt::listen("finished scenarios are judged"),
            )
            .map(|rows| show_why(&rows, args.json, console))
        }
        Subject::Doctor => {
            let seeds: Vec<_> = seeds.take(count).collect();
            let stop = interrupt::listen("finished scenarios are judged");
            doctor::score(program.plugin, &seeds, &args.sets, &stop)
                .map(|scores| show_doctor(&scores, args.json, console))
        }
    };
    done.unwrap_or_else(|problems| {
        console.errors(&problems.to_string());
        Exit::Input
    })
}

fn show_rules(
    all: &[rules::Comparison],
    accepted: &[String],
    is_json: bool,
    console: &mut Console,
) -> Exit {
    let is_accepted = |it: &rules::Comparison| {
        let loss = format!("{}/{}", it.situation, it.measure);
        accepted.iter().any(|pattern| selects(pattern, (it.cluster, &loss)))
    };
    let (worse, better) =
        (all.iter().filter(|it| it.is_worse), all.iter().filter(|it| it.is_better));
    let unlisted = worse.clone().filter(|it| !is_accepted(it)).count();
    if is_json {
        console.json(serde_json::json!({ "comparisons": all }));
    } else {
        for it in worse.clone() {
            let (verdict, (low, high)) =
                (if is_accepted(it) { "accepted" } else { "WORSE" }, it.nodes);
            let prefix = if it.cluster == rules::CLUSTERS[0] {
                String::new()
            } else {
                format!("{}:", it.cluster)
            };
            console.line(format!(
                "{verdict:<8}  {prefix}{}/{}, {low} to {high} nodes: {:.3} against Serf's {:.3} in {}; worst with seed {}",
                it.situation, it.measure, it.uwasa, it.serf, counted(it.scenarios, "scenario"), it.worst_seed
            ));
        }
        console.line(format!(
            "{}: Uwasa's rules are better in {} and worse in {}, {unlisted} of them not accepted",
            counted(all.len(), "comparison"),
            better.count(),
            worse.count()
        ));
    }
    if unlisted == 0 { Exit::Met } else { Exit::Missed }
}

fn show_pairs(found: &pairs::Findings, is_json: bool, console: &mut Console) -> Exit {
    if is_json {
        console.json(serde_json::json!(found));
    } else {
        for it in &found.differences {
            console.line(format!("DIFFERENT  seed {}: {}", it.seed, it.difference.text));
            it.scenario.iter().for_each(|text| console.lines(&format!("\n{text}\n")));
        }
        let differences = counted(found.differences.len(), "difference");
        console.line(format!("{}: {differences}", counted(found.pairs, "pair")));
    }
    if found.differences.is_empty() { Exit::Met } else { Exit::Missed }
}

fn show_why(rows: &[why::Row], is_json: bool, console: &mut Console) -> Exit {
    let sum = |of: fn(&why::Row) -> usize| rows.iter().map(of).sum::<usize>();
    let all = sum(|it| it.right + it.cannot_tell + it.wrong);
    let [right, cannot_tell, wrong] =
        [sum(|it| it.right), sum(|it| it.cannot_tell), sum(|it| it.wrong)]
            .map(|it| count(it) / count(all.max(1)));
    if is_json {
        console.json(serde_json::json!({ "rows": rows }));
    } else {
        console.line("| fault of the host | asked | right | cannot tell | wrong | answers |");
        console.line("|---|---|--:|--:|--:|---|");
        for row in rows {
            let answers = row.answers.iter().map(|(cause, times)| {
                format!("`{}` {times}", serde_json::json!(cause).as_str().unwrap_or_default())
            });
            console.line(format!(
                "| {} | {} | {} | {} | {} | {} |",
                row.fault,
                if row.at_host { "the host" } else { "others" },
                row.right,
                row.cannot_tell,
                row.wrong,
                answers.collect::<Vec<_>>().join(", ")
            ));
        }
        console.line(format!(
            "{} verdicts: {:.1} % right, {:.1} % cannot tell, {:.1} % wrong",
            grouped(all as u64),
            100.0 * right,
            100.0 * cannot_tell,
            100.0 * wrong
        ));
    }
    if right >= RIGHT_MIN && wrong <= WRONG_MAX { Exit::Met } else { Exit::Missed }
}

fn show_doctor(scores: &doctor::Scores, is_json: bool, console: &mut Console) -> Exit {
    if is_json {
        console.json(serde_json::json!(scores));
    } else {
        console.line("| case | healthy | right | missed | wrong | longest | most unexamined |");
        console.line("|---|---|--:|--:|--:|--:|--:|");
        for doctor::Row { case, is_healthy, right, missed, wrong, longest, unexamined } in
            &scores.rows
        {
            let (healthy, longest) = (if *is_healthy { "yes" } else { "no" }, seconds(*longest));
            console.line(format!(
                "| {case} | {healthy} | {right} | {missed} | {wrong} | {longest:.1} s | {unexamined} |"
            ));
        }
        for (seed, it) in &scores.mistakes {
            let answer =
                if it.findings.is_empty() { "nothing".into() } else { it.findings.join("; ") };
            let at = seconds(it.asked_at);
            console.line(format!(
                "seed {seed}, {}: at {at:.1} s {} finds {answer}",
                it.case, it.asked
            ));
        }
        console.line(format!(
            "{}: {:.1} % right, {}",
            counted(scores.cases(), "case"),
            100.0 * scores.share_right(),
            counted(scores.false_alarms(), "false alarm")
        ));
    }
    if scores.meet_goals() { Exit::Met } else { Exit::Missed }
}
