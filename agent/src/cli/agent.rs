//! `agent`: runs an agent until it is told to stop.

use std::process::ExitCode;

use uwasa_platform_runtime::service;

use super::call::{Call, print, print_error};
use crate::config::flag_hints;
use crate::daemon;
use crate::hint::Hint;

/// Runs the command.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    service::run(|| run_agent(call))
}

fn run_agent(call: &Call<'_>) -> ExitCode {
    daemon::run(call.words()).unwrap_or_else(|error| {
        if !error.0.is_empty() {
            print_error(&format!("{error}\n"));
        }
        // What the agent prints goes through its own writer, which marks it.
        print(&format!("==> {}", call.help()));
        flag_hints(call.words()).iter().for_each(Hint::print);
        ExitCode::FAILURE
    })
}
