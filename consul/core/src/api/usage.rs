//! `/v1/operator/usage`: the size of the catalog.

use std::collections::BTreeSet;

use serde_json::json;
use uwasa_core::collections::CollectTree as _;

use super::{Body, Format};
use crate::store::Store;

const MESH_KINDS: [&str; 6] = [
    "api-gateway",
    "connect-native",
    "connect-proxy",
    "ingress-gateway",
    "mesh-gateway",
    "terminating-gateway",
];

pub(super) fn report(store: &Store, format: Format<'_>) -> Body {
    let instances = || store.services().all().map(|row| row.service.name.as_str());
    let count = |kind: &str| {
        let meshes = store.services().meshes();
        meshes.filter(|it| it.kind == kind || it.is_native && kind == "connect-native").count()
    };
    let mesh: serde_json::Map<_, _> =
        MESH_KINDS.into_iter().map(|kind| (kind.to_owned(), json!(count(kind)))).collect();
    format.json(&json!({"Usage": {format.datacenter: {
        "Nodes": store.nodes().all().count(),
        "Services": instances().collect_tree::<BTreeSet<_>>().len(),
        "ServiceInstances": instances().count(),
        "BillableServiceInstances": instances().filter(|name| *name != "consul").count(),
        "ConnectServiceInstances": mesh,
    }}}))
}
