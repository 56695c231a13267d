//! A child process and the parent's ends of its pipes. Every child of `serf` and `consul` is started and reaped here.

use std::future::pending;
use std::io::{self, PipeReader, Read as _};
use std::os::fd::OwnedFd;
use std::process::{ExitStatus, Stdio};
use std::sync::LazyLock;

use bytes::Bytes;
use nix::unistd::Pid;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;
use tokio::process::{Child, ChildStdin, Command};

use super::Output;
use crate::go::errors::os_text;
use crate::handlers::background::{Background, Feeding, Left};

/// Bytes read at once at least.
const CHUNK: usize = 4096;

/// What a pipe may hold, unless root made it larger: more was not in it when the child ended.
const PIPE_MAX: usize = 1 << 20;

/// Drains the output of the background processes that [`Running::detach`] leaves.
static DETACHED: LazyLock<Background> = LazyLock::new(Background::new);

/// Why a child did not start, in Go's words.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A variable cannot be passed.
    #[error("exec: environment variable contains NUL")]
    Environment,
    /// There is no pipe for its output.
    #[error("pipe2: {}", os_text(.0))]
    Pipe(io::Error),
    /// The program cannot be executed.
    #[error("fork/exec {}: {}", .0, os_text(.1))]
    Exec(String, io::Error),
}

/// A child process. Dropping this closes its pipes and leaves it running.
pub struct Running {
    child: Child,
    id: Pid,
    /// Until all is written.
    feeding: Option<Feeding>,
    /// Until all writers are gone.
    pipe: Option<pipe::Receiver>,
    /// Whether the child has been reaped and its remaining output read.
    ended: bool,
}

impl Running {
    /// Starts `command`, with `stdin` as its input if that is given. With `capture`, standard output and error are one
    /// pipe, so what it writes keeps its order. Other streams stay as `command` has them.
    ///
    /// # Errors
    /// It does not start.
    pub fn start(
        mut command: Command,
        stdin: Option<Bytes>,
        capture: bool,
    ) -> Result<Self, StartError> {
        let pipe = capture.then(|| redirect(&mut command)).transpose().map_err(StartError::Pipe)?;
        if stdin.is_some() {
            command.stdin(Stdio::piped());
        }
        let name = command.as_std().get_program().to_string_lossy().into_owned();
        let mut child = command.spawn().map_err(|error| StartError::Exec(name, error))?;
        let id = child.id().and_then(|id| i32::try_from(id).ok());
        let id = Pid::from_raw(id.expect("a child has an id until it is reaped"));
        let feeding = child.stdin.take().zip(stdin);
        let feeding = feeding.map(|(input, payload)| Box::pin(feed(input, payload)) as Feeding);
        Ok(Self { child, id, feeding, pipe, ended: false })
    }

    /// Its process id.
    #[must_use]
    pub fn id(&self) -> Pid {
        self.id
    }

    /// Feeds the child until it writes or ends. Appends what it wrote to `output`, and gives its status once it has ended,
    /// even if a background process still holds the pipe. Safe to cancel.
    pub async fn step(&mut self, output: &mut Vec<u8>) -> Option<io::Result<ExitStatus>> {
        loop {
            let Self { child, feeding, pipe, .. } = self;
            let feed = async {
                match feeding {
                    Some(feeding) => feeding.await,
                    None => pending().await,
                }
            };
            let read = async {
                match pipe {
                    Some(pipe) => {
                        output.reserve(CHUNK);
                        pipe.read_buf(output).await
                    }
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = feed => self.feeding = None,
                status = child.wait() => {
                    if !std::mem::replace(&mut self.ended, true) {
                        self.pipe = self.pipe.take().and_then(|pipe| read_out(pipe, output).ok().flatten());
                    }
                    return Some(status);
                }
                read = read => match read {
                    Ok(1..) => return None,
                    Ok(0) | Err(_) => self.pipe = None,
                },
            }
        }
    }

    /// Waits for the child's end, keeping the tail of what it writes. Safe to cancel.
    ///
    /// # Errors
    /// The child cannot be waited for.
    pub async fn collect(&mut self, output: &mut Output) -> io::Result<ExitStatus> {
        loop {
            let before = output.tail.len();
            let status = self.step(&mut output.tail).await;
            output.took(output.tail.len() - before);
            if let Some(status) = status {
                return status;
            }
        }
    }

    /// Keeps draining the pipe for processes that the child left in the background: they would die of SIGPIPE without a
    /// reader. `name` identifies the child in the log.
    pub fn detach(self, name: &str) {
        if let Some(output) = self.pipe {
            DETACHED.take(Left { output, feeding: self.feeding }, name);
        }
    }

    /// What is left to be done for others who still hold the pipes of a child that has ended.
    pub(super) fn left(self) -> Option<Left> {
        let Self { pipe, feeding, .. } = self;
        if pipe.is_none() && feeding.is_some() {
            log_broken_input("file already closed");
        }
        pipe.map(|output| Left { output, feeding })
    }
}

/// Sends both outputs of a command into one pipe.
fn redirect(command: &mut Command) -> io::Result<pipe::Receiver> {
    let (reader, writer) = io::pipe()?;
    command.stderr(writer.try_clone()?).stdout(writer);
    pipe::Receiver::from_owned_fd(reader.into())
}

/// Reads on without waiting; gives the pipe back unless all writers are gone. Not through the runtime, which says that
/// nothing is there as long as it has not heard of it.
fn read_out(pipe: pipe::Receiver, output: &mut Vec<u8>) -> io::Result<Option<pipe::Receiver>> {
    let mut pipe = PipeReader::from(pipe.into_nonblocking_fd()?);
    let mut chunk = [0; 4 * CHUNK];
    let mut left = PIPE_MAX;
    while left > 0 {
        match pipe.read(&mut chunk) {
            Ok(0) => return Ok(None),
            Ok(read) => {
                output.extend_from_slice(&chunk[..read]);
                left = left.saturating_sub(read);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }
    pipe::Receiver::from_owned_fd(OwnedFd::from(pipe)).map(Some)
}

/// Writes the standard input; what a script does not read is its own business.
async fn feed(mut input: ChildStdin, payload: Bytes) {
    if let Err(error) = input.write_all(&payload).await {
        log_broken_input(&os_text(&error));
    }
}

fn log_broken_input(why: &str) {
    tracing::error!(target: "", "Error writing payload: write |1: {why}");
}
