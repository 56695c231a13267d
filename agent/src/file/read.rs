//! Reading with bounds: no device without an end, no pipe that nobody writes to.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::time::{Duration, Instant};

use uwasa_agent_config::files;
use uwasa_platform::encoding;
use uwasa_platform_runtime::files::{open_nonblocking, wait_readable};

use super::Kind;

/// How long a pipe may take until its end. A program that fetches a secret needs a moment.
const PIPE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a silent pipe is read anyway: not every system signals the end of a named one.
const PIPE_RECHECK: Duration = Duration::from_millis(100);

/// At which step a file could not be read.
#[derive(Debug)]
pub enum ReadError {
    /// Opening it.
    Open(io::Error),
    /// Reading it; also when it is none that can be read, or too large.
    Read(io::Error),
}

impl From<ReadError> for io::Error {
    fn from((ReadError::Open(error) | ReadError::Read(error)): ReadError) -> Self {
        error
    }
}

/// Reads a small text file.
///
/// # Errors
///
/// The operating system's; a device, a pipe that does not end, more than 16 MiB, text in another encoding.
pub fn read_text(path: &Path) -> Result<String, ReadError> {
    let bytes = read_bytes(path)?;
    encoding::decode(&bytes).map_err(|error| ReadError::Read(error.into()))
}

/// [`read_text`] without the decoding.
///
/// # Errors
/// As [`read_text`].
pub fn read_bytes(path: &Path) -> Result<Vec<u8>, ReadError> {
    read(path, files::BYTES_MAX)
}

/// Reads a whole file of at most `bytes_max` bytes.
///
/// # Errors
///
/// The operating system's; a device, a pipe that does not end, a file that is too large.
fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, ReadError> {
    let file = open_nonblocking(path).map_err(ReadError::Open)?;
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
        let is_ready = wait_readable(pipe, left.min(PIPE_RECHECK))?;
        if !is_ready && left.is_zero() {
            return Err(io::Error::other(format!(
                "the pipe was not closed within {PIPE_TIMEOUT:?}"
            )));
        }
        // Until its writer comes, a pipe reads as if it had ended.
        if !is_ready && bytes.is_empty() {
            continue;
        }
        match pipe.read(&mut piece) {
            Ok(0) => break,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            count => bytes.extend_from_slice(&piece[..count?]),
        }
    }
    Ok(())
}

#[cfg(test)]
#[cfg(unix)]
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

    #[cfg_attr(target_os = "freebsd", ignore = "needs fdescfs")]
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
