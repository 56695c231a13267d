//! Follows each lock from both sides: what its holder believes, and what the servers decide.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Nanos, NodeIndex, Servers};

use crate::fact::{LockLoss, LockStep, Moment, ServerFact, SessionEnd};
use crate::results::metrics::impact::{HolderStop, LostLock, SessionCause};

/// A client that works under a lock.
#[derive(Debug)]
struct Tenure {
    host: NodeIndex,
    acquired: u64,
    /// Its position in [`Locks::lost`], once the lock is lost.
    loss: Option<usize>,
}

#[derive(Debug)]
pub(super) struct Locks {
    keys: Vec<String>,
    zone_of: Vec<u16>,
    /// The lock delay of each client.
    delays: Vec<Nanos>,
    /// By key and client.
    working: BTreeMap<(u32, u32), Tenure>,
    /// For each key, the client and the position in `lost` of the losses since it was last acquired.
    vacant: BTreeMap<u32, Vec<(u32, usize)>>,
    lost: Vec<LostLock>,
    /// Whether any client has acquired any lock.
    pub(super) was_acquired: bool,
}

impl Locks {
    pub(super) fn new(plan: &Servers, zone_of: Vec<u16>) -> Self {
        let delays = plan.clients.iter().flat_map(|it| it.on.iter().map(|_| it.session.lock_delay));
        Self {
            keys: plan.keys.clone(),
            zone_of,
            delays: delays.collect(),
            working: BTreeMap::new(),
            vacant: BTreeMap::new(),
            lost: Vec::new(),
            was_acquired: false,
        }
    }

    pub(super) fn observe(&mut self, Moment { at, node }: Moment, fact: &ServerFact) {
        let at = at / 1_000;
        if let ServerFact::Lock { client, key, step } = fact {
            self.step((*key, *client), step, at, node);
        } else if let ServerFact::SessionEnded { client, key, held: true, cause } = fact {
            self.lose((*key, *client), at);
            let losses = self.vacant.get(key).into_iter().flatten();
            for (_, index) in losses.filter(|(holder, _)| holder == client) {
                self.lost[*index].session_ended.get_or_insert_with(|| (at, cause.into()));
            }
        } else if let ServerFact::LockHolder { key, client } = fact {
            // A restore takes a lock away without ending a session.
            let working = self.working.range((*key, 0)..=(*key, u32::MAX)).map(|(id, _)| *id);
            for id in working.filter(|id| Some(id.1) != *client).collect::<Vec<_>>() {
                self.lose(id, at);
            }
        }
    }

    fn step(&mut self, id: (u32, u32), step: &LockStep, at: u64, host: NodeIndex) {
        let stop = match step {
            LockStep::Waiting => return,
            LockStep::Acquired => {
                self.was_acquired = true;
                for (_, index) in self.vacant.remove(&id.0).unwrap_or_default() {
                    self.lost[index].next = Some((at, host));
                }
                self.working.insert(id, Tenure { host, acquired: at, loss: None });
                return;
            }
            LockStep::Released => HolderStop::Finished,
            LockStep::Lost(loss) => {
                self.lose(id, at);
                loss.into()
            }
        };
        if let Some(index) = self.working.remove(&id).and_then(|tenure| tenure.loss) {
            self.lost[index].stopped = Some((at, stop));
        }
    }

    /// Records the loss of a lock, unless the client does not work under it or has already lost it.
    fn lose(&mut self, (key, client): (u32, u32), at: u64) {
        let Some(tenure) = self.working.get_mut(&(key, client)).filter(|it| it.loss.is_none())
        else {
            return;
        };
        tenure.loss = Some(self.lost.len());
        self.vacant.entry(key).or_default().push((client, self.lost.len()));
        self.lost.push(LostLock {
            key: self.keys[key as usize].clone(),
            host: tenure.host,
            zone: self.zone_of[tenure.host as usize],
            acquired: tenure.acquired,
            at,
            stopped: None,
            session_ended: None,
            lock_delay: self.delays[client as usize] / 1_000,
            next: None,
            handover: 0,
        });
    }

    pub(super) fn finish(mut self, now: Nanos) -> Vec<LostLock> {
        for lock in &mut self.lost {
            lock.handover = lock.next.map_or(now / 1_000, |(at, _)| at) - lock.at;
        }
        self.lost
    }
}

impl From<&LockLoss> for HolderStop {
    fn from(loss: &LockLoss) -> Self {
        match loss {
            LockLoss::Revoked => Self::Revoked,
            LockLoss::MonitorFailed(error) => Self::MonitorFailed(error.clone()),
            LockLoss::NotRenewed => Self::NotRenewed,
            LockLoss::NoAgent => Self::NoAgent,
            LockLoss::HostOff => Self::HostOff,
        }
    }
}

impl From<&SessionEnd> for SessionCause {
    fn from(end: &SessionEnd) -> Self {
        match end {
            SessionEnd::Expired => Self::Expired,
            SessionEnd::NodeGone => Self::NodeGone,
            SessionEnd::CheckRemoved(check) => Self::CheckRemoved(check.clone()),
            SessionEnd::CheckCritical(check) => Self::CheckCritical(check.clone()),
            SessionEnd::Destroyed => Self::Destroyed,
        }
    }
}
