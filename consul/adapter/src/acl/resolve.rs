//! The rights of a token, for the agent's own endpoints and its views. Any token may fetch its own roles and policies.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use rmpv::Value;
use uwasa_consul_core::acl::{ANONYMOUS_SECRET, Denied, Identity};
use uwasa_consul_core::api;
use uwasa_consul_core::store::restore::consul::object::{Object, map};
use uwasa_consul_core::store::restore::consul::{Inventory, identity};

use crate::caller::{Adapter, Caller};
use crate::error::Error;

/// Most ACL objects that are named in warnings, for each server.
const WARNINGS_MAX: usize = 64;

/// `None`: the server has ACLs off.
pub(crate) async fn resolve(
    adapter: &Adapter,
    datacenter: &str,
    token: &str,
) -> Result<Option<Identity>, Error> {
    let caller =
        adapter.caller(datacenter, if token.is_empty() { ANONYMOUS_SECRET } else { token });
    match look_up(caller.stale(None)).await {
        // The token may be newer than the state of a follower.
        Err(Error::Refused(api::Error::Forbidden(_))) => look_up(caller).await.map(Some),
        Err(Error::Refused(api::Error::Disabled)) => Ok(None),
        found => found.map(Some),
    }
}

async fn look_up(caller: Caller<'_>) -> Result<Identity, Error> {
    let fields = vec![("TokenID", caller.token.into()), ("TokenIDType", "secret".into())];
    let token = caller.call("ACL.TokenRead", fields).await?.field("Token")?;
    if token.is_nil() {
        return Err(Denied::UnknownToken.into());
    }
    let roles = linked(caller, vec![&token], ["ACL.RoleResolve", "RoleIDs", "Roles"]).await?;
    let holders = roles.as_array().into_iter().flatten().chain([&token]).collect();
    let policies = linked(caller, holders, ["ACL.PolicyResolve", "PolicyIDs", "Policies"]).await?;
    let mut inventory = Inventory::default();
    let found =
        Object::read(&map([("Token", token), ("Roles", roles), ("Policies", policies)]), |it| {
            identity(
                it.object_or_empty("Token"),
                [&it.objects("Roles"), &it.objects("Policies")],
                caller.datacenter,
                &mut inventory,
            )
        })?;
    warn_once(caller.adapter, &inventory);
    found.ok_or_else(|| Denied::UnknownToken.into())
}

fn warn_once(adapter: &Adapter, inventory: &Inventory) {
    let mut warned = adapter.acl_warnings.lock().unwrap_or_else(PoisonError::into_inner);
    for what in inventory.left_out.keys() {
        for name in inventory.names(what) {
            if warned.len() < WARNINGS_MAX && warned.insert(name.clone()) {
                tracing::warn!(target: "agent", "the endpoints of this agent do not apply {what}: {name}");
            }
        }
    }
}

/// Fetches the roles or policies to which some objects link.
async fn linked(
    caller: Caller<'_>,
    holders: Vec<&Value>,
    [method, argument, field]: [&'static str; 3],
) -> Result<Value, Error> {
    let mut ids = BTreeSet::new();
    for holder in holders {
        Object::read(holder, |it| {
            ids.extend(it.objects(field).iter().map(|link| link.text("ID")))
        })?;
    }
    if ids.is_empty() {
        return Ok(Value::Nil);
    }
    caller.call(method, vec![(argument, ids.into_iter().collect())]).await?.field(field)
}
