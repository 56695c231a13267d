//! Why a scenario does not run on real programs.

use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("--real {name}: {reason}; name a serf or consul program, such as target/release/serf")]
    Program { name: String, reason: String },
    /// A line for each thing in the scenario that the programs cannot do.
    #[error("{}", .0.join("\n"))]
    Unsupported(Vec<String>),
    #[error("cannot write {}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("cannot {what}: {source}")]
    System { what: String, source: io::Error },
    #[error("the agent of {host} {what}. Its log is {}, and ends with:\n{tail}", log.display())]
    Agent { host: String, what: String, log: PathBuf, tail: String },
    #[error("the cluster has not formed within {seconds} s, because {what}. The agents' logs are in {}", directory.display())]
    NotFormed { seconds: u64, what: String, directory: PathBuf },
}

impl Error {
    pub(crate) fn system(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        |source| Self::System { what: what.into(), source }
    }

    pub(crate) fn file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        |source| Self::File { path: path.into(), source }
    }
}
