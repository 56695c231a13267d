//! A running agent: what its tasks share, and the I/O behind the sans-IO agent's checks, local state and gossip.

mod checks;
pub(crate) mod doctor;
pub(crate) mod events;
pub(crate) mod keyring;
mod login;
pub(crate) mod members;
mod persist;
pub(crate) mod relay;
mod report_order;
pub(crate) mod tokens;
pub(crate) mod wan;

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::{Notify, RwLock, mpsc};
use uwasa_agent::agent::AgentError;
use uwasa_agent::log::Log;
use uwasa_agent::metrics::Telemetry;
use uwasa_agent::task;
use uwasa_consul_core::action::Action;
use uwasa_consul_core::agent::Input;
use uwasa_consul_core::http::{LocalCall, RequestContext, Response};
use uwasa_consul_core::local::{Caller, EditError, Local};
use uwasa_consul_core::request_log::{Refusals, Registrations};
use uwasa_core::time::Instant;

use crate::config::Config;
use crate::driver::{Driver, Effect, Leaving};
use crate::gossip::{GossipPools, NodeIdentity};
use crate::logging;
use crate::tls::Tls;
use events::Events;
pub(crate) use persist::Persistence;

/// Why a reload changed nothing. The cause may lie in any layer, also above this one.
pub(crate) type ReloadError = Box<dyn std::error::Error + Send + Sync>;

/// The shared state of a running agent.
pub(crate) struct RunningAgent {
    pub(crate) config: Config,
    pub(crate) identity: NodeIdentity,
    pub(crate) context: RequestContext,
    pub(crate) driver: Driver,
    pub(crate) tls: Tls,
    pub(crate) tokens: tokens::Tokens,
    /// The DNS server, once it runs.
    pub(crate) dns: OnceLock<Arc<crate::dns::Dns>>,
    pub(crate) gossip: GossipPools,
    pub(crate) events: Events,
    pub(crate) log: Log,
    /// The log file, if one is configured.
    pub(crate) log_file: Option<logging::Handle>,
    /// What the log needs to leave out repeated requests.
    pub(crate) registrations: Mutex<Registrations>,
    pub(crate) refusals: Mutex<Refusals>,
    pub(crate) telemetry: Telemetry,
    /// `None`: there is no data directory.
    pub(crate) persistence: Option<Persistence>,
    /// Why the last attempt to join the LAN pool has failed, as the log has told it.
    pub(crate) join_error: Mutex<Option<String>>,
    /// Notified when the members are to be read from gossip.
    pub(crate) scan_due: Notify,
    /// Every report of the LAN pool's members passes through this.
    pub(crate) lan_reports: report_order::ReportOrder,
    /// The same for the WAN pool.
    pub(crate) wan_reports: report_order::ReportOrder,
    /// Requests to reload the configuration.
    pub(crate) reloads: mpsc::Sender<tokio::sync::oneshot::Sender<Result<(), ReloadError>>>,
    /// Notified when a shutdown is requested.
    pub(crate) shutdown: Notify,
    /// Read-locked by HTTP connections, so that the process outlives their responses.
    pub(crate) exit: Arc<RwLock<()>>,
}

impl RunningAgent {
    /// Whether this agent's DNS leaves out the instances that have a warning.
    pub(crate) fn is_dns_only_passing(&self) -> bool {
        self.dns.get().map_or(self.config.dns.only_passing, |dns| dns.is_only_passing())
    }

    /// Reads or changes the local state.
    pub(crate) fn with_local<T>(&self, call: impl FnOnce(&mut Local, Instant) -> T) -> T {
        self.driver.with(|agent, now| agent.with_local(now, |local| call(local, now)))
    }

    /// Answers a request about the services and checks of this agent. A registration, a deregistration or a change of
    /// maintenance takes effect once it is on disk; a TTL report takes effect at once. The response waits for the catalog.
    /// `log` is told of a change before that wait.
    pub(crate) async fn answer_local(
        &self,
        caller: Caller,
        call: LocalCall,
        log: impl FnOnce(Option<Action>),
    ) -> Response {
        let call = |local: &mut Local, now| local.as_caller(caller, |local| call(local, now));
        let Some(persistence) = &self.persistence else {
            let ((response, action), push) =
                self.driver.edit_local(|local, now| (call(local, now), local.take_action()));
            log(action);
            push.ended().await;
            return response;
        };
        let ((response, edit, has_changed), push) = self.driver.edit_local(|local, now| {
            let before = local.revision();
            let (response, edit) = local.stage(|local| call(local, now));
            (response, edit, local.revision() != before)
        });
        if let Some(edit) = edit {
            match persistence.commit(edit).await {
                Ok((push, action)) => {
                    log(action);
                    push.ended().await;
                }
                Err(persist::Error::Edit(EditError::Denied(denied))) => return denied.into(),
                Err(error) => return Response::text(500, error.to_string()),
            }
        } else if has_changed {
            persistence.flush().await;
        }
        push.ended().await;
        response
    }

    pub(crate) fn registrations(&self) -> MutexGuard<'_, Registrations> {
        self.registrations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs the number of the refusals that have got no line of their own.
    pub(crate) fn sum_up_refusals(&self) {
        let lines = self.refusals().sum_up();
        for (line, sender) in lines {
            line.log(&sender);
        }
    }

    /// Waits, for a limited time, until the local state is on disk.
    pub(crate) async fn flush(&self) {
        if let Some(persistence) = &self.persistence {
            persistence.flush().await;
        }
    }

    /// Starts the agent's periodic work, and the task that carries out its effects.
    pub(crate) fn start(self: &Arc<Self>, mut effects: mpsc::UnboundedReceiver<Effect>) {
        self.driver.with(|agent, now| agent.start(now));
        let agent = Arc::clone(self);
        task::spawn(async move {
            while let Some(effect) = effects.recv().await {
                match (effect, &agent.persistence) {
                    (Effect::Check(job), _) => checks::start(Arc::clone(&agent), *job),
                    (Effect::ReadCoordinate, _) => {
                        task::spawn(members::read_coordinate(Arc::clone(&agent)));
                    }
                    (Effect::JoinWan(addr), _) => {
                        if let Some(pool) = agent.gossip.wan() {
                            task::spawn(
                                async move { pool.try_join(&[addr.to_string()], false).await },
                            );
                        }
                    }
                    (Effect::ReadBootstrapReset(id), _) => {
                        task::spawn(tokens::read_bootstrap_reset(Arc::clone(&agent), id));
                    }
                    (Effect::Login(job), _) => {
                        drop(task::spawn(login::run(Arc::clone(&agent), *job)))
                    }
                    (Effect::ReadMembers, _) => agent.scan_due.notify_one(),
                    (Effect::Unsaved, Some(persistence)) => persistence.wake(),
                    (Effect::Unsaved, None) => {
                        drop(agent.with_local(|local, _| local.take_unsaved()))
                    }
                }
            }
        });
    }

    /// Leaves the cluster gracefully.
    ///
    /// # Errors
    /// Leaving the LAN pool failed.
    pub(crate) async fn leave(&self) -> Result<(), AgentError> {
        self.driver.handle(Input::Leave);
        self.driver.leaving(Leaving::Gossip).await;
        let wan = async {
            if let Some(pool) = self.gossip.wan() {
                wan::announce_leave(&pool).await;
            }
        };
        let lan = async {
            self.gossip.lan.leave().await?;
            self.driver.handle(Input::GossipLeft);
            self.driver.leaving(Leaving::Done).await;
            Ok(())
        };
        tokio::join!(wan, lan).1
    }
}
