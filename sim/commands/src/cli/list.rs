//! `sim list`: the scenarios that can be run by name, or those of a directory.

mod groups;

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use clap::Args;
use uwasa_core::collections::Order as _;
use uwasa_sim_base::{counted, grouped};
use uwasa_sim_scenario::{FOLDER, Library, Spec, format_duration};

use self::groups::GROUPS;
use super::{Console, Exit};
use crate::program::Program;

/// The group of the files in `./scenarios` that are not named like a built-in scenario.
const LOCAL: &str = "local";

/// Arguments of `sim list`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct ListArgs {
    /// A directory, or a group of the built-in scenarios; defaults to `scenarios` and all groups
    #[arg(value_name = "DIR|GROUP")]
    dir: Option<PathBuf>,
    /// On a terminal, show the size and title of every scenario, and not only the groups. Piped output always has them
    #[arg(long)]
    verbose: bool,
}

const AFTER_HELP: &str = "The library's scenarios are built into the program, so sim run 52-nodes works in any directory. A file 52-nodes.toml
in the current directory or in ./scenarios overrides the built-in one.";

/// The name of a group, and its scenarios.
type Group = (&'static str, Vec<PathBuf>);

pub(super) fn list(args: &ListArgs, program: &Program, console: &mut Console) -> Exit {
    let groups = known(program.library);
    let Some(dir) = &args.dir else {
        if io::stdout().is_terminal() && !args.verbose {
            overview(&groups, console);
            return Exit::Met;
        }
        return details(&groups, program, console);
    };
    let group = groups.iter().find(|(name, _)| dir == Path::new(name));
    let problem = match (scenario_files(dir), group) {
        (Ok(files), _) if !files.is_empty() => return details(&[("", files)], program, console),
        (_, Some(group)) => return details(std::slice::from_ref(group), program, console),
        (Ok(_), None) => "no scenario files (*.toml) here".to_owned(),
        (Err(error), None) => {
            let names = Vec::from_iter(groups.iter().map(|it| it.0));
            format!("cannot be listed: {error}; name a directory or a group: {}", names.join(", "))
        }
    };
    console.error(format!("{}: {problem}", dir.display()));
    Exit::Input
}

/// Only the names, so that all groups fit on one screen.
fn overview(groups: &[Group], console: &mut Console) {
    let width = groups.iter().map(|it| it.0.len()).max().unwrap_or_default();
    for (group, files) in groups {
        let names = files.iter().map(|it| it.file_stem().unwrap_or_default().to_string_lossy());
        console.prose(format!("{group:<width$}  {}", Vec::from_iter(names).join(", ")));
    }
    console.line("");
    console.prose(
        "`sim list GROUP` describes them, `sim run NAME` runs one, and `sim init NAME` copies it.",
    );
}

/// A table with a row for each scenario. It names the group if there are several.
fn details(groups: &[Group], program: &Program, console: &mut Console) -> Exit {
    let mut rows = vec![["name", "nodes", "duration", "seeds", "group", "title"].map(String::from)];
    let mut broken = Vec::new();
    for (group, file) in
        groups.iter().flat_map(|(group, files)| files.iter().map(move |it| (group, it)))
    {
        match program.library.read(file).and_then(|text| Spec::parse(&text, file, &[])) {
            Ok(spec) => rows.push([
                spec.root().name.clone(),
                grouped(spec.hosts_len() as u64),
                format_duration(spec.root().duration),
                grouped(spec.root().seeds.len() as u64),
                (*group).into(),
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
    for line in table(&rows, groups.len() > 1) {
        console.prose(line);
    }
    for text in &broken {
        console.error(text);
    }
    if broken.is_empty() { Exit::Met } else { Exit::Input }
}

/// What can be run by its name. A file in the directory for scenarios takes the place of the built-in one of its name.
fn known(library: &Library) -> Vec<Group> {
    let mut local = scenario_files(Path::new(FOLDER)).unwrap_or_default();
    let mut built_in = Vec::from_iter(library.names());
    let mut take = |name: &str| {
        built_in.remove(built_in.iter().position(|it| *it == name)?);
        let index = local.iter().position(|it| it.file_stem() == Some(name.as_ref()));
        Some(index.map_or_else(|| name.into(), |it| local.remove(it)))
    };
    let mut groups = Vec::from_iter(
        GROUPS
            .map(|(group, names)| (group, Vec::from_iter(names.split(' ').filter_map(&mut take)))),
    );
    groups.push(("other", library.names().filter_map(take).collect()));
    groups.push((LOCAL, local));
    groups.retain(|(_, files)| !files.is_empty());
    groups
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
fn table(rows: &[[String; 6]], has_groups: bool) -> Vec<String> {
    let width = |column: usize| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default()
    };
    let [name, nodes, duration, seeds, group] = [0, 1, 2, 3, 4].map(width);
    rows.iter()
        .map(|row| {
            let group = if has_groups { format!("{:<group$}  ", row[4]) } else { String::new() };
            format!(
                "{:<name$}  {:>nodes$}  {:>duration$}  {:>seeds$}  {group}{}",
                row[0], row[1], row[2], row[3], row[5]
            )
        })
        .collect()
}
