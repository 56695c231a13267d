//! A sweep with all of its rows in memory, for programs that want to look at each.

use std::collections::BTreeMap;
use std::path::Path;

use super::SweepError;
use super::places::Places;
use super::plan::Manifest;
use super::row::Row;
use super::store::{Store, find};

/// Finished units by index, each as the line that was written.
pub type Lines = BTreeMap<usize, String>;

/// What a finished sweep says.
#[derive(Clone, Debug)]
pub struct Finished {
    /// The summary table.
    pub table: String,
    /// All rows in order.
    pub rows: Vec<Row>,
}

impl Store {
    /// Opens the folder for this sweep, or makes it; also tells what is finished already.
    ///
    /// # Errors
    /// [`SweepError::Input`] if the folder holds another sweep or damaged rows; [`SweepError::Disk`].
    pub fn open(dir: &Path, manifest: Manifest) -> Result<(Self, Lines), SweepError> {
        let (store, places) = Self::resume(dir, manifest)?;
        Ok((store, lines(&places)?))
    }

    /// Writes results and tables of a sweep whose units are all finished, and returns what they say.
    ///
    /// # Errors
    /// [`SweepError::Disk`]; [`SweepError::Input`] for a row that is none.
    pub fn finish(self, lines: &Lines) -> Result<Finished, SweepError> {
        let mut rows = Vec::new();
        let lines = lines.iter().map(|(unit, line)| Ok((*unit, line.clone())));
        let table = self.complete(lines, |row| rows.push(row))?;
        Ok(Finished { table, rows })
    }
}

/// Manifest and finished units of a folder, which is left as it is.
///
/// # Errors
/// [`SweepError::Input`] if it holds no sweep or damaged rows; [`SweepError::Disk`].
pub fn read(dir: &Path) -> Result<(Manifest, Lines), SweepError> {
    let (manifest, places) = find(dir)?;
    Ok((manifest, lines(&places)?))
}

fn lines(places: &Places) -> Result<Lines, SweepError> {
    places.lines()?.collect()
}
