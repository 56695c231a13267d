//! Files that users name: read within bounds, as bytes or as text.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use thiserror::Error;
use uwasa_platform::encoding::{NotText, decode};

/// Most bytes of a scenario, a capsule, or another file that people write: a hundred thousand nodes by name take a tenth.
pub(crate) const TEXT_MAX: u64 = 64 << 20;
/// Most bytes of a file that programs write.
pub const DATA_MAX: u64 = 1 << 30;
/// How long a pipe may be without a writer.
const OPENED_WITHIN: Duration = Duration::from_secs(2);
/// How long its writer may be silent.
const HEARD_WITHIN: Duration = Duration::from_secs(30);
/// Bytes that are taken from a pipe at once.
const PIECE: usize = 1 << 16;

/// Why a file is not read.
#[derive(Debug, Error)]
pub enum InputError {
    /// The system refuses.
    #[error("{0}")]
    System(#[from] io::Error),
    /// It is a folder.
    #[error("it is a directory: specify a file")]
    Folder,
    /// It has more bytes than any such file.
    #[error("it is larger than the limit of {0} MiB: specify another file")]
    Long(u64),
    /// A pipe or device that says nothing.
    #[error("no data arrived for {0} s: write to the pipe, or specify a file")]
    Silent(u64),
    /// Its bytes are no text.
    #[error("{0}")]
    Encoding(#[from] NotText),
}

impl From<InputError> for io::Error {
    fn from(error: InputError) -> Self {
        if let InputError::System(error) = error { error } else { Self::other(error) }
    }
}

/// The bytes of a file, at most so many; pipes and devices too.
pub fn bytes(path: &Path, most: u64) -> Result<Vec<u8>, InputError> {
    let about = std::fs::metadata(path)?;
    if about.is_dir() {
        return Err(InputError::Folder);
    }
    let long = InputError::Long(most >> 20);
    if about.len() > most {
        return Err(long);
    }
    let bytes = if about.is_file() {
        let mut bytes = Vec::new();
        File::open(path)?.take(most + 1).read_to_end(&mut bytes)?;
        bytes
    } else {
        from_pipe(path, most)?
    };
    if bytes.len() as u64 > most { Err(long) } else { Ok(bytes) }
}

/// A pipe without a writer cannot even be opened, so that another thread has to wait for it.
fn from_pipe(path: &Path, most: u64) -> Result<Vec<u8>, InputError> {
    let (sender, receiver) = sync_channel(1);
    let path = path.to_owned();
    std::thread::Builder::new().name("pipe".into()).spawn(move || send_pieces(&path, &sender))?;
    let (mut bytes, mut patience) = (Vec::new(), OPENED_WITHIN);
    loop {
        match receiver.recv_timeout(patience) {
            Ok(piece) => bytes.extend(piece?),
            Err(RecvTimeoutError::Disconnected) => return Ok(bytes),
            Err(RecvTimeoutError::Timeout) => return Err(InputError::Silent(patience.as_secs())),
        }
        if bytes.len() as u64 > most {
            return Err(InputError::Long(most >> 20));
        }
        patience = HEARD_WITHIN;
    }
}

/// Sends an empty piece once there is a writer, then what comes. Ends with the file, or when nobody listens any more.
fn send_pieces(path: &Path, sender: &SyncSender<io::Result<Vec<u8>>>) {
    let mut next = File::open(path).map(|file| (file, Vec::new()));
    loop {
        let (mut file, piece) = match next {
            Ok(read) => read,
            Err(error) => {
                let _gone = sender.send(Err(error));
                return;
            }
        };
        if sender.send(Ok(piece)).is_err() {
            return;
        }
        let mut piece = vec![0; PIECE];
        next = match file.read(&mut piece) {
            Ok(0) => return,
            Ok(len) => {
                piece.truncate(len);
                Ok((file, piece))
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok((file, Vec::new())),
            Err(error) => Err(error),
        };
    }
}

/// The text of a file, at most `TEXT_MAX` bytes.
pub fn text(path: &Path) -> Result<String, InputError> {
    text_within(path, TEXT_MAX)
}

/// The text of a file of at most `most` bytes.
pub fn text_within(path: &Path, most: u64) -> Result<String, InputError> {
    Ok(decode(&bytes(path, most)?)?)
}

/// Says that a file has a format that this program does not read.
pub fn other_version(found: u32, known: u32) -> String {
    if found > known {
        format!(
            "was written by a later version of sim (format {found}, this one reads {known}): update sim"
        )
    } else {
        format!(
            "has format {found}, and this version of sim reads {known}: use the version that wrote it"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_and_endless_files_are_refused_soon() {
        let error = |path: &str| bytes(Path::new(path), 1 << 20).expect_err(path).to_string();
        assert!(error(env!("CARGO_MANIFEST_DIR")).contains("it is a directory"));
        #[cfg(target_os = "linux")]
        assert!(error("/dev/zero").contains("larger than the limit of 1 MiB"));
    }
}
