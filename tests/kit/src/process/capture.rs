//! Where the output of a process is kept.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::{env, process, thread};

/// One output stream.
#[derive(Debug)]
pub(super) enum Capture {
    /// The stream goes somewhere else.
    None,
    /// A file of the caller.
    Log(PathBuf),
    /// A file that is removed with this value.
    Temporary(PathBuf),
    /// The bytes that a thread has read from a pipe. The thread holds the second reference until the pipe is closed.
    Pipe(Arc<Mutex<Vec<u8>>>),
}

impl Capture {
    pub(super) fn log(path: &Path) -> io::Result<(Self, File)> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok((Self::Log(path.to_owned()), file))
    }

    pub(super) fn temporary() -> io::Result<(Self, File)> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        loop {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let path = env::temp_dir().join(format!("uwasa-output-{}-{number}", process::id()));
            match File::options().create_new(true).append(true).open(&path) {
                // Left by a killed process that had the same PID.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                file => return file.map(|file| (Self::Temporary(path), file)),
            }
        }
    }

    pub(super) fn pipe(mut pipe: impl Read + Send + 'static) -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&bytes);
        thread::spawn(move || {
            let mut chunk = [0; 4096];
            while let Ok(length @ 1..) = pipe.read(&mut chunk) {
                let mut sink = sink.lock().unwrap_or_else(PoisonError::into_inner);
                sink.extend_from_slice(&chunk[..length]);
            }
        });
        Self::Pipe(bytes)
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        match self {
            Self::None => Vec::new(),
            // A test may have removed the directory of its log.
            Self::Log(path) | Self::Temporary(path) => fs::read(path).unwrap_or_default(),
            Self::Pipe(bytes) => bytes.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    /// Whether more may arrive although the process has exited.
    pub(super) fn is_open_pipe(&self) -> bool {
        matches!(self, Self::Pipe(bytes) if Arc::strong_count(bytes) > 1)
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        if let Self::Temporary(path) = self {
            let _ = fs::remove_file(path);
        }
    }
}
