//! What the clients of one block share: the ids that servers have chosen, and a guess at the state.
//!
//! The guess only steers requests to where they have an effect. No checker relies on it.

use std::collections::BTreeMap;

use uwasa_sim_engine::fact::api::{ApiCall, Data, Id, KEYS, Read, Reply, Request, Step};

#[derive(Default)]
pub(super) struct Namespace {
    /// The start of every key and name.
    pub(super) prefix: String,
    /// The last number of a value, session or query.
    pub(super) serial: u32,
    pub(super) uuids: BTreeMap<u32, String>,
    /// The nodes, sessions and queries that seem to exist.
    pub(super) live: Vec<Id>,
    /// The latest `ModifyIndex` of a row, and the one before.
    pub(super) indexes: BTreeMap<Id, [u64; 2]>,
    /// The session that has last held each key.
    pub(super) holders: [Option<u32>; KEYS.len()],
}

impl Namespace {
    pub(super) fn new(name: &str) -> Self {
        Self { prefix: format!("{name}.api."), ..Self::default() }
    }

    /// The id of a session or query. Number 0 stands for one that never existed.
    pub(super) fn uuid(&self, number: u32) -> &str {
        self.uuids.get(&number).map_or("00000000-0000-4000-8000-000000000000", String::as_str)
    }

    pub(super) fn learn(&mut self, call: &ApiCall) {
        let Some(reply) = call.reply().filter(|_| !call.is_stale()) else { return };
        match (&call.request, reply) {
            (Request::Remove(id), _) => self.forget(*id),
            (Request::Register { rows, .. }, Reply::Done(true)) => self.add(rows[0].0),
            (Request::CreateSession(number, _), Reply::Done(true)) => {
                self.add(Id::Session(*number))
            }
            (Request::CreateSession(_, session), _) => self.forget(Id::Node(session.node)),
            (Request::PutQuery { number, .. }, Reply::Done(true)) => self.add(Id::Query(*number)),
            (Request::Kv(Step::Lock(key, _, session)), Reply::Done(true)) => {
                self.holders[usize::from(*key)] = Some(*session);
            }
            (Request::Kv(Step::Lock(.., number)), Reply::Refused)
            | (Request::Renew(number) | Request::Read(Read::Session(number)), Reply::Rows(_)) => {
                self.forget(Id::Session(*number));
            }
            (Request::Read(Read::Sessions(None)), _) => {
                self.live.retain(|id| !matches!(id, Id::Session(_)))
            }
            (Request::Read(Read::Queries), _) => self.live.retain(|id| !matches!(id, Id::Query(_))),
            _ => {}
        }
        for row in reply.rows() {
            let known = self.indexes.entry(row.id).or_default();
            if known[0] != row.least_index() {
                *known = [row.least_index(), known[0]];
            }
            match (row.id, row.data) {
                (Id::Key(key), Data::Key(entry)) if entry.session.is_some() => {
                    self.holders[usize::from(key)] = entry.session;
                }
                (Id::Session(_) | Id::Query(_), _) => self.add(row.id),
                _ => {}
            }
        }
    }

    fn add(&mut self, id: Id) {
        self.forget(id);
        self.live.push(id);
    }

    fn forget(&mut self, id: Id) {
        self.live.retain(|it| *it != id);
    }
}
