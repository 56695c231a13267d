//! The integration tests of the simulator, in one executable.
//!
//! Tests run in parallel and share `CARGO_TARGET_TMPDIR`: each needs a directory name of its own.

mod acls;
mod anomalies;
mod answers;
mod api_clients;
mod arrivals;
mod audit;
mod black_box;
mod browser;
mod caveats;
mod ci;
mod cli;
mod clusters;
mod config_files;
mod datacenters;
mod determinism;
mod discovery;
mod doctor;
mod endings;
mod figure_table;
mod figures;
mod files;
mod flight;
mod folders;
mod harness;
mod history_csv;
mod labels;
mod missed_pages;
mod mutants;
mod network_faults;
mod paper;
mod papers;
mod physics;
mod play;
mod printed_commands;
mod processes;
mod program;
mod queries;
mod recount;
mod regressions;
mod rehearse;
mod repeats;
mod sampled;
// Lets its helpers unwrap, as tests may.
#[cfg(test)]
mod report;
mod rules;
mod scenario_errors;
mod scenario_processes;
mod scenario_serf;
mod scenario_work;
mod serf;
mod server_history;
mod server_mutants;
mod servers;
mod silence;
mod split_reports;
mod splits;
mod spreadsheets;
mod starting;
mod storms;
mod study_reports;
mod swarm;
mod swarm_servers;
mod sweep;
mod terminal;
mod tune;
mod unkind;
mod views;
mod why;
mod worlds;

/// Whether tests run their long forms, as in `.ci/run ship`.
fn is_heavy() -> bool {
    std::env::var_os("UWASA_HEAVY").is_some()
}
