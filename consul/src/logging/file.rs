//! Log files, rotated by size and age.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use uwasa_core::collections::Order as _;
use uwasa_platform_runtime::files;

use super::LogError;
use crate::config::LogConfig;

/// The log may quote user data, so only the owner and the group can read it.
const MODE: u32 = 0o640;

/// The location and rotation settings of the log files.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Files {
    pub(super) dir: PathBuf,
    /// The parts of a file name before and after its timestamp.
    stem: String,
    extension: String,
    /// The size at which a file is rotated; 0 for no limit.
    bytes: u64,
    /// The age at which a file is rotated.
    time: Duration,
    /// How many rotated files are kept; `None` keeps all.
    kept: Option<usize>,
}

impl Files {
    /// Reads the settings; `None` if `log_file` is not set.
    pub(super) fn of(config: &LogConfig) -> Option<Self> {
        let path = config.file.as_str();
        if path.is_empty() {
            return None;
        }
        // A path that names only a directory gets the default file name.
        let (dir, name) = match path.rfind(std::path::is_separator) {
            Some(at) => path.split_at(at + 1),
            None => (".", path),
        };
        let name = if name.is_empty() { "consul" } else { name };
        let (stem, extension) = match name.rsplit_once('.') {
            Some((stem, extension)) if !stem.is_empty() => (stem, extension),
            _ => (name, "log"),
        };
        Some(Self {
            dir: dir.into(),
            stem: stem.to_owned(),
            extension: extension.to_owned(),
            bytes: config.rotate_bytes,
            time: config.rotate_duration,
            kept: match config.rotate_max_files {
                0 => None,
                // A negative value keeps no rotated file.
                count => Some(usize::try_from(count).unwrap_or(0)),
            },
        })
    }

    /// The existing log files, oldest first.
    fn all(&self) -> Vec<PathBuf> {
        let (start, end) = (format!("{}-", self.stem), format!(".{}", self.extension));
        let is_ours = |path: &Path| {
            let name = path
                .file_name()
                .map(|name| name.to_string_lossy().into_owned())
                .unwrap_or_default();
            let time = name.strip_prefix(&start).and_then(|rest| rest.strip_suffix(&end));
            time.is_some_and(|time| {
                !time.is_empty() && time.bytes().all(|byte| byte.is_ascii_digit())
            })
        };
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let mut found: Vec<PathBuf> =
            entries.map(|entry| entry.path()).filter(|path| is_ours(path)).collect();
        // The timestamps have equal length, so they sort as strings.
        found.order();
        found
    }

    fn create(&self) -> Result<File, LogError> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let path = self.dir.join(format!("{}-{}.{}", self.stem, now.as_nanos(), self.extension));
        let file = files::open(OpenOptions::new().append(true).create(true), &path, MODE);
        let file = file.map_err(|error| LogError::File { path, error })?;
        if let Some(kept) = self.kept {
            let all = self.all();
            let old = all.len().saturating_sub(kept + 1);
            // A file that cannot be removed is tried again at the next rotation.
            all[..old].iter().for_each(|path| _ = fs::remove_file(path));
        }
        Ok(file)
    }
}

/// Requests a rotation.
#[derive(Clone, Debug)]
pub(crate) struct Handle(Arc<AtomicBool>);

impl Handle {
    /// The next line begins a new file: the old one may have been moved away.
    pub(crate) fn reopen(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The file that is written.
pub(super) struct LogFile {
    files: Files,
    file: File,
    bytes: u64,
    created: Instant,
    /// Lines that could not be written.
    lost: u64,
    reopen: Arc<AtomicBool>,
}

impl LogFile {
    /// Creates the first file.
    ///
    /// # Errors
    /// It cannot be written.
    pub(super) fn open(files: Files) -> Result<(Self, Handle), LogError> {
        let reopen = Arc::new(AtomicBool::new(false));
        let file = files.create()?;
        let handle = Handle(Arc::clone(&reopen));
        Ok((Self { files, file, bytes: 0, created: Instant::now(), lost: 0, reopen }, handle))
    }

    /// Writes a line. Lines lost to a full disk are counted, and reported once writing works again.
    pub(super) fn line(&mut self, line: &[u8]) {
        let is_full = self.files.bytes > 0
            && self.bytes > 0
            && self.bytes + line.len() as u64 > self.files.bytes;
        if (is_full
            || self.created.elapsed() >= self.files.time
            || self.reopen.swap(false, Ordering::Relaxed))
            && let Ok(file) = self.files.create()
        {
            (self.file, self.bytes, self.created) = (file, 0, Instant::now());
        }
        let note = if self.lost == 0 {
            String::new()
        } else {
            format!("    {} lines are missing here\n", self.lost)
        };
        match self.file.write_all(&[note.as_bytes(), line].concat()) {
            Ok(()) => {
                self.lost = 0;
                self.bytes += (note.len() + line.len()) as u64;
            }
            Err(_) => self.lost += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defaults() -> LogConfig {
        crate::config::load(&["-dev".to_owned()]).expect("it is valid").config.log
    }

    fn files(path: &str, config: LogConfig) -> Files {
        Files::of(&LogConfig { file: path.to_owned(), ..config }).expect("a file is wanted")
    }

    #[test]
    fn a_name_gets_a_timestamp_and_an_extension() {
        let named = |path| {
            let files = files(path, defaults());
            (files.dir, files.stem, files.extension)
        };
        let expect = |dir: &str, stem: &str, extension: &str| {
            (PathBuf::from(dir), stem.to_owned(), extension.to_owned())
        };
        assert_eq!(named("/var/log/"), expect("/var/log", "consul", "log"));
        assert_eq!(named("/var/log/agent.txt"), expect("/var/log", "agent", "txt"));
        assert_eq!(named("mine"), expect(".", "mine", "log"));
        assert_eq!(Files::of(&defaults()), None);
    }

    #[test]
    fn a_full_file_is_rotated_and_old_ones_are_deleted() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = format!("{}/", dir.path().display());
        let files = files(&path, LogConfig { rotate_bytes: 10, rotate_max_files: 2, ..defaults() });
        fs::write(dir.path().join("consul-other.log"), "mine").expect("an unrelated file");
        let (mut log, handle) = LogFile::open(files.clone()).expect("it opens");
        for line in ["one\n", "two\n", "three\n", "four\n"] {
            log.line(line.as_bytes());
        }
        let read = || -> Vec<String> {
            files.all().iter().map(|path| fs::read_to_string(path).expect("a log")).collect()
        };
        assert_eq!(read(), ["one\ntwo\n", "three\n", "four\n"]);
        handle.reopen();
        log.line(b"five\n");
        assert_eq!(read(), ["three\n", "four\n", "five\n"]);
        assert!(dir.path().join("consul-other.log").exists());
    }
}
