//! Who works under which lock, and why too many do. The checker `one_holder` and the report share this account.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uwasa_sim_scenario::{Nanos, NodeIndex, Servers, Verb};

use crate::fact::{HostState, Moment, ServerFact, SessionEnd};

/// Why the manual does not promise that a holder has stopped before the next one begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    Paused,
    ShortLockDelay,
    SemaphoreSessionEnded,
    Clock,
    Replaced,
}

impl Cause {
    pub const fn words(self) -> &'static str {
        match self {
            Self::Paused => "a paused holder",
            Self::ShortLockDelay => {
                "a session that ended with its node, and a lock delay below the TTL"
            }
            Self::SemaphoreSessionEnded => {
                "a session that ended with its node; semaphores have no lock delay"
            }
            Self::Clock => super::excuses::WRONG_CLOCK,
            Self::Replaced => "a restore or another cluster",
        }
    }
}

/// What the facts about locks do not tell.
pub trait Circumstances {
    /// Whether another state store than the present one may have answered a request that began then.
    fn is_replaced(&self, began: Nanos) -> bool;
    /// Whether the clock of a server has been wrong since then. Applications always have the true time.
    fn has_wrong_clock(&self, since: Nanos) -> bool;
}

/// A client, and its latest session.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contender {
    pub host: NodeIndex,
    ttl: Nanos,
    lock_delay: Nanos,
    asked: Nanos,
    /// When it began to work.
    pub since: Nanos,
    /// A TTL after its last renewal.
    pub until: Nanos,
    /// When the session left the state store.
    pub gone: Option<Nanos>,
    has_expired: bool,
}

#[derive(Debug)]
pub struct Holders {
    limits: BTreeMap<u32, u32>,
    clients: Vec<Contender>,
    /// By lock and client.
    working: BTreeSet<(u32, u32)>,
    /// When the last pause of a host ends.
    paused_until: BTreeMap<NodeIndex, Nanos>,
}

impl Holders {
    pub fn new(plan: &Servers) -> Self {
        let clients = plan.clients.iter().flat_map(|group| {
            let ttl = if let Verb::Lock { ttl, .. } = group.verb { ttl } else { 0 };
            let lock_delay = group.session.lock_delay;
            group.on.iter().map(move |&host| Contender {
                host,
                ttl,
                lock_delay,
                ..Contender::default()
            })
        });
        let (working, paused_until) = Default::default();
        Self { limits: plan.holders.clone(), clients: clients.collect(), working, paused_until }
    }

    /// Returns the lock under which a client has begun or stopped to work.
    pub fn observe(&mut self, Moment { at, node }: Moment, fact: &ServerFact) -> Option<u32> {
        match *fact {
            ServerFact::Host(HostState::Paused) => _ = self.paused_until.insert(node, Nanos::MAX),
            ServerFact::Host(_) => {
                _ = self.paused_until.entry(node).and_modify(|end| *end = at.min(*end))
            }
            ServerFact::LockSessionAsked { client } => {
                let it = &mut self.clients[client as usize];
                (it.asked, it.gone) = (at, None);
            }
            ServerFact::LockSessionGone { client } => self.clients[client as usize].gone = Some(at),
            ServerFact::SessionEnded { client, key, held: true, cause: SessionEnd::Expired } => {
                self.clients[client as usize].has_expired |= self.working.contains(&(key, client));
            }
            ServerFact::Holds(claim) => {
                let it = &mut self.clients[claim.client as usize];
                it.until = claim.until;
                if self.working.insert((claim.key, claim.client)) {
                    (it.since, it.has_expired) = (at, false);
                    return Some(claim.key);
                }
            }
            ServerFact::Lets(claim) => {
                return self.working.remove(&(claim.key, claim.client)).then_some(claim.key);
            }
            _ => {}
        }
        None
    }

    pub fn limit(&self, lock: u32) -> usize {
        self.limits[&lock] as usize
    }

    pub fn workers(&self, lock: u32) -> impl Iterator<Item = &Contender> {
        self.working.range((lock, 0)..=(lock, u32::MAX)).map(|(_, it)| &self.clients[*it as usize])
    }

    pub fn is_paused(&self, worker: &Contender, at: Nanos) -> bool {
        self.paused_until.get(&worker.host).is_some_and(|end| at <= *end)
    }

    /// Why another client may take the place of this worker now.
    pub fn cause(
        &self,
        lock: u32,
        worker: &Contender,
        at: Nanos,
        around: &dyn Circumstances,
    ) -> Option<Cause> {
        if around.is_replaced(worker.asked) {
            return Some(Cause::Replaced);
        }
        worker.gone?;
        let (is_mutex, renewed) = (self.limit(lock) == 1, worker.until.saturating_sub(worker.ttl));
        // The session was alive when it was renewed, so its lock delay began later.
        let is_delayed = is_mutex && at < renewed + worker.lock_delay;
        if at < worker.until && !worker.has_expired && !is_delayed {
            Some(if is_mutex { Cause::ShortLockDelay } else { Cause::SemaphoreSessionEnded })
        } else if at >= worker.until && self.is_paused(worker, at) {
            Some(Cause::Paused)
        } else {
            // The leader may have decided to end it just before that renewal.
            around.has_wrong_clock(renewed.saturating_sub(worker.ttl / 2)).then_some(Cause::Clock)
        }
    }

    /// Whether more clients work under a lock than the manual allows.
    pub fn is_broken(&self, lock: u32, at: Nanos, around: &dyn Circumstances) -> bool {
        self.workers(lock).filter(|it| self.cause(lock, it, at, around).is_none()).count()
            > self.limit(lock)
    }
}
