//! Writes of keys, sessions, the catalog and prepared queries.

use rmpv::Value;
use serde_json::json;
use uuid::Uuid;
use uwasa_consul_core::api::{Body, Definitions, Format, Mutation};
use uwasa_consul_core::entry::{
    Check, CheckDefinition, Deregistration, KeyChange, Listeners, Node, Registration, Service,
    folded,
};
use uwasa_consul_core::store::restore::consul::object::{map, text_map};
use uwasa_consul_core::store::restore::consul::to_json;
use uwasa_consul_core::store::restore::consul::values::{self, Fields};

use crate::caller::Caller;
use crate::error::Error;
use crate::json::is_unset;

/// Fields of services and of check definitions, each with the minor version before which a server silently drops it.
const NEWER_FIELDS: [(&str, u16); 8] = [
    ("SocketPath", 10),
    ("Ports", 22),
    ("TLSServerName", 10),
    ("H2PING", 10),
    ("DisableRedirects", 12),
    ("UDP", 13),
    ("OSService", 14),
    ("TCPUseTLS", 17),
];

/// What the reply to a write shows.
enum Success {
    Empty,
    /// `true`, although the result of an unconditional write is `false`.
    True,
    Result,
    Id,
}

pub(crate) async fn run(
    caller: Caller<'_>,
    mutation: &Mutation,
    format: Format<'_>,
) -> Result<Body, Error> {
    let apply = |op: &str, name, fields: Fields| vec![("Op", op.into()), (name, map(fields))];
    let create = |name, fields: Fields| {
        apply("create", name, fields.into_iter().filter(|it| it.0 != "ID").collect())
    };
    let by_id = |id: &Uuid| vec![("ID", id.to_string().into())];
    let (method, fields, success) = match mutation {
        Mutation::Key { key, change } => {
            let (op, entry) = key_change(key, change);
            let always_succeeds =
                matches!(change, KeyChange::Set { .. } | KeyChange::Delete | KeyChange::DeleteAll);
            (
                "KVS.Apply",
                apply(op, "DirEnt", entry),
                if always_succeeds { Success::True } else { Success::Result },
            )
        }
        Mutation::CreateSession(it) => {
            ("Session.Apply", create("Session", values::session(it)), Success::Id)
        }
        Mutation::DestroySession(id) => {
            ("Session.Apply", apply("destroy", "Session", by_id(id)), Success::True)
        }
        Mutation::Register(it, defined) => {
            ("Catalog.Register", registration(caller, it, defined, None)?, Success::True)
        }
        Mutation::RegisterListeners(it, defined, listeners) => {
            ("Catalog.Register", registration(caller, it, defined, Some(listeners))?, Success::True)
        }
        Mutation::Deregister(it) => ("Catalog.Deregister", deregistration(it), Success::True),
        Mutation::Coordinate(node, it) => {
            ("Coordinate.Update", values::coordinate(node, it), Success::Empty)
        }
        Mutation::CreateQuery(it, options) => {
            ("PreparedQuery.Apply", create("Query", values::query(it, options)), Success::Id)
        }
        Mutation::UpdateQuery(it, options) => (
            "PreparedQuery.Apply",
            apply("update", "Query", values::query(it, options)),
            Success::Empty,
        ),
        Mutation::DeleteQuery(id) => {
            ("PreparedQuery.Apply", apply("delete", "Query", by_id(id)), Success::Empty)
        }
        Mutation::Ca(_) => return Err(Error::unsupported("replacing the CA")),
        Mutation::SetAutopilot(config, index) => {
            let config = values::autopilot(*config)
                .into_iter()
                .chain(index.map(|it| ("ModifyIndex", it.into())));
            let fields = vec![("Config", map(config)), ("CAS", index.is_some().into())];
            (
                "Operator.AutopilotSetConfiguration",
                fields,
                index.map_or(Success::True, |_| Success::Result),
            )
        }
        Mutation::Transaction(_) => unreachable!("`serve` passes it to `txn`"),
    };
    let result = to_json(&caller.call(method, fields).await?.whole()?);
    Ok(format.json(&match success {
        Success::Empty => return Ok(Body::Empty),
        Success::True => json!(true),
        Success::Result => result,
        Success::Id => json!({"ID": result}),
    }))
}

/// The verb and the entry.
pub(crate) fn key_change(key: &[u8], change: &KeyChange) -> (&'static str, Fields) {
    let at = |index: &u64| Some(("ModifyIndex", (*index).into()));
    let by = |session: &Uuid| Some(("Session", session.to_string().into()));
    let (verb, content, condition) = match change {
        KeyChange::Set { value, flags } => ("set", Some((value, flags)), None),
        KeyChange::SetIf { value, flags, index } => ("cas", Some((value, flags)), at(index)),
        KeyChange::Acquire { value, flags, session } => ("lock", Some((value, flags)), by(session)),
        KeyChange::Release { value, flags, session } => {
            ("unlock", Some((value, flags)), by(session))
        }
        KeyChange::Delete => ("delete", None, None),
        KeyChange::DeleteIf { index } => ("delete-cas", None, at(index)),
        KeyChange::DeleteAll => ("delete-tree", None, None),
    };
    let mut entry = vec![("Key", key.into())];
    if let Some((value, flags)) = content {
        entry.extend([
            ("Value", if value.is_empty() { Value::Nil } else { value[..].into() }),
            ("Flags", (*flags).into()),
        ]);
    }
    entry.extend(condition);
    (verb, entry)
}

fn require_stored(caller: Caller<'_>, name: &str, value: &Value) -> Result<(), Error> {
    let is_dropped = |&(newer, minor): &(&str, u16)| {
        newer == name && caller.adapter.settings.version < [1, minor, 0]
    };
    if NEWER_FIELDS.iter().any(is_dropped) && !is_unset(value) {
        return Err(Error::Unsupported(format!("the field {name}")));
    }
    Ok(())
}

/// `meta` is the name of the field for its metadata.
pub(crate) fn node(node: &Node, meta: &'static str) -> Fields {
    let Node { name, id, address, tagged_addresses, .. } = node;
    let maps = [("TaggedAddresses", tagged_addresses), (meta, &node.meta)];
    let maps =
        maps.into_iter().filter(|it| !it.1.is_empty()).map(|(name, it)| (name, text_map(it)));
    [("Node", name), ("ID", id), ("Address", address)]
        .map(|(name, it)| (name, (**it).into()))
        .into_iter()
        .chain(maps)
        .collect()
}

pub(crate) fn service(
    caller: Caller<'_>,
    service: &Service,
    listeners: Option<&Listeners>,
) -> Result<Fields, Error> {
    let (mut fields, _) = values::service(service, &service.meta, listeners);
    // A server keeps an empty map apart from none, and takes the difference for a change.
    fields.retain(|(_, value)| !value.as_map().is_some_and(Vec::is_empty));
    fields.iter().try_for_each(|(name, value)| require_stored(caller, name, value))?;
    Ok(fields)
}

pub(crate) fn check(
    caller: Caller<'_>,
    node: &str,
    check: &Check,
    definition: Option<&CheckDefinition>,
) -> Result<Fields, Error> {
    let fields = values::check(node, check, None, definition);
    for (name, value) in fields.iter().filter_map(|(_, value)| value.as_map()).flatten() {
        require_stored(caller, name.as_str().unwrap_or_default(), value)?;
    }
    Ok(fields)
}

pub(crate) fn registration(
    caller: Caller<'_>,
    wanted: &Registration,
    definitions: &Definitions,
    listeners: Option<&Listeners>,
) -> Result<Fields, Error> {
    let (name, mut fields) = (&wanted.node.name, node(&wanted.node, "NodeMeta"));
    let checks = wanted.checks.iter().map(|it| {
        check(caller, name, it, definitions.get(&(folded(name), it.id.clone()))).map(map)
    });
    fields.extend([
        ("SkipNodeUpdate", wanted.skip_node_update.into()),
        ("Checks", checks.collect::<Result<_, _>>()?),
    ]);
    if let Some(it) = &wanted.service {
        fields.push(("Service", map(service(caller, it, listeners)?)));
    }
    Ok(fields)
}

pub(crate) fn deregistration(
    Deregistration { node, service_id, check_id }: &Deregistration,
) -> Fields {
    let row = check_id
        .as_deref()
        .map(|id| ("CheckID", id))
        .or(service_id.as_deref().map(|id| ("ServiceID", id)));
    [("Node", &**node)].into_iter().chain(row).map(|(name, value)| (name, value.into())).collect()
}
