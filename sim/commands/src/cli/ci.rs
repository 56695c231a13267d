//! The files for continuous integration: `--snapshot`, `--bless` and `--junit`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use uwasa_sim_base::input::{self, InputError};
use uwasa_sim_report::junit::{self, Suite, Verdict};
use uwasa_sim_report::snapshot;

use super::{Console, Exit};

#[derive(Debug, Args)]
pub(super) struct JunitFlag {
    /// Also write the verdicts to this file, as JUnit XML
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
}

fn holds_other_data(file: &Path) -> bool {
    let mut first = [0];
    let read = |mut it| std::io::Read::read_exact(&mut it, &mut first);
    file.is_file() && std::fs::File::open(file).and_then(read).is_ok() && first != *b"<"
}

impl JunitFlag {
    /// Writes the file before the work: a bad path shows at once, and a killed run leaves no earlier success behind.
    pub(super) fn begin(&self, console: &mut Console) -> Result<(), Exit> {
        // `--junit a.toml b.toml`, with the name forgotten, must not destroy a scenario.
        if let Some(file) =
            self.junit.as_ref().filter(|it| it.extension().is_some_and(|it| it == "toml"))
        {
            console.error(format!(
                "--junit {}: is named like a scenario: name a file such as junit.xml",
                file.display()
            ));
            return Err(Exit::Input);
        }
        if let Some(file) = self.junit.as_ref().filter(|it| holds_other_data(it)) {
            console.error(format!(
                "--junit {}: exists, and is no XML report: name another file",
                file.display()
            ));
            return Err(Exit::Input);
        }
        // A pipe takes only one document.
        if self.junit.as_ref().is_some_and(|it| it.exists() && !it.is_file() && !it.is_dir()) {
            return Ok(());
        }
        self.write(
            &[Suite::single("sim", "run", Verdict::Error("did not finish: see the log"))],
            console,
        )
    }

    pub(super) fn write(&self, suites: &[Suite], console: &mut Console) -> Result<(), Exit> {
        self.junit
            .as_ref()
            .map_or(Ok(()), |file| write("--junit", file, &junit::document(suites), console))
    }
}

#[derive(Debug, Args)]
pub(super) struct SnapshotFlags {
    /// Compare verdicts and headline figures with this file, and show the difference
    #[arg(long, value_name = "FILE")]
    snapshot: Option<PathBuf>,
    /// Write the file of --snapshot instead of comparing with it
    #[arg(long, requires = "snapshot")]
    bless: bool,
}

impl SnapshotFlags {
    /// Reads the file, if one is named.
    pub(super) fn read(&self, console: &mut Console) -> Result<Option<Snapshot<'_>>, Exit> {
        let Some(file) = &self.snapshot else { return Ok(None) };
        let kept = match input::text(file) {
            Ok(text) if snapshot::is_one(&text) => Ok(text),
            Ok(_) => Err("is no snapshot, as it lacks the lines `scenario:` and `verdict:`: name another file".into()),
            Err(InputError::System(error)) if error.kind() == ErrorKind::NotFound => {
                self.bless.then(String::new).ok_or("does not exist: add --bless to create it".into())
            }
            Err(error) => Err(format!("cannot be read: {error}")),
        };
        kept.map(|kept| Some(Snapshot { file, kept, bless: self.bless })).map_err(
            |error: String| {
                console.error(format!("--snapshot {}: {error}", file.display()));
                Exit::Input
            },
        )
    }
}

/// A snapshot file as it was before the run.
pub(super) struct Snapshot<'a> {
    pub(super) file: &'a Path,
    kept: String,
    bless: bool,
}

/// What became of a snapshot.
pub(super) struct Compared {
    pub(super) exit: Exit,
    pub(super) message: String,
    pub(super) settings: Vec<String>,
    pub(super) difference: Vec<String>,
    pub(super) notes: Vec<String>,
}

impl Snapshot<'_> {
    /// Compares the file with the text of this run, or rewrites it.
    pub(super) fn settle(&self, new: &str, console: &mut Console) -> Compared {
        let snapshot::Difference { lines: difference, notes, settings, has_other_settings } =
            snapshot::difference(&self.kept, new);
        let is_outdated = self.bless && (has_other_settings || !notes.is_empty());
        let (exit, what) = if difference.is_empty() && !is_outdated {
            (Exit::Met, "matches")
        } else if !self.bless {
            (Exit::Missed, "differs (- the file, + this run); to accept this run, add --bless")
        } else {
            let written = write("--snapshot", self.file, new, console);
            written.map_or_else(|exit| (exit, "is not written"), |()| (Exit::Met, "is written"))
        };
        Compared {
            exit,
            message: format!("snapshot {} {what}", self.file.display()),
            settings,
            difference,
            notes,
        }
    }
}

impl Compared {
    pub(super) fn suite(&self) -> Suite {
        let verdict = if self.exit == Exit::Met {
            Verdict::Passed
        } else {
            let lines = [&self.settings[..], &self.difference].concat();
            Verdict::Failed(format!("{}\n{}", self.message, lines.join("\n")))
        };
        Suite::single("snapshot", "matches", verdict)
    }
}

fn write(flag: &str, file: &Path, text: &str, console: &mut Console) -> Result<(), Exit> {
    let folder = file.parent().map_or(Ok(()), std::fs::create_dir_all);
    folder.and_then(|()| std::fs::write(file, text)).map_err(|error| {
        console.error(format!(
            "{flag} {}: cannot be written: {error}: choose another file",
            file.display()
        ));
        Exit::Failed
    })
}
