//! Everything that happens in a run, in order of time. The threads of the router and of the agents' logs write here too.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use uwasa_core::event::UserEvent;
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_base::NodeSet;
use uwasa_sim_engine::fact::{HostState, ServerFact};
use uwasa_sim_scenario::{FaultKind, NodeIndex};

/// What happens at a host. Facts about the whole run have host 0.
#[derive(Clone, Debug)]
pub(crate) enum Fact {
    Host(HostState),
    Started {
        life: u32,
    },
    /// It crashes, exits or begins to leave.
    Departed(MemberState),
    /// It is killed for a restart.
    Killed,
    Disturbed,
    FaultBegan(u32, FaultKind),
    FaultEnded(u32),
    /// Its agent gives a member this status.
    Member(NodeIndex, Option<MemberStatus>),
    EventIssued {
        name: String,
        payload: Vec<u8>,
        is_coalesced: bool,
    },
    EventDelivered(UserEvent),
    /// Queries are numbered in the order of these facts.
    QueryIssued {
        work: u32,
        name: String,
        audience: NodeSet,
    },
    /// A query appears in the event stream of its agent.
    QueryDelivered {
        ltime: u64,
        name: String,
        payload: Vec<u8>,
    },
    QueryReply {
        query: u32,
        from: String,
        is_ack: bool,
    },
    QueryDone {
        query: u32,
        is_refused: bool,
    },
    Server(ServerFact),
    /// A lookup was answered. The text describes an instance in the answer that was never registered like that.
    Answered {
        invented: Option<String>,
    },
    Traffic {
        bytes: usize,
        datagrams: u64,
    },
}

pub(crate) type Entry = (Instant, NodeIndex, Fact);

struct Pages {
    /// When the step that is being taken was due.
    due: Option<Instant>,
    entries: Vec<Entry>,
    /// For each host, the process whose log counts, and the members that it has reported as alive.
    views: Vec<(Option<u32>, NodeSet)>,
}

pub(crate) struct Journal(Mutex<Pages>);

/// A panic ends the run anyway, so a poisoned lock is no error of its own.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Journal {
    pub(crate) fn new(hosts: usize) -> Self {
        Self(Mutex::new(Pages {
            entries: Vec::new(),
            due: None,
            views: vec![(None, NodeSet::new(hosts)); hosts],
        }))
    }

    pub(crate) fn add(&self, host: NodeIndex, fact: Fact) {
        let mut pages = lock(&self.0);
        let hosts = pages.views.len();
        if let Fact::Started { life } = fact {
            pages.views[host as usize] = (Some(life), NodeSet::new(hosts));
        } else if matches!(fact, Fact::Host(HostState::Off | HostState::Down)) {
            pages.views[host as usize].0 = None;
        }
        let last = pages.entries.last().map(|it| it.0);
        let at = pages.due.map_or_else(Instant::now, |due| last.map_or(due, |it| it.max(due)));
        pages.entries.push((at, host, fact));
    }

    /// Dates the facts of a fault at the time that the scenario gives it. Otherwise the judge would take the moment between that
    /// time and the real fault for a recovery.
    pub(crate) fn dated<T>(&self, due: Instant, step: impl FnOnce() -> T) -> T {
        lock(&self.0).due = Some(due);
        let result = step();
        lock(&self.0).due = None;
        result
    }

    /// Adds a member event, unless it comes from a process that has been killed meanwhile.
    pub(crate) fn add_member(
        &self,
        (host, life): (NodeIndex, u32),
        member: NodeIndex,
        status: Option<MemberStatus>,
    ) {
        let mut pages = lock(&self.0);
        let (current, alive) = &mut pages.views[host as usize];
        if *current == Some(life) {
            alive.set(member, status == Some(MemberStatus::Alive));
            pages.entries.push((Instant::now(), host, Fact::Member(member, status)));
        }
    }

    /// How many members the agent of a host has reported as alive, itself included.
    pub(crate) fn members_seen(&self, host: NodeIndex) -> u32 {
        lock(&self.0).views[host as usize].1.len()
    }

    pub(crate) fn take(&self) -> Vec<Entry> {
        std::mem::take(&mut lock(&self.0).entries)
    }
}
