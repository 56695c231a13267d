//! Extracts: partial stores that travel whole, for the cached reads that have no delta subject.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uwasa_core::coordinate::DIMENSIONS;

use super::delta::Position;
use super::{CheckRow, CoordinateRow, ServiceRow, Snapshot, Store, Topic};
use crate::entry::{Coordinate, EncodingError};

/// The name by which reads of an extract are sorted. An extract holds only the order of its nodes, because the caller may have no
/// right to read the node that it has named.
pub const ORIGIN: &str = "\0origin";

/// Rows from which an extract is made. Names of services and nodes are folded.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum RowSet {
    /// The instances of a service, with their nodes and checks.
    Service(String),
    /// The row of one node.
    Node(String),
    /// A node, by name or id, with its services and checks.
    Host(String),
    Nodes,
    /// All instances with their nodes.
    Instances,
    /// The checks with a status, or with `any`, and the nodes and instances to which they apply.
    Checks(String),
    /// The nodes and instances at an address.
    Address(IpAddr),
    /// The instances that a prepared query selects.
    Query(String),
    Coordinates,
}

impl RowSet {
    pub(crate) fn topics(&self) -> Vec<Topic> {
        match self {
            Self::Service(name) => vec![Topic::Service(name.clone())],
            Self::Node(name) | Self::Host(name) => vec![Topic::Node(name.clone())],
            Self::Nodes => vec![Topic::Nodes],
            Self::Instances | Self::Address(_) => vec![Topic::Nodes, Topic::Services],
            Self::Checks(_) => vec![Topic::Nodes, Topic::Services, Topic::Checks],
            Self::Query(_) => vec![Topic::Queries],
            Self::Coordinates => vec![Topic::Coordinates],
        }
    }
}

/// The keys of the rows that an extract holds.
#[derive(Default)]
pub(crate) struct Picked {
    pub(crate) nodes: BTreeSet<String>,
    services: BTreeSet<(String, String)>,
    checks: BTreeSet<(String, String)>,
}

impl Picked {
    /// Adds an instance and its node.
    pub(crate) fn instance(&mut self, row: &ServiceRow) {
        self.nodes.insert(row.node.clone());
        self.services.insert((row.node.clone(), row.service.id.clone()));
    }

    /// Adds a check with its node and its instance.
    pub(crate) fn check(&mut self, row: &CheckRow) {
        self.nodes.insert(row.node.clone());
        self.checks.insert((row.node.clone(), row.check.id.clone()));
        if !row.check.service_id.is_empty() {
            self.services.insert((row.node.clone(), row.check.service_id.clone()));
        }
    }

    /// `nearest_first` orders nodes by their distance from [`ORIGIN`]; those of one group are equally far.
    pub(crate) fn encode(&self, store: &Store, nearest_first: &[Vec<&String>]) -> Bytes {
        let mut rows = Snapshot::of(&Store::default());
        rows.nodes.extend(self.nodes.iter().filter_map(|it| store.nodes.get(it)).cloned());
        for key in &self.services {
            let Some(row) = store.services.get(&key.0, &key.1) else { continue };
            rows.listeners
                .extend(store.services.listeners(row).map(|it| (key.clone(), it.clone())));
            rows.services.push(row.clone());
        }
        for key in &self.checks {
            let Some(row) = store.checks.get(&key.0, &key.1) else { continue };
            let definition = store.checks.definition(&key.0, &key.1);
            rows.check_definitions.extend(definition.map(|it| (key.clone(), it.clone())));
            rows.check_timings.extend(store.checks.timing(row).map(|it| (key.clone(), it)));
            rows.checks.push(row.clone());
        }
        for (rank, nodes) in (1..).zip(nearest_first) {
            nodes.iter().for_each(|node| rows.rank(node, rank));
        }
        rows.encode().into()
    }
}

impl Snapshot {
    /// Puts a node at this distance from [`ORIGIN`], counted from 1.
    pub fn rank(&mut self, node: &str, rank: u32) {
        let at = |node: &str, rank: u32| CoordinateRow {
            node: node.to_owned(),
            coordinate: Coordinate {
                vec: vec![0.0; DIMENSIONS],
                error: 0.0,
                adjustment: 0.0,
                height: rank.into(),
            },
        };
        if self.coordinates.is_empty() {
            self.coordinates.push(at(ORIGIN, 0));
        }
        self.coordinates.push(at(node, rank));
    }
}

impl Store {
    /// The store of an encoded extract. All its tables have the index of `position`.
    pub(crate) fn of_extract(rows: &[u8], position: Position) -> Result<Self, EncodingError> {
        let mut store = Self::default();
        store.load(Snapshot::decode(rows)?);
        store.apply_delta(&[], position)?;
        store.checks.loaded_at(store.nodes.index());
        store.replaced();
        Ok(store)
    }
}
