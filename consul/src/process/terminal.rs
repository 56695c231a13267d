//! Lends the controlling terminal to a job that needs it.
//!
//! A job has its own process group, so the kernel stops it when it reads the terminal or changes its modes. Only then does
//! it become the foreground group. Until then Ctrl-C reaches this process and the script or pipeline around it.

use std::convert::Infallible;
use std::fs::File;
use std::time::Duration;

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::{getpgrp, tcgetpgrp, tcsetpgrp};

use super::Job;
use super::group::Group;

/// How often the job is checked. No signal tells when this process itself comes to the foreground.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The controlling terminal, if there is one. Dropping this takes it back from the job.
pub(crate) struct Terminal {
    device: Option<File>,
    job: Group,
}

impl Terminal {
    pub(crate) fn for_job(job: &Job) -> Self {
        Self { device: File::open("/dev/tty").ok(), job: job.group }
    }

    /// Continues the job whenever the terminal has stopped it.
    pub(crate) async fn lend(&self) -> Infallible {
        let Some(device) = &self.device else { return std::future::pending().await };
        let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let resume = match waitid(Id::Pid(self.job.id()), flags) {
                Ok(WaitStatus::Stopped(_, Signal::SIGTTIN | Signal::SIGTTOU)) => {
                    tcgetpgrp(device) == Ok(getpgrp()) && tcsetpgrp(device, self.job.id()).is_ok()
                }
                // Ctrl-Z. The user's shell waits for this process, so nobody else would continue the job.
                Ok(WaitStatus::Stopped(_, Signal::SIGTSTP)) => true,
                _ => false,
            };
            if resume {
                self.job.signal(Signal::SIGCONT);
            }
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // A background process may take the terminal only while it blocks SIGTTOU.
        if let Some(device) = &self.device
            && tcgetpgrp(device) == Ok(self.job.id())
            && let Ok(mask) = SigSet::from(Signal::SIGTTOU).thread_swap_mask(SigmaskHow::SIG_BLOCK)
        {
            // The terminal may have been hung up.
            let _ = tcsetpgrp(device, getpgrp());
            let _ = mask.thread_set_mask();
        }
    }
}
