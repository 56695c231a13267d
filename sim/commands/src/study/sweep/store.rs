//! The folder of a sweep: manifest, journal of finished units, results.
//!
//! While a sweep runs, each finished unit is one line of `rows.jsonl`, written and synced before the next of that thread
//! starts. A kill can tear the last line only; it is dropped when the sweep goes on. When all units are there, they are
//! written in order to `results.jsonl` under another name and renamed, and the journal goes. A results file is therefore
//! always whole, and its bytes do not depend on jobs, kills or shards. Rows stay on the disk: memory holds only their offsets.

use std::fs::{self, File, OpenOptions};
use std::io::{BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use uwasa_platform::fs as disk;
use uwasa_sim_base::{folder, input};

use super::findings::Finding;
use super::maps::{Drawing, Map};
use super::overview::Overview;
use super::page::{PAGE, page};
use super::places::{Place, Places};
use super::plan::{Manifest, SCHEMA};
use super::row::Line;
use super::table::Tables;
use super::{SweepError, convergence};

const MANIFEST: &str = "sweep.json";
const JOURNAL: &str = "rows.jsonl";
/// Rows of all units in order.
pub const RESULTS: &str = "results.jsonl";
/// Quantiles of every figure at every point.
pub const CSV: &str = "table.csv";
/// The main figures.
pub const MARKDOWN: &str = "table.md";

/// What a finished sweep has to show.
pub(crate) struct Completed {
    /// The tables of `table.md`, or else its maps if some were asked for.
    pub(crate) table: String,
    pub(crate) has_maps: bool,
    /// `None` for a shard, which has only some of the runs.
    pub(crate) overview: Option<Overview>,
    /// The outages that have not ended and the caveats, which a shard prints in place of an overview.
    pub(crate) preface: Vec<Finding>,
}

/// A folder that takes rows.
#[derive(Debug)]
pub struct Store {
    dir: PathBuf,
    manifest: Manifest,
    journal: Option<File>,
    /// Bytes of the journal.
    written: u64,
}

impl Store {
    /// Opens the folder for this sweep, or makes it; also tells where the rows of finished units lie.
    ///
    /// # Errors
    /// [`SweepError::Input`] if the folder holds another sweep or damaged rows; [`SweepError::Disk`].
    pub(crate) fn resume(dir: &Path, manifest: Manifest) -> Result<(Self, Places), SweepError> {
        folder::check(dir).map_err(|error| SweepError::disk(&error.path, error.source))?;
        if let Some(found) = read_manifest(dir)? {
            let mut differences = found.differences(&manifest);
            if found.shard != manifest.shard {
                differences.push(format!("shard: {} there, {} here", found.shard, manifest.shard));
            }
            if !differences.is_empty() {
                let mut problems = vec![format!(
                    "{}: holds another sweep; use another --out, or delete the directory:",
                    dir.display()
                )];
                problems.extend(differences.iter().map(|difference| format!("  {difference}")));
                return Err(SweepError::Input(problems));
            }
        } else {
            for name in [JOURNAL, RESULTS] {
                if dir.join(name).exists() {
                    return Err(SweepError::Input(vec![format!(
                        "{}: has {name} but no {MANIFEST}, so its content is unknown: use another --out",
                        dir.display()
                    )]));
                }
            }
            let mut draft = Draft::new(dir, MANIFEST)?;
            draft.write(manifest_text(&manifest))?;
            draft.replace()?;
        }
        let (places, whole) = find_rows(dir, &manifest)?;
        let path = dir.join(JOURNAL);
        if path.exists() {
            let file = OpenOptions::new().write(true).open(&path);
            let cut = file.and_then(|file| file.set_len(whole).and_then(|()| disk::sync(&file)));
            cut.map_err(|error| SweepError::disk(&path, error))?;
        }
        Ok((Self { dir: dir.into(), manifest, journal: None, written: whole }, places))
    }

    /// Adds the row of a finished unit to the journal and its place to `places`, once the disk has it.
    pub(super) fn keep(
        &mut self,
        unit: usize,
        line: &str,
        places: &mut Places,
    ) -> Result<(), SweepError> {
        let at = self.written;
        self.append(line)?;
        let file = places.file(&self.dir.join(JOURNAL));
        places.insert(unit, Place::new(file, at, line.as_bytes()));
        Ok(())
    }

    /// Adds the row of a finished unit and waits until the disk has it.
    ///
    /// # Errors
    /// [`SweepError::Disk`].
    pub fn append(&mut self, line: &str) -> Result<(), SweepError> {
        let path = self.dir.join(JOURNAL);
        let failed = |error| SweepError::disk(&path, error);
        if self.journal.is_none() {
            let file = OpenOptions::new().append(true).create(true).open(&path).map_err(failed)?;
            self.journal = Some(file);
            sync(&self.dir)?;
        }
        if let Some(journal) = &mut self.journal {
            journal.write_all(format!("{line}\n").as_bytes()).map_err(failed)?;
            disk::sync(journal).map_err(failed)?;
        }
        self.written += line.len() as u64 + 1;
        Ok(())
    }

    /// Writes results and tables of a sweep whose units are all finished: `lines` are their rows in order, and `seen` gets
    /// each.
    pub(crate) fn complete(
        mut self,
        lines: impl Iterator<Item = Result<(usize, String), SweepError>>,
        drawing: &Drawing,
        mut seen: impl FnMut(Line),
    ) -> Result<Completed, SweepError> {
        self.journal = None;
        let (mut results, mut csv) = (Draft::new(&self.dir, RESULTS)?, Draft::new(&self.dir, CSV)?);
        let mut tables = Tables::new(&self.manifest, drawing);
        csv.write(tables.head())?;
        for line in lines {
            let (unit, line) = line?;
            let parsed: Line = serde_json::from_str(&line).map_err(|error| {
                SweepError::Input(vec![format!("unit {unit} is not a valid row: {error}")])
            })?;
            results.write(&line)?;
            results.write("\n")?;
            csv.write(tables.add(&parsed))?;
            seen(parsed);
        }
        csv.write(tables.end_point())?;
        let (table, maps) = (tables.markdown(), tables.maps_markdown());
        let mut markdown = Draft::new(&self.dir, MARKDOWN)?;
        markdown.write(tables.preface_markdown())?;
        markdown.write(&table)?;
        markdown.write(&maps)?;
        let table = maps.strip_prefix('\n').map_or(table, str::to_owned);
        let mut drafts = vec![results, csv, markdown];
        let undrawn = |error| SweepError::disk(&self.dir, std::io::Error::other(error));
        let (pictures, mut files) = (super::charts::pictures(&self.manifest, &tables), Vec::new());
        for (plot, heat) in &pictures {
            files.extend(plot.heat_files(heat.clone()).map_err(undrawn)?);
        }
        let is_whole = tables.is_whole();
        if is_whole {
            let rerun = self.manifest.rerun.clone().map(|it| drawing.with_flags(it));
            let curves = tables.convergence.csv(&self.manifest.grid);
            let data = [CSV].into_iter().chain(curves.as_ref().map(|_| convergence::CSV));
            let data = Vec::from_iter(data.chain([MARKDOWN, RESULTS]));
            let page = page(&tables, &pictures, &data, rerun.as_ref()).map_err(undrawn)?;
            files.extend(curves.map(|it| (convergence::CSV.into(), it.into_bytes())));
            files.push((PAGE.into(), page.into_bytes()));
        }
        for (name, bytes) in files {
            let mut draft = Draft::new(&self.dir, &name)?;
            draft.write(bytes)?;
            drafts.push(draft);
        }
        // All are on the disk before the first gets its name.
        for draft in drafts {
            draft.replace()?;
        }
        let unknown = Vec::from_iter(tables.maps.iter().filter_map(Map::problem));
        match fs::remove_file(self.dir.join(JOURNAL)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(SweepError::disk(&self.dir.join(JOURNAL), error))
            }
            Ok(()) | Err(_) if unknown.is_empty() => {
                let (preface, overview) = (tables.preface(), is_whole.then_some(tables.overview));
                Ok(Completed { table, has_maps: !maps.is_empty(), overview, preface })
            }
            Ok(()) | Err(_) => Err(SweepError::Input(unknown)),
        }
    }
}

/// The manifest of a folder, and where the rows of its finished units lie; the folder is left as it is.
pub(crate) fn find(dir: &Path) -> Result<(Manifest, Places), SweepError> {
    let manifest = read_manifest(dir)?.ok_or_else(|| {
        SweepError::Input(vec![format!("{}: holds no sweep: it has no {MANIFEST}", dir.display())])
    })?;
    let (places, _) = find_rows(dir, &manifest)?;
    Ok((manifest, places))
}

fn manifest_text(manifest: &Manifest) -> String {
    let mut text = serde_json::to_string(manifest).unwrap_or_default();
    text.push('\n');
    text
}

fn read_manifest(dir: &Path) -> Result<Option<Manifest>, SweepError> {
    let path = dir.join(MANIFEST);
    if !path.exists() {
        return Ok(None);
    }
    let refused = |why: String| SweepError::Input(vec![format!("{}: {why}", path.display())]);
    let text = input::text(&path).map_err(|error| refused(format!("cannot be read: {error}")))?;
    let wrong = |error| refused(format!("is not a sweep manifest: {error}"));
    // A later version may have changed everything else.
    #[derive(Deserialize)]
    struct Head {
        schema: u32,
    }
    let Head { schema } = serde_json::from_str(&text).map_err(wrong)?;
    if schema != SCHEMA {
        return Err(refused(input::other_version(schema, SCHEMA)));
    }
    serde_json::from_str(&text).map(Some).map_err(wrong)
}

/// All whole rows of results and journal, and the length of the journal without a torn last line.
fn find_rows(dir: &Path, manifest: &Manifest) -> Result<(Places, u64), SweepError> {
    let mut places = Places::default();
    places.scan(&dir.join(RESULTS), false, manifest)?;
    let whole = places.scan(&dir.join(JOURNAL), true, manifest)?;
    Ok((places, whole))
}

/// A file that is written under another name.
struct Draft {
    path: PathBuf,
    draft: PathBuf,
    file: BufWriter<File>,
}

impl Draft {
    fn new(dir: &Path, name: &str) -> Result<Self, SweepError> {
        let (path, draft) = (dir.join(name), dir.join(format!(".{name}.part")));
        let file = File::create(&draft).map_err(|error| SweepError::disk(&path, error))?;
        Ok(Self { path, draft, file: BufWriter::new(file) })
    }

    fn write(&mut self, bytes: impl AsRef<[u8]>) -> Result<(), SweepError> {
        self.file.write_all(bytes.as_ref()).map_err(|error| SweepError::disk(&self.path, error))
    }

    /// Waits until the disk has it, and gives it its name.
    fn replace(mut self) -> Result<(), SweepError> {
        let synced = self.file.flush().and_then(|()| disk::sync(self.file.get_ref()));
        let renamed = synced.and_then(|()| disk::rename(&self.draft, &self.path));
        renamed.map_err(|error| SweepError::disk(&self.path, error))?;
        sync(self.path.parent().unwrap_or(Path::new(".")))
    }
}

/// Waits until the disk has the names in a folder.
fn sync(dir: &Path) -> Result<(), SweepError> {
    disk::sync_path(dir).map_err(|error| SweepError::disk(dir, error))
}
