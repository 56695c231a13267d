//! `consul doctor`: what is wrong with the datacenter, where, and what to do.
//!
//! Each agent tries its work, and states the result and other facts in a [`Report`]. An [`Examination`] collects the reports by gossip
//! query and tests the gossip paths, which gives a [`Survey`]. [`judge`] is a pure function that turns a survey into findings.

mod examination;
mod finding;
mod judge;
mod report;
mod survey;
mod voters;

pub use examination::{Examination, QUERY, Step};
pub use finding::{Assessment, Code, Finding, Severity, Summary, listed};
pub use judge::judge;
pub use report::{
    Certificate, CertificateKind, Divergence, FailedDial, Failure, HostFacts, REPORT_BYTES_MAX,
    RefusalCause, Report, Resource, ServerFacts, Trial,
};
pub use survey::{Member, Path, Survey, build_tag};
pub use voters::judge_voters;
