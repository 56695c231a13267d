//! `snapshot agent`: saves, verifies, prunes and copies backups, once or on a schedule.

mod backups;
mod daemon;
mod destinations;
mod directory;
mod error;
mod health;
mod lineage;
mod schedule;
mod settings;
mod unsupported;

use uwasa_agent::log::{Format, Log};

use super::call::{Call, CommandResult};
use crate::process::signals::Shutdown;
use backups::Backups;
use directory::Directory;
pub(super) use error::SnapshotAgentError;
use settings::Given;
pub(super) use unsupported::refuse_unsupported_flags;

pub(super) const NAME: &str = "snapshot agent";

pub(super) fn run(call: &Call) -> CommandResult {
    call.no_args()?;
    let given = Given::read(call)?;
    let settings = given.settings()?;
    let source = given.api(&[])?;
    call.warn_unused_tls(&source);
    call.warn_unused(&["local-scratch-path"], "a snapshot is verified in -local-path");
    if settings.syslog_facility.is_none() {
        call.warn_unused(&["syslog-facility"], "-syslog is off");
    }
    if call.is("validate") {
        return Ok(0);
    }

    let (log, dispatch) = Log::new(settings.log_level, Format::Serf);
    if let Some(facility) = &settings.syslog_facility {
        log.attach_syslog(
            crate::logging::syslog::connect(facility).map_err(SnapshotAgentError::Syslog)?,
        );
    }
    log.release();
    let _logging = tracing::dispatcher::set_default(&dispatch);

    let directory = Directory::open(&settings.directory)?;
    let further_directories =
        settings.further_directories.iter().map(|it| Directory::open_or_warn(it)).collect();
    let backups = Backups { api: &source, settings: &settings, directory, further_directories };
    if settings.interval == 0 {
        let unused = ["lock-key", "max-failures", "service", "deregister-after"];
        call.warn_unused(&unused, "a single run takes no lock and registers no service");
        source.runtime.block_on(async {
            let backup = async { Ok(backups.copy(backups.save(false).await?).await.map(|()| 0)?) };
            until(&mut Shutdown::listen()?, backup).await.ok_or(SnapshotAgentError::Interrupted)?
        })
    } else {
        // The lock needs consistent reads and a session in the local datacenter.
        let api = given.api(&["stale", "datacenter"])?;
        let daemon = daemon::run(&api, &backups);
        source.runtime.block_on(daemon).map(|()| 0)
    }
}

/// The result of `work`, or `None` if a signal ends the program first.
async fn until<T>(shutdown: &mut Shutdown, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        _ = shutdown.next() => None,
        result = work => Some(result),
    }
}
