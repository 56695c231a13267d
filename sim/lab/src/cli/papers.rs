//! `sim papers`: published experiments, run again and held against what was published.

use uwasa_sim_base::folder;
use uwasa_sim_commands::cli::console::Console;
use uwasa_sim_commands::cli::lab::{PaperName, PapersArgs};
use uwasa_sim_commands::cli::{Exit, interrupt};
use uwasa_sim_commands::program::Program;

use crate::papers::{self, Effort, Paper, PapersError};

const fn paper(name: PaperName) -> Paper {
    match name {
        PaperName::Swim => Paper::Swim,
        PaperName::Lifeguard => Paper::Lifeguard,
        PaperName::Serf => Paper::Serf,
        PaperName::Detection => Paper::Detection,
    }
}

pub(super) fn papers(args: &PapersArgs, program: &Program, console: &mut Console) -> Exit {
    let jobs = args
        .jobs
        .map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from);
    let mut chosen: Vec<Paper> = args.papers.iter().copied().map(paper).collect();
    if chosen.is_empty() {
        chosen = Paper::ALL.to_vec();
    }
    let log = |text: &str| {
        use std::io::Write as _;
        // A closed standard error cannot be reported.
        let _closed = writeln!(std::io::stderr().lock(), "{text}");
    };
    for paper in &chosen {
        if let Err(error) = folder::check(&args.out.join(paper.name())) {
            console.error(error.to_string());
            return Exit::Failed;
        }
    }
    let stop = interrupt::listen("finished papers are kept");
    let effort = if args.quick { Effort::Quick } else { Effort::Full };
    let mut exit = Exit::Met;
    let all = chosen.len();
    for (finished, paper) in chosen.into_iter().enumerate() {
        let done = match papers::reproduce_until(
            program.library,
            paper,
            effort,
            jobs,
            &args.out,
            &log,
            &stop,
        ) {
            Ok(Some(done)) => done,
            Ok(None) => {
                console.error(format!(
                    "{}: interrupted, so its report is not written; {finished} of {all} papers are finished",
                    paper.name()
                ));
                return exit;
            }
            Err(error) => {
                console.error(format!("{}: {error}", paper.name()));
                return match error {
                    PapersError::Scenario(_) => Exit::Input,
                    PapersError::Threads(_) | PapersError::Report(_) => Exit::Failed,
                };
            }
        };
        let missed: Vec<_> = done.gates.iter().filter(|gate| !gate.met).collect();
        let (gates, met) = (done.gates.len(), done.gates.len() - missed.len());
        console.line(format!("{}: {met} of {gates} gates met", done.name));
        for gate in missed {
            exit = exit.max(Exit::Missed);
            console.line(format!(
                "  missed: {}: {:.3}, not within {:.3} to {:.3}",
                gate.name, gate.value, gate.low, gate.high
            ));
        }
        let page = args.out.join(done.name).join("README.md");
        console.line(format!("  report: {}", page.display()));
        console.flush();
    }
    exit
}
