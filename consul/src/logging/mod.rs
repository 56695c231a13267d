//! The agent's log and its sinks: standard output, files and syslog.

mod file;
mod queue;
pub(crate) mod syslog;

use std::io::{self, Write};
use std::path::PathBuf;

use tracing::{Dispatch, Level};
use uwasa_agent::go::errors::os_text;
use uwasa_agent::log::stdout::Stdout;
use uwasa_agent::log::{Format, Log, SyslogError, parse_level};

use crate::config::Config;
pub(crate) use file::Handle;
use file::{Files, LogFile};
pub(crate) use queue::LogQueue;

/// The log's name for the level that the configuration asks for.
pub(crate) fn level(config: &Config) -> &str {
    match config.log.level.as_str() {
        "" if config.dev => "DEBUG",
        "" => "INFO",
        level if level.eq_ignore_ascii_case("error") => "ERR",
        level => level,
    }
}

/// The directory of the log files, if there are any.
pub(crate) fn directory(config: &Config) -> Option<PathBuf> {
    Files::of(&config.log).map(|files| files.dir)
}

/// Why the log cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    #[error("cannot start the logging thread: {0}")]
    Thread(io::Error),
    #[error("cannot write the log_file {}: {}", path.display(), os_text(error))]
    File { path: PathBuf, error: io::Error },
    #[error("Syslog setup failed: {0}")]
    Syslog(#[from] SyslogError),
}

/// A running log.
pub(crate) struct Output {
    pub(crate) log: Log,
    pub(crate) dispatch: Dispatch,
    /// The log file, if one is configured.
    pub(crate) file: Option<Handle>,
    /// To be drained before the process ends.
    pub(crate) queues: Vec<LogQueue>,
}

/// Writes to standard output and a file. A failure of one does not affect the other.
struct Both(Box<dyn Write + Send>, LogQueue);

impl Write for Both {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let queued = self.1.write_all(line);
        self.0.write_all(line).and(queued).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Whether a disk can keep a write to standard output waiting. [`Stdout`] itself copes with pipes and terminals.
fn is_stdout_a_file() -> bool {
    uwasa_platform_runtime::stdout::is_file()
}

/// Starts the log.
///
/// # Errors
/// Its file cannot be written, or there is no syslog.
pub(crate) fn start(config: &Config) -> Result<Output, LogError> {
    let level = parse_level(level(config)).unwrap_or(Level::INFO);
    let format = if config.log.json { Format::Json } else { Format::Serf };
    let (mut queues, mut file, mut stdout) = (Vec::new(), None, Stdout::default());
    let mut output: Box<dyn Write + Send> = if is_stdout_a_file() {
        let queue =
            LogQueue::start(move |line| stdout.write_all(line)).map_err(LogError::Thread)?;
        queues.push(queue.clone());
        Box::new(queue)
    } else {
        Box::new(stdout)
    };
    if let Some(files) = Files::of(&config.log) {
        let (mut log_file, handle) = LogFile::open(files)?;
        let queue = LogQueue::start(move |line| {
            log_file.line(line);
            Ok(())
        });
        let queue = queue.map_err(LogError::Thread)?;
        queues.push(queue.clone());
        (output, file) = (Box::new(Both(output, queue)), Some(handle));
    }
    let (log, dispatch) = Log::to(level, format, output);
    if config.log.syslog {
        log.attach_syslog(syslog::connect(&config.log.syslog_facility)?);
    }
    Ok(Output { log, dispatch, file, queues })
}
