//! Snapshots of the state store, for restarts, lagging followers and backups.

use std::io::{self, Write as _};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::acl::AclItem;
use super::ca::CaRow;
use super::checks::CheckRow;
use super::coordinates::CoordinateRow;
use super::key_tree::KeyTree;
use super::kv::Row;
use super::nodes::NodeRow;
use super::queries::QueryRow;
use super::restore::{Committed, Origin, Staged, origin};
use super::services::ServiceRow;
use super::sessions::SessionRow;
use super::{AutopilotRow, Store};
use crate::acl::{Authorizer, Resource};
use crate::entry::{
    self, CheckDefinition, EncodingError, Listeners, Membership, QueryOptions, Timing,
};
use crate::unpack::Reader;

/// Deepest accepted nesting. Real rows need a tenth of it.
const DEPTH_MAX: u16 = 100;

/// All tables after one log entry.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// The log index of that entry.
    pub index: u64,
    /// The cluster time at that entry.
    pub at: u64,
    /// The term of that entry.
    #[serde(default = "first_term")]
    pub term: u64,
    /// The Raft membership at that entry.
    #[serde(default)]
    pub servers: Membership,
    pub(super) keys: KeyTree<Row>,
    #[serde(rename = "resting")]
    pub(super) lock_delays: Vec<(Bytes, u64)>,
    pub sessions: Vec<SessionRow>,
    pub nodes: Vec<NodeRow>,
    pub services: Vec<ServiceRow>,
    pub checks: Vec<CheckRow>,
    pub coordinates: Vec<CoordinateRow>,
    pub queries: Vec<QueryRow>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub check_definitions: Vec<((String, String), CheckDefinition)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) query_options: Vec<(Uuid, QueryOptions)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) acls: Vec<AclItem>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<((String, String), Listeners)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) check_timings: Vec<((String, String), Timing)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) autopilot: Option<AutopilotRow>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) ca: Option<CaRow>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) restored: Option<Committed>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) staged: Option<Staged<Self>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) origins: Vec<Origin>,
}

/// Snapshots in the single-server format have no term.
fn first_term() -> u64 {
    1
}

impl Snapshot {
    /// A snapshot with a store's metadata but no rows.
    pub(super) fn none_of(store: &Store) -> Self {
        Self {
            index: store.index,
            at: store.at,
            restored: store.restores.last,
            ..Self::of(&Store::default())
        }
    }

    /// Adds a KV entry.
    pub fn add_key(&mut self, entry: (Bytes, Row)) {
        self.keys.extend([entry]);
    }

    /// Appends the rows of another chunk.
    pub fn join(&mut self, mut other: Self) {
        self.keys.append(other.keys);
        self.lock_delays.append(&mut other.lock_delays);
        self.sessions.append(&mut other.sessions);
        self.nodes.append(&mut other.nodes);
        self.services.append(&mut other.services);
        self.checks.append(&mut other.checks);
        self.coordinates.append(&mut other.coordinates);
        self.queries.append(&mut other.queries);
        self.check_definitions.append(&mut other.check_definitions);
        self.query_options.append(&mut other.query_options);
        self.acls.append(&mut other.acls);
        self.listeners.append(&mut other.listeners);
        self.check_timings.append(&mut other.check_timings);
        self.autopilot = other.autopilot.or(self.autopilot);
        self.ca = other.ca.or(self.ca.take());
        self.origins.append(&mut other.origins);
        match (&mut self.staged, other.staged) {
            (Some(staged), Some(more)) => staged.rows.join(*more.rows),
            (staged @ None, more) => *staged = more,
            (Some(_), None) => {}
        }
    }

    /// The highest of the snapshot's index and its rows' indexes.
    pub(super) fn highest_index(&self) -> u64 {
        let keys = self.keys.iter().map(|(_, row)| row.modify_index);
        keys.chain(self.sessions.iter().map(|row| row.create_index))
            .chain(self.nodes.iter().map(|row| row.modify_index))
            .chain(self.services.iter().map(|row| row.modify_index))
            .chain(self.checks.iter().map(|row| row.modify_index))
            .chain(self.queries.iter().map(|row| row.modify_index))
            .chain(self.acls.iter().map(AclItem::modify_index))
            .chain(self.autopilot.map(|row| row.modify_index))
            .chain(self.ca.iter().map(|row| row.modify_index))
            .fold(self.index, u64::max)
    }

    /// The empty snapshot from which all servers of a new cluster start.
    #[must_use]
    pub fn bootstrap(servers: Membership) -> Self {
        Self { index: 1, servers, ..Self::of(&Store::default()) }
    }

    /// A snapshot of a whole store, with term 1 and no membership.
    #[must_use]
    pub fn of(store: &Store) -> Self {
        Self {
            index: store.index,
            at: store.at,
            term: first_term(),
            servers: Membership::default(),
            keys: store.keys.rows.clone(),
            lock_delays: store
                .sessions
                .lock_delays()
                .map(|(key, until)| (key.clone(), until))
                .collect(),
            sessions: store.sessions.all().cloned().collect(),
            nodes: store.nodes.all().cloned().collect(),
            services: store.services.all().cloned().collect(),
            checks: store.checks.all().cloned().collect(),
            coordinates: store.coordinates.all().cloned().collect(),
            queries: store.queries.all().cloned().collect(),
            check_definitions: (*store.checks.definitions).clone().into_iter().collect(),
            query_options: (*store.queries.options).clone().into_iter().collect(),
            acls: store.acls.as_ref().map(|acls| acls.items()).unwrap_or_default(),
            listeners: (*store.services.listeners).clone().into_iter().collect(),
            check_timings: store.checks.timings.clone().into_iter().collect(),
            autopilot: store.autopilot(),
            ca: store.ca.as_deref().cloned(),
            restored: store.restores.last,
            origins: store.restores.origins.clone(),
            staged: store
                .restores
                .staged
                .as_ref()
                .map(|staged| staged.with(Self::of(&staged.rows))),
        }
    }

    /// A partial snapshot: these nodes with the services and checks that a caller may read.
    ///
    /// An agent compares its node with the catalog, so the right to write a node shows what is on it.
    pub(crate) fn of_nodes_for(store: &Store, names: &[String], caller: &Authorizer) -> Self {
        let mut snapshot = Self::none_of(store);
        for row in names.iter().filter_map(|name| store.nodes.get(name)) {
            let name = &row.node.name;
            if !caller.allows(Resource::Node.read(name)) {
                continue;
            }
            let owns = caller.grants(Resource::Node.write(name));
            let shows = |row: &&ServiceRow| {
                let right = Resource::Service.read(&row.service.name);
                owns && !caller.forbids(right) || caller.allows(right)
            };
            let checks = store.checks.of_node(name).filter(|row| {
                store.services.of_check(name, &row.check.service_id).as_ref().is_none_or(shows)
            });
            snapshot.nodes.push(row.clone());
            for row in store.services.of_node(name).filter(shows) {
                let keyed =
                    |it: &Listeners| ((row.node.clone(), row.service.id.clone()), it.clone());
                snapshot.listeners.extend(store.services.listeners(row).map(keyed));
                snapshot.services.push(row.clone());
            }
            for row in checks {
                let keyed = |it| ((row.node.clone(), row.check.id.clone()), it);
                snapshot.check_timings.extend(store.checks.timing(row).map(keyed));
                snapshot.checks.push(row.clone());
            }
        }
        snapshot
    }

    /// Builds a store at log index `index`. Snapshots hold no tombstones, so earlier deletes count as made at that
    /// index.
    #[must_use]
    pub fn store(self, index: u64) -> Store {
        let mut store = Store { index, at: self.at, ..Store::default() };
        store.restores.last = self.restored;
        store.load(self);
        store.loaded();
        store
    }

    /// Encodes the snapshot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        entry::encode(self, &mut bytes);
        bytes
    }

    /// Decodes a snapshot.
    ///
    /// # Errors
    /// [`EncodingError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, EncodingError> {
        entry::decode(bytes)
    }

    /// [`Self::encode`] as a stream.
    ///
    /// # Errors
    /// The writer's errors.
    pub fn write(&self, mut out: impl io::Write) -> io::Result<()> {
        self.write_to(&mut out)
    }

    /// Not generic, so that callers share one encoder.
    fn write_to(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let mut out = io::BufWriter::new(out);
        out.write_all(&[entry::FORMAT])?;
        rmp_serde::encode::write_named(&mut out, self).map_err(|error| match error {
            rmp_serde::encode::Error::InvalidValueWrite(error) => error.into(),
            error => io::Error::other(error),
        })?;
        out.into_inner()?;
        Ok(())
    }

    /// [`Self::decode`] from a stream.
    ///
    /// # Errors
    /// [`EncodingError`].
    pub fn read(mut input: impl io::Read) -> Result<Self, EncodingError> {
        Self::read_from(&mut input)
    }

    fn read_from(input: &mut dyn io::Read) -> Result<Self, EncodingError> {
        Self::deserialize(&mut deserializer(input)?)
            .map_err(|error| EncodingError::Damaged(error.to_string()))
    }
}

/// Checks the format version, and returns a deserializer for the value after it.
pub(super) fn deserializer(input: &mut dyn io::Read) -> Result<Reader<'_>, EncodingError> {
    let mut found = [0];
    input.read_exact(&mut found).map_err(|_| EncodingError::Empty)?;
    if found != [entry::FORMAT] {
        return Err(EncodingError::Format(found[0]));
    }
    Ok(Reader::streaming(input, DEPTH_MAX))
}

impl Store {
    /// A checksum of all that a snapshot of this store holds. Replicas at the same index have the same one, however they
    /// got there. It takes time in proportion to the size of the state.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let bytes = Snapshot::of(self).encode();
        (bytes.len() as u64) << 32 | u64::from(crc32fast::hash(&bytes))
    }

    /// Adds the rows of a snapshot, or of a chunk of one.
    pub(crate) fn load(&mut self, snapshot: Snapshot) {
        self.keys.load(snapshot.keys);
        self.sessions.load(snapshot.sessions, snapshot.lock_delays);
        self.nodes.load(snapshot.nodes);
        self.services.load(snapshot.services, snapshot.listeners);
        self.checks.load(snapshot.checks, snapshot.check_definitions);
        self.checks.timings.extend(snapshot.check_timings);
        self.coordinates.load(snapshot.coordinates);
        self.queries.load(snapshot.queries, snapshot.query_options);
        self.load_acls(snapshot.acls);
        self.autopilot = snapshot.autopilot.map(Into::into).or(self.autopilot.take());
        self.ca = snapshot.ca.map(Into::into).or(self.ca.take());
        origin::append(&mut self.restores.origins, snapshot.origins);
        if let Some(more) = snapshot.staged {
            let staged = self.restores.staged.get_or_insert_with(|| more.with(Self::default()));
            staged.rows.load(*more.rows);
        }
    }

    /// Finishes loading. Snapshots hold no tombstones, so everything counts as changed at the current index.
    pub(crate) fn loaded(&mut self) {
        let index = self.modify_index();
        self.keys.loaded_at(index);
        self.sessions.loaded_at(index);
        self.nodes.loaded_at(index);
        self.services.loaded_at(index);
        self.checks.loaded_at(index);
        self.coordinates.loaded_at(index);
        self.queries.loaded_at(index);
        self.acls_loaded_at(index);
        self.date_origins();
        self.journal = super::journal::Journal::since(index);
        self.lineage = super::version::Lineage::default();
    }
}
