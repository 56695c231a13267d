//! The arguments of `sim play`. The page can always start servers, so the command itself comes with those.

use std::path::PathBuf;

use clap::Args;

use super::{Console, Exit};

const EXAMPLES: &str = "\
Examples:
  sim play
      52 nodes, with an event spreading
  sim play lock-holder-dies
      a scenario of the library, with servers and a lock
  sim play my.toml --port 0
      your own file, on any free port

Exit codes:
  2  invalid input: the scenario has errors, or is too large for the page
  3  system error, such as a port in use";

/// Arguments of `sim play`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct PlayArgs {
    /// Scenario file or name to open with; the page never changes the file
    #[arg(value_name = "SCENARIO")]
    pub scenario: Option<PathBuf>,
    /// Port on 127.0.0.1; 0 takes a free one
    #[arg(long, default_value_t = 7980)]
    pub port: u16,
}

/// The implementation of the command.
pub(crate) type Play = fn(&PlayArgs, &mut Console) -> Exit;
