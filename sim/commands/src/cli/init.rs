//! `sim init`: a scenario file to start from.

mod members;

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use uwasa_sim_scenario::Command;

use super::{Console, Exit};
use crate::program::Program;

const TEMPLATE: &str = include_str!("init/template.toml");

const EXAMPLES: &str = "\
Examples:
  sim init
      writes cluster.toml, a small scenario with comments
  sim init staging
      writes the same as staging.toml
  sim init zone-cut
      writes zone-cut.toml, a copy of that built-in scenario
  serf members -format=json > members.json
  sim init --members members.json --zone-key zone
      writes cluster.toml, the scenario of that running cluster, for `sim rehearse`

Exit codes:
  0  the file is written
  2  the file exists, and is left as it is; its directory does not exist; or a list is invalid
  3  system error";

/// Arguments of `sim init`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct InitArgs {
    /// Writes NAME.toml. If `sim list` shows this name, the file is a copy of that scenario
    #[arg(value_name = "NAME", default_value = "cluster")]
    name: String,
    #[command(flatten)]
    lists: members::Lists,
}

pub(super) fn init(args: &InitArgs, program: &Program, console: &mut Console) -> Exit {
    let stem = args.name.strip_suffix(".toml").unwrap_or(&args.name);
    let name = stem.rsplit(std::path::is_separator).next().unwrap_or_default();
    if name.trim_matches('.').is_empty() {
        console.error(format!("`{}` names no file: write a name such as cluster", args.name));
        return Exit::Input;
    }
    let file = PathBuf::from(format!("{stem}.toml"));
    let Ok(own) = args.lists.scenario().map_err(|problem| console.errors(&problem)) else {
        return Exit::Input;
    };
    let (text, what) = match program.library.scenarios.iter().find(|it| it.0 == name) {
        Some((_, text)) => (*text, "a copy of the built-in scenario"),
        None => (TEMPLATE, "a scenario to start from"),
    };
    let path = file.display();
    if let Err(error) = create(&file, own.as_ref().map_or(text, |it| &it.text)) {
        let (exit, problem) = if file.symlink_metadata().is_ok() {
            (Exit::Input, "exists, and is left as it is: choose another name".into())
        } else if error.kind() == ErrorKind::NotFound {
            (Exit::Input, "its directory does not exist: create that first".into())
        } else {
            (Exit::Failed, format!("cannot be written: {error}"))
        };
        console.error(format!("{path}: {problem}"));
        return exit;
    }
    if let Some(own) = own {
        own.announce(&file, console);
        return Exit::Met;
    }
    console.line(format!("wrote {path}, {what}. Edit it, and run it:"));
    console.line(format!("  {}", Command::new("run", &file)));
    Exit::Met
}

/// Fails if anything has the name, even a dangling link.
fn create(file: &Path, text: &str) -> std::io::Result<()> {
    let written = File::create_new(file)?.write_all(text.as_bytes());
    // A partial file would make the next attempt fail.
    written.inspect_err(|_| drop(fs::remove_file(file)))
}
