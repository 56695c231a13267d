//! A child process and the parent's ends of its pipes. Handlers, checks and jobs are started and reaped here.

use std::future::pending;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::LazyLock;

use bytes::Bytes;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{ChildStdin, Command};
use uwasa_platform_runtime::process::{Child, Pid, Pipe, Scope};

use super::Output;
use crate::go::errors::os_text;
use crate::handlers::background::{Background, Feeding, Left};
use crate::handlers::script::Script;

/// Drains the output of the background processes that [`Running::detach`] leaves.
static DETACHED: LazyLock<Background> = LazyLock::new(Background::new);

/// Why a child did not start, in Go's words.
#[derive(Debug, thiserror::Error)]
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
    /// Until all is written.
    feeding: Option<Feeding>,
    /// Until all writers are gone.
    pipe: Option<Pipe>,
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
        command: Command,
        stdin: Option<Bytes>,
        capture: bool,
    ) -> Result<Self, StartError> {
        Self::start_in(Scope::Shared, command, stdin, capture)
    }

    /// [`Running::start`] in another scope.
    ///
    /// # Errors
    /// It does not start.
    pub fn start_in(
        scope: Scope,
        mut command: Command,
        stdin: Option<Bytes>,
        capture: bool,
    ) -> Result<Self, StartError> {
        let pipe = capture.then(|| redirect(&mut command)).transpose().map_err(StartError::Pipe)?;
        if stdin.is_some() {
            command.stdin(Stdio::piped());
        }
        let name = command.as_std().get_program().to_string_lossy().into_owned();
        let mut child =
            Child::spawn(command, scope).map_err(|error| StartError::Exec(name, error))?;
        let feeding = child.take_stdin().zip(stdin);
        let feeding = feeding.map(|(input, payload)| Box::pin(feed(input, payload)) as Feeding);
        Ok(Self { child, feeding, pipe, ended: false })
    }

    /// Its process id.
    #[must_use]
    pub fn id(&self) -> Pid {
        self.child.id()
    }

    /// The process, and by it its group.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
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
                    Some(pipe) => pipe.read(output).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = feed => self.feeding = None,
                status = child.wait() => {
                    if let Some(pipe) = self.pipe.as_mut().filter(|_| !self.ended) {
                        pipe.settle().await;
                    }
                    if !std::mem::replace(&mut self.ended, true) {
                        self.pipe = self.pipe.take().and_then(|pipe| pipe.read_out(output));
                    }
                    return Some(status);
                }
                is_open = read => if is_open { return None } else { self.pipe = None },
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
            DETACHED.take(Left { output, feeding: self.feeding }, &Script::new(name));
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
fn redirect(command: &mut Command) -> io::Result<Pipe> {
    let (reader, writer) = io::pipe()?;
    command.stderr(writer.try_clone()?).stdout(writer);
    Pipe::new(reader)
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
