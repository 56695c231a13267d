//! `sim list`: scenarios as a table, those of a directory or all that can be run by name.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use uwasa_core::collections::Order as _;
use uwasa_sim_base::{counted, grouped};
use uwasa_sim_scenario::{FOLDER, Library, Spec, format_duration};

use super::{Console, Exit};
use crate::program::Program;

/// Arguments of `sim list`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct ListArgs {
    /// Directory to list; defaults to `scenarios` and the built-in scenarios
    #[arg(value_name = "DIR")]
    dir: Option<PathBuf>,
}

const AFTER_HELP: &str = "The library's scenarios are built into the program, so sim run 52-nodes works in any directory. A file 52-nodes.toml
in the current directory or in ./scenarios overrides the built-in one.";

pub(super) fn list(args: &ListArgs, program: &Program, console: &mut Console) -> Exit {
    let files = match &args.dir {
        Some(dir) => match scenario_files(dir) {
            Ok(files) if files.is_empty() => {
                console.error(format!("{}: no scenario files (*.toml) here", dir.display()));
                return Exit::Input;
            }
            Ok(files) => files,
            Err(error) => {
                console.error(format!("{}: cannot be listed: {error}", dir.display()));
                return Exit::Input;
            }
        },
        None => known(program.library),
    };
    let mut rows = vec![["name", "nodes", "duration", "seeds", "title"].map(String::from)];
    let mut broken = Vec::new();
    for file in &files {
        match program.library.read(file).and_then(|text| Spec::parse(&text, file, &[])) {
            Ok(spec) => rows.push([
                spec.root().name.clone(),
                grouped(spec.hosts_len() as u64),
                format_duration(spec.root().duration),
                grouped(spec.root().seeds.len() as u64),
                spec.root().title.clone(),
            ]),
            Err(errors) => broken.push(format!(
                "{}: has {}; see sim validate {}",
                file.display(),
                counted(errors.messages.len(), "problem"),
                file.display()
            )),
        }
    }
    for line in table(&rows) {
        console.prose(line);
    }
    for text in &broken {
        console.error(text);
    }
    if broken.is_empty() { Exit::Met } else { Exit::Input }
}

/// What can be run by its name: the files in the directory for scenarios, and what is built in and has no file there.
fn known(library: &Library) -> Vec<PathBuf> {
    let mut files = scenario_files(Path::new(FOLDER)).unwrap_or_default();
    let is_there = |name: &str| files.iter().any(|file| file.file_stem() == Some(name.as_ref()));
    let built_in: Vec<PathBuf> =
        library.names().filter(|name| !is_there(name)).map(PathBuf::from).collect();
    files.extend(built_in);
    files.order_by_key(|file| file.with_extension("toml").file_name().map(ToOwned::to_owned));
    files
}

fn scenario_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            files.push(path);
        }
    }
    files.order();
    Ok(files)
}

/// Columns wide enough for their longest entry; numbers to the right.
fn table(rows: &[[String; 5]]) -> Vec<String> {
    let width = |column: usize| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default()
    };
    let [name, nodes, duration, seeds] = [width(0), width(1), width(2), width(3)];
    rows.iter()
        .map(|row| {
            format!(
                "{:<name$}  {:>nodes$}  {:>duration$}  {:>seeds$}  {}",
                row[0], row[1], row[2], row[3], row[4]
            )
        })
        .collect()
}
