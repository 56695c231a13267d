//! Where in which file the row of each finished unit of a sweep lies.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

use super::SweepError;
use super::plan::Manifest;
use super::row::Line;

/// Most bytes of a row.
const ROW_MAX: u64 = 64 << 20;

/// Where a row lies.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    file: usize,
    at: u64,
    len: usize,
    hash: u64,
}

impl Place {
    pub(super) fn new(file: usize, at: u64, line: &[u8]) -> Self {
        Self { file, at, len: line.len(), hash: xxh3_64(line) }
    }
}

/// Finished units by index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Places {
    files: Vec<PathBuf>,
    of: BTreeMap<usize, Place>,
}

impl Places {
    /// How many.
    pub(super) fn len(&self) -> usize {
        self.of.len()
    }

    /// Whether a unit is finished.
    pub(super) fn contains(&self, unit: usize) -> bool {
        self.of.contains_key(&unit)
    }

    /// Takes those of another part of the sweep in.
    pub(super) fn join(&mut self, other: Self) {
        let before = self.files.len();
        self.files.extend(other.files);
        let moved =
            |(unit, place): (usize, Place)| (unit, Place { file: place.file + before, ..place });
        self.of.extend(other.of.into_iter().map(moved));
    }

    /// The number of a file.
    pub(super) fn file(&mut self, path: &Path) -> usize {
        self.files.iter().position(|known| known == path).unwrap_or_else(|| {
            self.files.push(path.into());
            self.files.len() - 1
        })
    }

    pub(super) fn insert(&mut self, unit: usize, place: Place) {
        self.of.insert(unit, place);
    }

    /// Takes the rows of a file, if there is one, and returns the length of what was taken: all but a torn last line.
    pub(super) fn scan(
        &mut self,
        path: &Path,
        may_be_torn: bool,
        manifest: &Manifest,
    ) -> Result<u64, SweepError> {
        let failed = |error| SweepError::disk(path, error);
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
            Err(error) => return Err(failed(error)),
        };
        let wrong = |line: usize, problem: String| {
            SweepError::Input(vec![format!("{}:{line}: {problem}", path.display())])
        };
        let (number, mut reader) = (self.file(path), BufReader::new(file));
        let (mut kept, mut piece) = (0, Vec::new());
        for line in 1.. {
            piece.clear();
            let len =
                reader.by_ref().take(ROW_MAX).read_until(b'\n', &mut piece).map_err(failed)?;
            if len == 0 {
                break;
            }
            let row = match piece.strip_suffix(b"\n") {
                Some(text) => checked(text, manifest).map(|unit| (unit, text)),
                None => Err("the line is truncated".into()),
            };
            let (unit, text) = match row {
                Ok(row) => row,
                // A write that a kill or a power cut stopped half-way.
                Err(_) if may_be_torn && reader.fill_buf().map_err(failed)?.is_empty() => break,
                Err(problem) => return Err(wrong(line, problem)),
            };
            let place = Place::new(number, kept, text);
            if self.of.entry(unit).or_insert(place).hash != place.hash {
                let unit = manifest.unit_in_words(unit);
                return Err(wrong(line, format!("{unit} occurs twice with different figures")));
            }
            kept += len as u64;
        }
        Ok(kept)
    }

    /// All rows in order, each with its unit.
    pub(crate) fn lines(
        &self,
    ) -> Result<impl Iterator<Item = Result<(usize, String), SweepError>>, SweepError> {
        let mut reader = self.reader()?;
        Ok(self.of.keys().map(move |unit| Ok((*unit, reader.line(*unit)?))))
    }

    fn reader(&self) -> Result<Reader<'_>, SweepError> {
        let open = |path: &PathBuf| match File::open(path) {
            Ok(file) => Ok(Some(file)),
            // A file without rows need not be there.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(SweepError::disk(path, error)),
        };
        let files = self.files.iter().map(open).collect::<Result<_, _>>()?;
        Ok(Reader { all: self, files })
    }
}

/// Reads rows from where they lie.
#[derive(Debug)]
struct Reader<'a> {
    all: &'a Places,
    files: Vec<Option<File>>,
}

impl Reader<'_> {
    /// The row of a unit, as it was written.
    fn line(&mut self, unit: usize) -> Result<String, SweepError> {
        let gone = || SweepError::Input(vec![format!("unit {unit}: its row is missing")]);
        let place = self.all.of.get(&unit).ok_or_else(gone)?;
        let file = self.files.get_mut(place.file).and_then(Option::as_mut).ok_or_else(gone)?;
        let mut bytes = vec![0; place.len];
        file.seek(SeekFrom::Start(place.at))
            .and_then(|_| file.read_exact(&mut bytes))
            .map_err(|error| SweepError::disk(&self.all.files[place.file], error))?;
        String::from_utf8(bytes).map_err(|_| gone())
    }
}

/// The unit of a line, if it is a row of this sweep.
fn checked(line: &[u8], manifest: &Manifest) -> Result<usize, String> {
    let text = str::from_utf8(line).map_err(|_| "is not UTF-8".to_owned())?;
    let row: Line =
        serde_json::from_str(text).map_err(|error| format!("is not a valid row: {error}"))?;
    if let Some(problem) = row.run.root.problem() {
        return Err(format!("is not a valid row: {problem}"));
    }
    let (point, seed) = manifest
        .unit(row.unit)
        .filter(|_| manifest.shard.holds(row.unit))
        .ok_or_else(|| format!("unit {} does not belong to shard {}", row.unit, manifest.shard))?;
    if row.seed != seed || row.point != point.values() {
        return Err(format!("unit {} does not match this sweep", row.unit));
    }
    Ok(row.unit)
}
