//! What one run of a check has found: the output for the catalog, and the diagnosis for the log.

use std::{fmt, io};

/// The result of one run of a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// `passing`, `warning` or `critical`.
    pub status: &'static str,
    /// It may hold secrets, such as the check's URL, so only callers that may read the check get it.
    pub output: String,
    /// `None` if there is nothing to say beside the status.
    pub diagnosis: Option<Diagnosis>,
}

impl Outcome {
    /// A result without a diagnosis.
    #[must_use]
    pub const fn new(status: &'static str, output: String) -> Self {
        Self { status, output, diagnosis: None }
    }

    /// The same result with a diagnosis.
    #[must_use]
    pub fn because(self, diagnosis: Diagnosis) -> Self {
        Self { diagnosis: Some(diagnosis), ..self }
    }
}

/// What the log says about a failed check or handler. Any token with `agent:read` can read the log, so no variant can hold text
/// of a definition or of a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Diagnosis {
    /// The status code of a response.
    HttpStatus(u16),
    /// The exit status of a program.
    ExitStatus(i32),
    /// An error of the operating system, such as a refused connection.
    System(io::ErrorKind),
    /// The time limit has run out.
    Timeout,
    /// Another kind of error, in the agent's own words.
    Other(&'static str),
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HttpStatus(status) => write!(f, "HTTP status {status}"),
            Self::ExitStatus(status) => write!(f, "exit status {status}"),
            Self::System(kind) => write!(f, "{kind}"),
            Self::Timeout => f.write_str("timed out"),
            Self::Other(kind) => f.write_str(kind),
        }
    }
}
