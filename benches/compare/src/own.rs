//! The processes and the directory that belong to this run. Nothing else is ever ended or removed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use uwasa_testkit::process::{Launch, Output, Process};

use crate::failure::Failure;

/// Processes that were started and not yet waited for, by id. Starting and waiting happen under the lock, so an id that
/// is listed cannot have passed to another process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Own(Arc<Mutex<BTreeMap<u32, Process>>>);

impl Own {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, Process>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a process in a folder; what it prints is added to the file `log` there. [`Own::end`] or an interruption
    /// will end it.
    pub(crate) fn start_in(&self, dir: &Path, command: &mut Command) -> Result<u32, Failure> {
        let mut children = self.lock();
        let what = format!("starting {} in {}", command.get_program().display(), dir.display());
        let launch = Launch::new(command.current_dir(dir)).output(Output::Log(dir.join("log")));
        let child = launch.try_start().map_err(Failure::system(what))?;
        let id = child.id();
        children.insert(id, child);
        Ok(id)
    }

    /// Sends SIGKILL without waiting; [`Own::end`] must follow.
    pub(crate) fn kill(&self, id: u32) {
        if let Some(child) = self.lock().get(&id) {
            child.start_kill();
        }
    }

    /// Sends SIGKILL and waits.
    pub(crate) fn end(&self, id: u32) {
        self.lock().remove(&id);
    }

    /// The exit status if the process has ended by itself.
    pub(crate) fn ended(&self, id: u32) -> Option<ExitStatus> {
        let mut children = self.lock();
        let status = children.get(&id)?.status()?;
        children.remove(&id);
        Some(status)
    }

    /// On SIGINT, SIGTERM and SIGHUP: kills every process of this run, removes `dir` and exits with 130.
    pub(crate) fn end_all_on_interrupt(&self, dir: &Path) -> Result<(), Failure> {
        let own = self.clone();
        let dir: PathBuf = dir.to_owned();
        ctrlc::set_handler(move || {
            // The lock is never given back: nothing may be started any more.
            let mut children = own.lock();
            children.clear();
            let _gone = std::fs::remove_dir_all(&dir);
            std::process::exit(130);
        })
        .map_err(|error| Failure::Cluster(format!("handling signals: {error}")))
    }
}
