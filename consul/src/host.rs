//! All that one agent is made of, and the task that looks after its services and checks.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant as Clock};

use bytes::Bytes;
use tokio::sync::{Notify, watch};
use uwasa_agent::log::Log;
use uwasa_agent::metrics::Telemetry;
use uwasa_agent::task;
use uwasa_catalog::entry::{Change, Deregistration, Registration};
use uwasa_catalog::http::Facts;
use uwasa_catalog::local::Local;
use uwasa_catalog::store::Store;
use uwasa_core::time::Instant;

use crate::config::Config;
use crate::events::Events;
use crate::gossip::{Rings, Who};
use crate::kept::Kept;
use crate::life::LogHandle;
use crate::server::{Server, Turn, What, is_silence};
use crate::tls::Tls;
use crate::{checks, members};

/// How often all that the servers know of this host is compared with what it knows itself.
const COMPARE: Duration = Duration::from_secs(60);
/// How often a client looks at other hosts that its checks follow.
const LOOK: Duration = Duration::from_secs(2);
/// How long a server that leaves waits until the others have let it go.
const RELEASE: Duration = Duration::from_secs(5);
/// The pause after the servers could not be told.
const AGAIN: Duration = Duration::from_secs(3);

/// One agent.
pub(crate) struct Host {
    pub(crate) config: Config,
    pub(crate) who: Who,
    pub(crate) facts: Facts,
    pub(crate) server: Server,
    pub(crate) tls: Tls,
    pub(crate) rings: Rings,
    pub(crate) events: Events,
    pub(crate) log: Log,
    /// The file of the log, if it has one.
    pub(crate) log_file: Option<LogHandle>,
    pub(crate) telemetry: Telemetry,
    pub(crate) kept: Option<Kept>,
    pub(crate) local: Mutex<Local>,
    /// Moves whenever services or checks of this host may have changed.
    pub(crate) version: watch::Sender<u64>,
    /// Checks may be due.
    pub(crate) work: Notify,
    /// The servers have something to hear of this host.
    pub(crate) news: Notify,
    /// Somebody asked for the configuration to be read again.
    pub(crate) reloads: tokio::sync::mpsc::Sender<tokio::sync::oneshot::Sender<Result<(), String>>>,
    /// Something went wrong after which the agent is of no use.
    pub(crate) fails: tokio::sync::mpsc::Sender<String>,
    /// Somebody asked for the end of the agent.
    pub(crate) end: Notify,
    pub(crate) origin: Clock,
    /// When it began.
    pub(crate) started: std::time::SystemTime,
}

impl Host {
    /// The time as pure parts count it.
    pub(crate) fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    /// Looks at the services and checks of this host, or changes them.
    pub(crate) fn with_local<T>(&self, call: impl FnOnce(&mut Local, Instant) -> T) -> T {
        let (done, has_moved) = self.settle(call);
        if has_moved {
            self.work.notify_one();
        }
        done
    }

    /// As [`Self::with_local`], for the one that waits for work. Returns whether something may have changed.
    fn settle<T>(&self, call: impl FnOnce(&mut Local, Instant) -> T) -> (T, bool) {
        let (done, unsaved, has_moved) = {
            let mut local = self.local.lock().unwrap_or_else(PoisonError::into_inner);
            let done = call(&mut local, self.now());
            let items = local.take_unsaved();
            let unsaved: Vec<_> = self
                .kept
                .iter()
                .flat_map(|kept| items.iter().map(|item| kept.page(&local, item, self.now())))
                .collect();
            let has_moved = !items.is_empty() || local.has_news();
            if has_moved {
                self.version.send_modify(|version| *version += 1);
                self.news.notify_one();
            }
            (done, unsaved, has_moved)
        };
        if let Some(kept) = &self.kept {
            unsaved.into_iter().for_each(|page| kept.write(page));
        }
        (done, has_moved)
    }

    /// Starts the tasks that run checks and keep the servers informed. Checks run whether a server listens or not.
    pub(crate) fn keep(self: &Arc<Self>) {
        let host = Arc::clone(self);
        task::spawn(async move {
            loop {
                let ((runs, deadline), _) = host.settle(|local, now| {
                    (local.timeout(&host.server.store(), now), local.deadline())
                });
                for run in runs {
                    checks::start(Arc::clone(&host), run);
                }
                let left = Duration::from_nanos(deadline.nanos_since(host.now()));
                // Whatever it waited for has come, or time has.
                let _ = tokio::time::timeout(left.min(COMPARE), host.work.notified()).await;
            }
        });
        let host = Arc::clone(self);
        task::spawn(async move {
            let mut compare = tokio::time::Instant::now();
            loop {
                let now = tokio::time::Instant::now();
                let is_whole = now >= compare;
                if let Err(error) = host.tell_servers(is_whole).await {
                    if host.server.knows_servers() {
                        tracing::warn!(target: "agent", "the catalog lags behind: {error}");
                    } else {
                        tracing::warn!(
                            target: "agent",
                            "no server is known, and nobody hears of the services here: name one in retry_join"
                        );
                    }
                    compare = now;
                    tokio::time::sleep(AGAIN).await;
                    continue;
                }
                if is_whole {
                    compare = now + COMPARE;
                }
                let sees_others =
                    !host.server.serves() && host.with_local(|local, _| local.follows().len() > 1);
                let look = if sees_others { now + LOOK } else { compare };
                tokio::select! {
                    () = tokio::time::sleep_until(look.min(compare)) => {}
                    () = host.news.notified() => {}
                    // It may have lost all that it knew of this host.
                    () = host.server.met() => compare = now,
                }
            }
        });
    }

    /// Brings what the servers know of this host up to date; `is_whole`: not only what has changed here.
    async fn tell_servers(&self, is_whole: bool) -> Result<(), String> {
        let nodes = self.with_local(|local, _| local.follows());
        let store = self.server.look_at(&nodes).await?;
        if let Some(own) = members::own_news(self, &store).await? {
            self.server.have_changed(own).await?;
        }
        let changes = self.with_local(|local, _| {
            // With news of its own it cannot tell who has made a difference.
            let is_calm = !local.has_news();
            if is_whole {
                local.compare_all(&store);
            }
            let changes = local.take_news(&store);
            changes.iter().filter(|_| is_calm).for_each(|change| tell_undone(change, &store));
            changes
        });
        let mut changes = changes.into_iter();
        while let Some(change) = changes.next() {
            match self.server.have_changed(change.clone()).await {
                Err(error) if is_silence(&error) => {
                    self.with_local(|local, _| {
                        [change]
                            .into_iter()
                            .chain(changes)
                            .for_each(|change| local.untold(&change));
                    });
                    return Err(error);
                }
                Err(error) => {
                    tracing::warn!(target: "agent", "the catalog refused a service or check of this host: {error}");
                }
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// Leaves the cluster. A server that leads hands over first.
    ///
    /// # Errors
    /// Gossip does not end.
    pub(crate) async fn leave(&self) -> Result<(), String> {
        self.server.hand_over().await;
        for ring in self.rings.wan.iter().chain([&self.rings.lan]) {
            ring.leave().await.map_err(|error| error.to_string())?;
        }
        if self.server.serves() {
            // A server that is gone and still counted would be missed in the next vote.
            let _ = tokio::time::timeout(RELEASE, self.be_released()).await;
        }
        Ok(())
    }

    /// Waits until the others count on this server no longer.
    async fn be_released(&self) {
        let servers = || What::Http {
            method: "GET".to_owned(),
            target: "/v1/operator/raft/configuration".to_owned(),
            body: Bytes::new(),
            facts: self.facts.clone(),
        };
        while let Ok(Turn::There(said)) = self.server.search().next(servers, true).await {
            let known = said.into_response();
            let text = String::from_utf8_lossy(&known.body);
            if known.status == 200 && !text.contains(&self.who.id) {
                return;
            }
            tokio::time::sleep(RELEASE / 50).await;
        }
    }
}

/// Whoever has edited the catalog behind the back of this agent finds in its log where the edit went.
fn tell_undone(change: &Change, store: &Store) {
    let (node, id, what) =
        if let Change::Register(Registration { node, service, checks, .. }) = change {
            // New output of a check is no edit.
            let edited = checks.iter().find(|check| {
                store
                    .checks()
                    .get(&node.name, &check.id)
                    .is_none_or(|row| row.check.status != check.status)
            });
            let id = service.as_ref().map(|service| &service.id).or(edited.map(|check| &check.id));
            (&node.name, id, "restores")
        } else if let Change::Deregister(Deregistration { node, service_id, check_id }) = change {
            (node, service_id.as_ref().or(check_id.as_ref()), "removes")
        } else {
            return;
        };
    if let Some(id) = id {
        tracing::info!(target: "agent", "agent {node} {what} {id} in the catalog: services and checks of its node are changed at the agent");
    }
}
