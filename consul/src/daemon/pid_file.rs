//! The PID file.

use std::path::PathBuf;

use uwasa_agent::file::write_atomically;

use super::DaemonError;

/// Service managers of other users read it.
const MODE: u32 = 0o644;

/// Removes the file when it is dropped.
pub(super) struct PidFile(Option<PathBuf>);

impl PidFile {
    /// Writes the file, unless the path is empty.
    ///
    /// # Errors
    /// It cannot be written.
    pub(super) fn write(path: &str) -> Result<Self, DaemonError> {
        if path.is_empty() {
            return Ok(Self(None));
        }
        let path = PathBuf::from(path);
        let id = format!("{}\n", std::process::id());
        write_atomically(&path, id.as_bytes(), MODE)
            .map_err(|error| DaemonError::PidFile { path: path.clone(), error })?;
        Ok(Self(Some(path)))
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        // It may have been removed already.
        let _ = self.0.take().map(std::fs::remove_file);
    }
}
