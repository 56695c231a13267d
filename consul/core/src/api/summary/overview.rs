//! What is failing now.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};
use uwasa_core::collections::Order as _;

use super::status::{Counts, Status, Statuses, check_shape};
use super::{Summary, nodes, services, some};
use crate::entry::PASSING;
use crate::store::{CheckRow, Store};

const SERVICES_MAX: usize = 8;

pub(super) fn overview(store: &Store, wanted: &Summary) -> Value {
    let statuses = Statuses::new(store);
    let services = services::all(store, &statuses);
    let failing = services.iter().filter(|it| it.counts.worst() > Status::Maintenance);
    let mut failing_services =
        some(failing.clone().take(SERVICES_MAX).map(services::Service::shape), SERVICES_MAX);
    failing_services["Total"] = failing.count().into();
    let instances: Counts = store.services().all().map(|row| statuses.of_instance(row)).collect();
    let mut members = BTreeMap::new();
    for row in store.nodes().all() {
        *members.entry(nodes::gossip(store, &row.node.name)).or_insert(0_usize) += 1;
    }
    let mut checks: Vec<&CheckRow> =
        store.checks().all().filter(|row| row.check.status != PASSING).collect();
    // A node's check explains the failures of its instances, so it comes before them. Then the latest change.
    checks.order_by_key(|row| {
        Reverse((Status::of(&row.check), row.check.service_id.is_empty(), row.modify_index))
    });
    let shape = |row: &&CheckRow| {
        let mut check = check_shape(&row.check);
        check["Node"] = json!(nodes::name(store, &row.node));
        check["Service"] = json!(
            store
                .services()
                .get(&row.node, &row.check.service_id)
                .map_or("", |it| &it.service.name)
        );
        check
    };
    json!({
        "Services": services.len(), "FailingServices": failing_services, "Instances": instances.json(), "Members": members,
        "Page": wanted.page(&checks, shape),
    })
}
