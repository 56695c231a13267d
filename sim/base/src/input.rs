//! Files that users name: read within bounds, and as text in whatever encoding says its name.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use thiserror::Error;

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
    /// Its bytes are in an encoding that could be one of many.
    #[error(
        "it is not UTF-8: line {line} has the byte 0x{byte:02X}, as in Latin-1 or another old code page: save it as UTF-8"
    )]
    Encoding {
        /// The first line that is wrong.
        line: usize,
        /// The first byte that is.
        byte: u8,
    },
    /// Its bytes are no text.
    #[error("it is not text{0}: specify a UTF-8 text file")]
    Binary(&'static str),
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
    decoded(bytes(path, TEXT_MAX)?)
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

/// UTF-8 with or without a byte-order mark, and UTF-16, which the mark or the zeros of its ASCII characters tell.
fn decoded(bytes: Vec<u8>) -> Result<String, InputError> {
    match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err(InputError::Binary(", or it is UTF-32"))
        }
        [0xff, 0xfe, ..]
        | [0xfe, 0xff, ..]
        | [1..=255, 0, 1..=255, 0, ..]
        | [0, 1..=255, 0, 1..=255, ..] => uwasa_core::encoding::decode(bytes)
            .map_err(|_| InputError::Binary(", or it is corrupt UTF-16")),
        all if all.contains(&0) => Err(InputError::Binary("")),
        _ => utf8(bytes),
    }
}

fn utf8(bytes: Vec<u8>) -> Result<String, InputError> {
    let text = String::from_utf8(bytes).map_err(|error| {
        let (valid, bytes) = (error.utf8_error().valid_up_to(), error.as_bytes());
        let line = bytes.iter().take(valid).filter(|byte| **byte == b'\n').count() + 1;
        InputError::Encoding { line, byte: bytes.get(valid).copied().unwrap_or_default() }
    })?;
    Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "title = \"噂 µ\"\nnodes = 3\n";

    fn pairs(unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        TEXT.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn encodings_that_say_their_name_are_read() {
        let marked = |mark: &[u8], rest: &[u8]| [mark, rest].concat();
        for bytes in [
            TEXT.into(),
            marked(b"\xef\xbb\xbf", TEXT.as_bytes()),
            marked(b"\xff\xfe", &pairs(u16::to_le_bytes)),
            marked(b"\xfe\xff", &pairs(u16::to_be_bytes)),
            pairs(u16::to_le_bytes),
            pairs(u16::to_be_bytes),
        ] {
            assert_eq!(decoded(bytes.clone()).expect("a text"), TEXT, "{bytes:?}");
        }
    }

    #[test]
    fn other_encodings_are_refused_with_what_to_do() {
        for (bytes, part) in [
            (&b"a = 1\nb = \"caf\xe9\"\n"[..], "line 2 has the byte 0xE9, as in Latin-1"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\xff\xfea\0b", "corrupt UTF-16"),
            (b"\x7fELF\x02\x01\0\0\0", "it is not text: specify a UTF-8 text file"),
        ] {
            let error = decoded(bytes.into()).expect_err(part).to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn folders_and_endless_files_are_refused_soon() {
        let error = |path: &str| bytes(Path::new(path), 1 << 20).expect_err(path).to_string();
        assert!(error(env!("CARGO_MANIFEST_DIR")).contains("it is a directory"));
        #[cfg(target_os = "linux")]
        assert!(error("/dev/zero").contains("larger than the limit of 1 MiB"));
    }
}
