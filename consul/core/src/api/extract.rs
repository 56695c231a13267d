//! A subscription to an [extract](crate::store::extract), and the reads that one answers.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{Cursor, Query, Read, is_default};
use crate::entry::folded;
use crate::query::Failover;
use crate::store::extract::{ORIGIN, RowSet};
use crate::store::{Store, Topic};

/// Most row sets that one subscription watches.
pub(crate) const SETS_MAX: usize = 64;

/// Which rows an extract holds, and their order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Extract {
    pub root: RowSet,
    /// `?near`.
    pub near: Option<String>,
    /// What `_agent` and `_ip` mean to a prepared query.
    pub agent: String,
    pub ip: Option<IpAddr>,
    /// For DNS: the domain, the alternative domain and the datacenter of the subscriber. Addresses that are names of that zone
    /// bring their own rows.
    pub zone: Option<[String; 3]>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExtractCall {
    pub extract: Extract,
    /// What the subscriber has.
    pub known: Option<Stamp>,
    /// The prepared query, if it has failed over from the datacenter that stores it.
    pub failover: Option<Box<Failover>>,
}

/// Identifies a version of an extract. The subscriber returns it, so a server keeps nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stamp {
    pub cursor: Cursor,
    pub checksum: u64,
    /// The row sets on which it depends.
    pub sets: Vec<RowSet>,
}

/// What accompanies the rows of an extract. Those are left out if the subscriber has them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExtractReply {
    pub stamp: Stamp,
    /// The datacenter of the rows.
    pub datacenter: String,
    /// How many rows the server has examined.
    pub cost: u64,
    /// A prepared query that selects all the instances of the extract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<Failover>,
    /// The query sorts by `_ip`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub needs_ip: bool,
    /// The query fails over, so its rows can change without waking the subscription.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_polled: bool,
}

impl From<RowSet> for Extract {
    fn from(root: RowSet) -> Self {
        Self { root, near: None, agent: String::new(), ip: None, zone: None }
    }
}

impl Extract {
    /// The name of its prepared query.
    pub(crate) fn query(&self) -> Option<&str> {
        if let RowSet::Query(name) = &self.root { Some(name) } else { None }
    }
}

impl ExtractCall {
    pub(crate) fn topics(&self) -> impl Iterator<Item = Topic> {
        self.known.iter().flat_map(|it| &it.sets).flat_map(RowSet::topics)
    }

    pub(crate) fn has_changed(&self, store: &Store) -> bool {
        self.known
            .as_ref()
            .is_none_or(|it| self.topics().any(|topic| store.topic_index(&topic) > it.cursor.1))
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "any other read goes to a server")]
impl Read {
    /// The extract that answers it, if there is one.
    pub(crate) fn extract(&self) -> Option<Extract> {
        let (root, selection) = match &self.query {
            Query::Nodes(selection) => (RowSet::Nodes, selection),
            Query::Services(selection) => (RowSet::Instances, selection),
            Query::Instances { service, selection }
            | Query::ServiceChecks { service, selection }
            | Query::Health { service, selection, .. } => {
                (RowSet::Service(folded(service)), selection)
            }
            Query::Node { node, selection }
            | Query::NodeServices { node, selection }
            | Query::NodeChecks { node, selection } => (RowSet::Host(folded(node)), selection),
            Query::Checks { status, selection } => (RowSet::Checks(status.clone()), selection),
            // Tags and metadata in the request would decide whether the query fails over.
            Query::Execute(it)
                if it.selection.tags.is_empty() && it.selection.node_meta.is_empty() =>
            {
                let (near, agent) = (it.selection.near.clone(), it.agent.clone());
                return Some(Extract { near, agent, ..RowSet::Query(it.name.clone()).into() });
            }
            _ => return None,
        };
        Some(Extract { near: selection.near.clone(), ..root.into() })
    }

    /// Makes it a read of its extract, which has come with this prepared query.
    pub(crate) fn direct_to_extract(&mut self, query: Option<&Failover>) {
        let selection = match &mut self.query {
            Query::Execute(execution) => {
                execution.failover = query.cloned().map(Box::new);
                &mut execution.selection
            }
            Query::Nodes(selection)
            | Query::Instances { selection, .. }
            | Query::ServiceChecks { selection, .. }
            | Query::Health { selection, .. }
            | Query::Checks { selection, .. } => &mut **selection,
            _ => return,
        };
        selection.near.iter_mut().for_each(|near| ORIGIN.clone_into(near));
    }

    pub(crate) fn extract_call(&self) -> Option<&ExtractCall> {
        self.delta_call()?.extract.as_deref()
    }
}
