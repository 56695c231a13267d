//! Reading with bounds: no device without an end, no pipe that nobody writes to.

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Read as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::{Duration, Instant};

use nix::libc::O_NONBLOCK;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use uwasa_config::{files, text};

/// How long a pipe may take until its end. A program that fetches a secret needs a moment.
const PIPE_TIMEOUT: Duration = Duration::from_secs(10);

/// At which step a file could not be read.
#[derive(Debug)]
pub enum ReadError {
    /// Opening it.
    Open(io::Error),
    /// Reading it; also when it is none that can be read, or too large.
    Read(io::Error),
}

/// What a path leads to, as far as it matters here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A file, or a folder, whose use the system refuses in its own words.
    File,
    /// What comes out of another program.
    Pipe,
    /// `/dev/null`: empty, and keeps nothing.
    Nothing,
}

impl Kind {
    /// The kind of what was found.
    ///
    /// # Errors
    ///
    /// Devices, which may have no end, and sockets.
    pub fn of(found: &Metadata) -> io::Result<Self> {
        /// The device of `/dev/null`, whatever it is called: 1, 3.
        const NULL: u64 = 0x103;
        let kind = found.file_type();
        if kind.is_fifo() {
            Ok(Self::Pipe)
        } else if kind.is_char_device() && found.rdev() == NULL {
            Ok(Self::Nothing)
        } else if kind.is_char_device() || kind.is_block_device() || kind.is_socket() {
            Err(io::Error::other("is a device, not a file"))
        } else {
            Ok(Self::File)
        }
    }
}

/// Reads a small text file as UTF-8.
///
/// # Errors
///
/// The operating system's; a device, a pipe that does not end, more than 16 MiB, text in another encoding.
pub fn read_text(path: &Path) -> Result<String, ReadError> {
    let bytes = read_bytes(path)?;
    text::decode(bytes).map_err(|error| ReadError::Read(io::Error::other(error)))
}

/// [`read_text`] without the decoding.
///
/// # Errors
/// As [`read_text`].
#[doc(hidden)]
pub fn read_bytes(path: &Path) -> Result<Vec<u8>, ReadError> {
    read(path, files::BYTES_MAX)
}

/// Reads a whole file of at most `bytes_max` bytes.
///
/// # Errors
///
/// The operating system's; a device, a pipe that does not end, a file that is too large.
fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, ReadError> {
    // Otherwise opening a pipe waits until somebody writes to it.
    let file = OpenOptions::new().read(true).custom_flags(O_NONBLOCK).open(path);
    let file = file.map_err(ReadError::Open)?;
    read_open(&file, bytes_max).map_err(ReadError::Read)
}

fn read_open(file: &File, bytes_max: u64) -> io::Result<Vec<u8>> {
    let found = file.metadata()?;
    let mut bytes = Vec::new();
    match Kind::of(&found)? {
        // Files of /proc say that they are empty.
        Kind::File if found.len() <= bytes_max => {
            file.take(bytes_max + 1).read_to_end(&mut bytes)?;
        }
        Kind::File => return Err(too_large(bytes_max)),
        Kind::Pipe => read_pipe(file, bytes_max, &mut bytes)?,
        Kind::Nothing => {}
    }
    if bytes.len() as u64 > bytes_max { Err(too_large(bytes_max)) } else { Ok(bytes) }
}

fn too_large(bytes_max: u64) -> io::Error {
    io::Error::other(format!("file too large, at most {} MiB are read", bytes_max >> 20))
}

fn read_pipe(mut pipe: &File, bytes_max: u64, bytes: &mut Vec<u8>) -> io::Result<()> {
    let end = Instant::now() + PIPE_TIMEOUT;
    let mut piece = vec![0; 65_536];
    while bytes.len() as u64 <= bytes_max {
        let left = end.saturating_duration_since(Instant::now());
        let mut ready = [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)];
        if poll(&mut ready, PollTimeout::try_from(left).unwrap_or(PollTimeout::ZERO))? == 0 {
            return Err(io::Error::other(format!(
                "the pipe was not closed within {PIPE_TIMEOUT:?}"
            )));
        }
        match pipe.read(&mut piece)? {
            0 => break,
            count => bytes.extend_from_slice(&piece[..count]),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn refusal(path: &str) -> String {
        match read(Path::new(path), 1 << 20) {
            Err(ReadError::Read(error)) => error.to_string(),
            other => panic!("{path}: {other:?}"),
        }
    }

    #[test]
    fn what_has_no_end_is_refused_at_once() {
        assert_eq!(refusal("/dev/zero"), "is a device, not a file");
        assert_eq!(refusal("/dev/urandom"), "is a device, not a file");
        assert_eq!(read(Path::new("/dev/null"), 1).unwrap(), b"");
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sparse");
        File::create(&path).unwrap().set_len(1 << 40).unwrap();
        assert_eq!(refusal(path.to_str().unwrap()), "file too large, at most 1 MiB are read");
        assert!(refusal("/").contains("directory"));
    }

    #[test]
    fn what_another_program_writes_is_read_to_its_end() {
        let (output, mut input) = io::pipe().unwrap();
        let path = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&output));
        let writer = std::thread::spawn(move || {
            for _ in 0..3 {
                input.write_all(&[b'x'; 50_000]).unwrap();
            }
        });
        assert_eq!(read(Path::new(&path), 1 << 20).unwrap().len(), 150_000);
        writer.join().unwrap();
    }
}
