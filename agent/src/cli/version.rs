//! `version`: which version this is, and which protocol versions it speaks.

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;

use super::call::{Call, Program, print};
use crate::release;

/// What Serf 0.9.4 calls itself; scripts that ask for the version know it.
const SERF_VERSION: &str = "0.8.2-dev";

/// Runs the command. Like Serf's, it ignores unknown words.
pub(super) fn run(call: &Call<'_>) -> ExitCode {
    print(&text(call.program(), call.words(), io::stdout().is_terminal()));
    ExitCode::SUCCESS
}

fn text(program: Program, words: &[String], is_terminal: bool) -> String {
    let is_verbose = words.iter().any(|word| matches!(word.as_str(), "-verbose" | "--verbose"));
    let (version, shows_release) = match program {
        Program::Own => (release::NUMBER, true),
        // A script that was written for Serf gets exactly Serf's two lines.
        Program::Serf => (SERF_VERSION, is_terminal || is_verbose),
    };
    let mut text = format!("{version}\nAgent Protocol: 5 (Understands back to: 2)\n");
    if shows_release {
        text += &format!("Uwasa v{} (commit {})\n", release::NUMBER, release::commit());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serf_shows_the_release_only_on_a_terminal_or_on_request() {
        let serf = "0.8.2-dev\nAgent Protocol: 5 (Understands back to: 2)\n";
        let both = format!("{serf}Uwasa v{} (commit unknown)\n", release::NUMBER);
        assert_eq!(text(Program::Serf, &["-v".into()], false), serf);
        assert_eq!(text(Program::Serf, &[], true), both);
        assert_eq!(text(Program::Serf, &["-verbose".into()], false), both);
    }
}
