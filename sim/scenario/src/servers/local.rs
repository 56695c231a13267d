//! What changes the services of an agent at run time, and what changes the catalog behind its back.

use super::actions::{hosts, instances};
use super::agent::service_named;
use super::{ActionKind, Around, Servers};
use crate::field::{Field, Table};
use crate::problem::Problems;
use crate::{NodeIndex, named};

/// The keys of the blocks that are read here.
pub(super) const KEYS: [&str; 5] =
    ["register", "deregister", "reload", "maintenance", "drift_catalog"];
const DRIFTS: [(&str, Drift); 4] = [
    ("remove", Drift::Remove),
    ("status", Drift::Status),
    ("add", Drift::Add),
    ("remove_node", Drift::RemoveNode),
];

/// A request to the agent of a host. Services are positions in `Servers::services`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Edit {
    Register(u32),
    Deregister(u32),
    /// Of a service, or of the node.
    Maintenance(Option<u32>),
    /// From now on, the files lack only this service.
    Reload {
        without: Option<u32>,
    },
    /// A write to `/v1/catalog/` about an instance.
    Drift(u32, Drift),
}

/// How the catalog comes to differ from an agent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Drift {
    /// The instance is deregistered.
    Remove,
    /// Its first check gets a wrong status.
    Status,
    /// Its node gets a service and a check that the agent does not have.
    Add,
    /// Its node is deregistered.
    RemoveNode,
}

impl Edit {
    /// What it is called on these hosts, and what its end and several of its kind are called.
    pub(crate) fn words(
        self,
        who: &str,
        servers: &Servers,
    ) -> (String, &'static str, &'static str) {
        let name = |service: u32| named(&servers.services[service as usize].name);
        match self {
            Self::Register(it) => {
                (format!("{} registered on {who}", name(it)), "", "registrations")
            }
            Self::Deregister(it) => {
                (format!("{} deregistered on {who}", name(it)), "", "deregistrations")
            }
            Self::Maintenance(service) => {
                let what = service.map(|it| format!("{} on ", name(it))).unwrap_or_default();
                (format!("maintenance of {what}{who}"), "maintenance ends", "maintenance windows")
            }
            Self::Reload { .. } => (format!("reload of {who}"), "", "reloads"),
            Self::Drift(..) => (format!("catalog drifts from {who}"), "", "catalog drifts"),
        }
    }
}

/// Reads the block whose `key` has the value `field`.
pub(super) fn read(
    key: &str,
    field: &Field<'_>,
    table: &mut Table<'_>,
    around: &Around<'_>,
    servers: &Servers,
    problems: &mut Problems<'_>,
) -> Option<(ActionKind, Vec<NodeIndex>)> {
    let (edit, on) = match key {
        "reload" => {
            let without =
                table.field("without").and_then(|it| service_named(&it, servers, problems));
            (Edit::Reload { without }, hosts(field, around.names, problems)?)
        }
        "maintenance" => match table.field("service") {
            Some(name) => {
                let (service, on) =
                    instances(&name, Some(field.clone()), around, servers, problems)?;
                (Edit::Maintenance(Some(service)), on)
            }
            None => (Edit::Maintenance(None), hosts(field, around.names, problems)?),
        },
        "drift_catalog" => {
            let how =
                table.field("how").map_or(Some(Drift::Remove), |it| it.word(&DRIFTS, problems));
            let (service, on) = instances(field, table.field("on"), around, servers, problems)?;
            (Edit::Drift(service, how?), on)
        }
        _ => {
            let (service, on) = instances(field, table.field("on"), around, servers, problems)?;
            (
                if key == "register" { Edit::Register(service) } else { Edit::Deregister(service) },
                on,
            )
        }
    };
    Some((ActionKind::Edit(edit), on))
}
