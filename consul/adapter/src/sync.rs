//! The calls of anti-entropy.

use std::time::Duration;

use bytes::Bytes;
use uwasa_consul_core::api::{self, Definitions};
use uwasa_consul_core::entry::{Change, Listeners};
use uwasa_consul_core::store::restore::consul::values;

use crate::caller::Caller;
use crate::error::Error;
use crate::rows::{Listing, Rows};
use crate::write;

/// The agent compares its writes again after 3 s.
const MAX_STALE: Duration = Duration::from_secs(1);

/// The encoded snapshot of these nodes with their services and checks.
pub(crate) async fn nodes(caller: Caller<'_>, names: &[String]) -> Result<Bytes, Error> {
    if names.is_empty() {
        caller.call("Status.Ping", Vec::new()).await?;
    }
    let (caller, mut rows) = (caller.stale(Some(MAX_STALE)), Rows::default());
    for name in names {
        let node = vec![("Node", (**name).into())];
        let services = rows.fetch(caller, Listing::Node, node.clone()).await?;
        let checks = caller.call("Health.NodeChecks", node).await?;
        checks.each("HealthChecks", &mut |it| rows.check(it))?;
        rows.0.index = rows.0.index.max(services.index()).max(checks.index());
    }
    Ok(rows.0.encode().into())
}

pub(crate) async fn apply(
    caller: Caller<'_>,
    change: &Change,
    listeners: Option<&Listeners>,
) -> Result<(), Error> {
    match change {
        Change::Register(wanted) => {
            let (mut wanted, own) = (wanted.clone(), &caller.adapter.settings);
            // A server creates a missing node even with `SkipNodeUpdate`.
            (wanted.node.id, wanted.node.address) = (own.node_id.clone(), own.address.to_string());
            // Only Consul's leader writes it.
            wanted.checks.retain(|check| check.id != "serfHealth");
            caller
                .call(
                    "Catalog.Register",
                    write::registration(caller, &wanted, &Definitions::new(), listeners)?,
                )
                .await
                .map(drop)
        }
        Change::Deregister(gone) => match caller
            .call("Catalog.Deregister", write::deregistration(gone))
            .await
        {
            // With ACLs, a row that is already gone is an error.
            Err(Error::Refused(api::Error::Failed(text))) if text.starts_with("Unknown ") => Ok(()),
            result => result.map(drop),
        },
        Change::Coordinates(all) => {
            for (node, coordinate) in all {
                caller.call("Coordinate.Update", values::coordinate(node, coordinate)).await?;
            }
            Ok(())
        }
        _ => Err(Error::unsupported("this change")),
    }
}
