//! Script checks.

use std::time::Duration;

use tokio::time::timeout;
use uwasa_consul_core::entry::{PASSING, WARNING};
use uwasa_consul_core::local::{Diagnosis, Outcome};
use uwasa_core::duration;

use super::failed;
use crate::process::{Input, Job, NOT_STARTED, Output, Spec, diagnosis};

/// How long a killed program is waited for.
const REAP_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs a check's program. After `limit` its process group is killed; dropping the future stops it too.
pub(super) async fn run(args: &[String], limit: Duration, output_max: usize) -> Outcome {
    let spec = Spec { args, environment: &[], input: Input::Null, capture: true, supervised: true };
    let mut job = match Job::start(spec) {
        Ok(job) => job,
        Err(error) => return failed(NOT_STARTED, error.to_string()),
    };
    let mut output = Output::new(output_max);
    let ended = timeout(limit, job.collect(&mut output)).await;
    if ended.is_err() {
        job.kill();
        // A process that hangs on a dead disk outlasts SIGKILL. The check is critical all the same.
        let _ = timeout(REAP_TIMEOUT, job.collect(&mut output)).await;
    }
    job.finish().await;
    let tail = String::from_utf8_lossy(&output.tail);
    let text = if output.written > output_max {
        format!("Captured {output_max} of {} bytes\n...\n{tail}", output.written)
    } else {
        tail.into_owned()
    };
    match ended.as_ref().map(diagnosis) {
        Ok(None) => Outcome::new(PASSING, text),
        Ok(Some(warns @ Diagnosis::ExitStatus(1))) => Outcome::new(WARNING, text).because(warns),
        Ok(Some(other)) => failed(other, text),
        Err(_) => {
            let shown = duration::format(i64::try_from(limit.as_nanos()).unwrap_or(i64::MAX));
            let rest = if text.is_empty() { String::new() } else { format!("\n\n{text}") };
            failed(Diagnosis::Timeout, format!("Timed out ({shown}) running check{rest}"))
        }
    }
}
