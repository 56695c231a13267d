//! How a process is started: its input, and where its output goes.

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Mutex;

use super::Process;
use super::capture::Capture;

/// Where standard output and standard error go. The programs treat files and pipes differently, so tests use both.
#[derive(Debug)]
pub enum Output {
    /// A temporary file each. What the process has written can be read at once.
    Files,
    /// A pipe each.
    Pipes,
    /// One temporary file for both, which [`Process::stdout`] reads.
    Merged,
    /// Like `Merged`, appended to this file.
    Log(PathBuf),
    /// Standard output goes here, and standard error to a temporary file.
    Redirected(Stdio),
}

/// The settings of a process that is not started yet. They replace the three standard streams of the command.
#[derive(Debug)]
#[must_use]
pub struct Launch<'a> {
    command: &'a mut Command,
    stdin: Stdio,
    output: Output,
    #[cfg(all(unix, feature = "signals"))]
    leads_group: bool,
}

impl<'a> Launch<'a> {
    /// No input, and [`Output::Files`].
    pub fn new(command: &'a mut Command) -> Self {
        Self {
            command,
            stdin: Stdio::null(),
            output: Output::Files,
            #[cfg(all(unix, feature = "signals"))]
            leads_group: false,
        }
    }

    /// Sets the standard input.
    pub fn stdin(self, stdin: impl Into<Stdio>) -> Self {
        Self { stdin: stdin.into(), ..self }
    }

    /// Sets where the output goes.
    pub fn output(self, output: Output) -> Self {
        Self { output, ..self }
    }

    /// Gives the process a group of its own, all of which is killed when the [`Process`] is dropped.
    #[cfg(all(unix, feature = "signals"))]
    pub fn in_own_group(self) -> Self {
        std::os::unix::process::CommandExt::process_group(self.command, 0);
        Self { leads_group: true, ..self }
    }

    /// Starts the process, which must succeed.
    #[track_caller]
    pub fn start(self) -> Process {
        let program = self.command.get_program().to_owned();
        match self.try_start() {
            Ok(process) => process,
            Err(error) => panic!("cannot start {}: {error}", program.display()),
        }
    }

    /// Starts the process.
    ///
    /// # Errors
    /// If the program cannot be run, or a file for its output cannot be created.
    pub fn try_start(self) -> io::Result<Process> {
        let command = self.command;
        let [stdout, stderr] = connect(command.stdin(self.stdin), self.output)?;
        let spawned = command.spawn();
        // The command would keep its ends of pipes open.
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = spawned?;
        Ok(Process {
            id: child.id(),
            command: format!("{command:?}"),
            stdout: child.stdout.take().map_or(stdout, Capture::pipe),
            stderr: child.stderr.take().map_or(stderr, Capture::pipe),
            child: Mutex::new(child),
            #[cfg(all(unix, feature = "signals"))]
            leads_group: self.leads_group,
        })
    }
}

/// Sets both output streams of a command. Pipes get their captures after the start.
fn connect(command: &mut Command, output: Output) -> io::Result<[Capture; 2]> {
    let own_file = || Capture::temporary().map(|(capture, file)| (capture, Stdio::from(file)));
    let shared = |(capture, file): (Capture, std::fs::File)| -> io::Result<_> {
        Ok([(capture, file.try_clone()?.into()), (Capture::None, file.into())])
    };
    let [stdout, stderr] = match output {
        Output::Files => [own_file()?, own_file()?],
        Output::Pipes => [(); 2].map(|()| (Capture::None, Stdio::piped())),
        Output::Merged => shared(Capture::temporary()?)?,
        Output::Log(path) => shared(Capture::log(&path)?)?,
        Output::Redirected(stdout) => [(Capture::None, stdout), own_file()?],
    };
    command.stdout(stdout.1).stderr(stderr.1);
    Ok([stdout.0, stderr.0])
}
