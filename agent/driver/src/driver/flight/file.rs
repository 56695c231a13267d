//! The settings of the flight recorder, and how it opens its file.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};

use uwasa_core::recording::{
    RING_BYTES_MAX, Recorder, RecorderOptions, Recording, RecordingError, is_recording,
};
use uwasa_platform::fs::rename;
use uwasa_platform_runtime::errors::os_text;
use uwasa_platform_runtime::files;

/// A recording has the names and addresses of all members.
const MODE: u32 = 0o600;

/// What `-flight-recorder` and `-flight-recorder-size` ask for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FlightSettings {
    path: PathBuf,
    bytes: usize,
    /// The agent has chosen the path, so whatever is there is a recording, however damaged.
    is_own_path: bool,
}

/// Why the flight recorder cannot start.
#[derive(Debug, thiserror::Error)]
pub enum FlightError {
    /// The size is out of range.
    #[error("-flight-recorder-size={0} is out of range: give 1 to {max} MiB", max = RING_BYTES_MAX >> 20)]
    Size(i64),
    /// A size is given without a file.
    #[error("-flight-recorder-size needs -flight-recorder=FILE")]
    NoFile,
    /// The path leads to something that must not be replaced.
    #[error("-flight-recorder={}: it exists and is not a flight recording: give another path", .0.display())]
    Foreign(PathBuf),
    /// Another agent records there.
    #[error("-flight-recorder={}: another agent records to it: give each agent its own file", .0.display())]
    InUse(PathBuf),
    /// The system refuses.
    #[error("-flight-recorder={}: {}: give a writable path in a directory that exists", .0.display(), os_text(.1))]
    File(PathBuf, io::Error),
}

/// An open recording, ready for [`Handle::record`](crate::driver::Handle::record).
#[derive(Debug)]
pub struct FlightFile {
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) bytes: usize,
    pub(super) recorder: Recorder,
}

impl FlightSettings {
    /// The settings for a path that the user has given, and a size in MiB (0: the default); `None` without a path.
    ///
    /// # Errors
    /// [`FlightError::Size`], [`FlightError::NoFile`].
    pub fn new(path: &str, mebibytes: i64) -> Result<Option<Self>, FlightError> {
        if path.is_empty() {
            return if mebibytes == 0 { Ok(None) } else { Err(FlightError::NoFile) };
        }
        Ok(Some(Self { is_own_path: false, ..Self::own(path.into(), mebibytes)? }))
    }

    /// The settings for a path in the agent's own data directory.
    ///
    /// # Errors
    /// [`FlightError::Size`].
    pub fn own(path: PathBuf, mebibytes: i64) -> Result<Self, FlightError> {
        let bytes = match usize::try_from(mebibytes) {
            Ok(0) => RecorderOptions::default().bytes,
            Ok(size) if size <= RING_BYTES_MAX >> 20 => size << 20,
            Ok(_) | Err(_) => return Err(FlightError::Size(mebibytes)),
        };
        Ok(Self { path, bytes, is_own_path: true })
    }

    /// Continues the recording, or creates it. One that cannot be continued, because it has another format or exceeds the size,
    /// becomes `FILE.previous`. `commit` is the commit that the program was built from.
    ///
    /// # Errors
    /// [`FlightError`].
    pub fn open(&self, commit: &'static str) -> Result<FlightFile, FlightError> {
        let Self { path, bytes, is_own_path } = self;
        let failed = |error| FlightError::File(path.clone(), error);
        let mut options = RecorderOptions::default();
        (options.bytes, options.commit) = (*bytes, commit);
        let opened =
            |file, recorder| FlightFile { file, path: path.clone(), bytes: *bytes, recorder };
        if let Ok(found) = path.metadata() {
            if !found.is_file() {
                return Err(FlightError::Foreign(path.clone()));
            }
            if files::open_unused(path).map_err(failed)?.is_none() {
                return Err(FlightError::InUse(path.clone()));
            }
            let file = self.lock(OpenOptions::new().read(true).write(true))?;
            let content = read(&file, *bytes).map_err(failed)?;
            if let Some(recorder) = Recorder::resume(&options, &content) {
                files::make_private(path).map_err(failed)?;
                return Ok(opened(file, recorder));
            }
            if !content.is_empty() && !is_recording(&content) && !is_own_path {
                return Err(FlightError::Foreign(path.clone()));
            }
            // A file without any frame must not take the place of an earlier recording.
            let is_blank = match Recording::read(&content) {
                Err(RecordingError::Blank) => content.len() <= *bytes,
                // Behind a damaged header there may be a week of incidents.
                Err(RecordingError::Header) => content.len() <= TORN_HEADER_BYTES_MAX,
                _ => false,
            };
            drop(file);
            let cleared = if is_blank { std::fs::remove_file(path) } else { set_aside(path) };
            cleared.map_err(failed)?;
        }
        let id = getrandom::u64().map_err(|error| failed(io::Error::other(error)))?;
        let file = self.lock(OpenOptions::new().read(true).write(true).create_new(true))?;
        Ok(opened(file, Recorder::new(&options, id)))
    }

    fn lock(&self, options: &mut OpenOptions) -> Result<File, FlightError> {
        let file = files::open(options, &self.path, MODE);
        let file = file.map_err(|error| FlightError::File(self.path.clone(), error))?;
        files::mark_in_use(&file).map_err(|_| FlightError::InUse(self.path.clone()))?;
        Ok(file)
    }
}

/// A crash during the first write leaves no longer file.
const TORN_HEADER_BYTES_MAX: usize = 512;

/// Reads a file from its start, and at most one byte more than a ring of `bytes` has.
pub(super) fn read(mut file: &File, bytes: usize) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    file.rewind()?;
    file.take(bytes as u64 + 1).read_to_end(&mut content)?;
    Ok(content)
}

fn set_aside(path: &Path) -> io::Result<()> {
    let previous = path.with_added_extension("previous");
    rename(path, &previous)?;
    tracing::info!(
        target: "agent",
        "The flight recording has another format or exceeds its size, and is now {}: \"sim replay\" reads it", previous.display()
    );
    Ok(())
}
