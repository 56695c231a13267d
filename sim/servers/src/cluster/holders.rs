//! The locks and the sessions of lock clients, as the state store has them.

use std::collections::BTreeMap;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_consul_core::store::Store;
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_engine::fact::{ServerFact, SessionEnd};
use uwasa_sim_scenario::{NodeIndex, Servers};

use super::Facts;
use super::ledger::stored_key;

/// The entry `PREFIX/.lock`.
#[derive(Default)]
struct Entry {
    key: String,
    /// The holder of a mutex.
    session: Option<Uuid>,
    /// The last session that ended while it held the lock. The state may be observed before the leader tells the cause.
    ended: Option<Uuid>,
    /// It names the holders of a semaphore.
    value: Bytes,
}

#[derive(Default)]
pub(super) struct Holders {
    /// By the position of the lock in the plan's keys.
    entries: BTreeMap<u32, Entry>,
    /// The client and the lock of each session that its client knows of.
    sessions: BTreeMap<Uuid, (u32, u32)>,
    /// The latest session of each client, while it exists.
    living: BTreeMap<u32, Uuid>,
}

/// The KV prefix of the lock with this name.
pub(super) fn prefix(name: &str) -> String {
    let key = stored_key(name);
    key.strip_suffix('/').map_or_else(|| key.clone(), |start| format!("{start}%2F"))
}

impl Holders {
    pub(super) fn new(plan: &Servers) -> Self {
        let entry = |lock: &u32| {
            let key = format!("{}/.lock", prefix(&plan.keys[*lock as usize]));
            (*lock, Entry { key, ..Entry::default() })
        };
        Self { entries: plan.holders.keys().map(entry).collect_tree(), ..Self::default() }
    }

    /// Reports what has changed in a state that this server is the first to have.
    pub(super) fn apply(&mut self, server: NodeIndex, store: &Store, facts: &mut Facts) {
        for (key, entry) in &mut self.entries {
            let row = store.keys().get(entry.key.as_bytes());
            let session = row.and_then(|row| row.session);
            entry.value = row.map(|row| row.value.clone()).unwrap_or_default();
            entry.ended =
                entry.session.filter(|id| store.sessions().get(*id).is_none()).or(entry.ended);
            if std::mem::replace(&mut entry.session, session) != session {
                let client =
                    session.and_then(|id| self.sessions.get(&id)).map(|(client, _)| *client);
                facts.emit(server, ServerFact::LockHolder { key: *key, client });
            }
        }
        self.living.retain(|client, session| {
            let exists = store.sessions().get(*session).is_some();
            if !exists {
                facts.emit(server, ServerFact::LockSessionGone { client: *client });
            }
            exists
        });
    }

    /// A client asks for a new session, so its last one no longer matters.
    pub(super) fn forget(&mut self, client: u32) {
        self.living.remove(&client);
    }

    pub(super) fn begin_session(&mut self, session: Uuid, client: u32, key: u32) {
        self.sessions.insert(session, (client, key));
        self.living.insert(client, session);
    }

    pub(super) fn end_session(
        &self,
        leader: NodeIndex,
        session: Uuid,
        cause: SessionEnd,
        facts: &mut Facts,
    ) {
        let Some(&(client, key)) = self.sessions.get(&session) else { return };
        let entry = &self.entries[&key];
        // A client may have a slot again while its former session is still listed.
        let has_slot = self.living.get(&client).is_none_or(|latest| *latest == session)
            && String::from_utf8_lossy(&entry.value).contains(&session.to_string());
        let held = has_slot || [entry.session, entry.ended].contains(&Some(session));
        facts.emit(leader, ServerFact::SessionEnded { client, key, held, cause });
    }
}
