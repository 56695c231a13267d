//! Writes a state that Consul restores. Its leader panics at a row that it would not have accepted, so those are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use rmpv::Value;
use uuid::Uuid;

use super::object::{map, row, text_map};
use super::{
    AUTH_METHOD, AUTOPILOT, BINDING_RULE, BOOTSTRAP_INDEX, COORDINATES, INDEX, Inventory, KEY,
    POLICY, QUERY, REGISTRATION, ROLE, SESSION, TOKEN, acl, login, regexp, values,
};
use crate::entry::{Listeners, check_meta};
use crate::store::{CheckRow, NodeRow, QueryRow, Row, ServiceRow, Store, template};

struct Writer<W> {
    out: W,
    inventory: Inventory,
    node_ids: BTreeSet<Uuid>,
}

impl<W: Write> Writer<W> {
    fn record(&mut self, kind: u8, value: &Value) -> io::Result<()> {
        self.out.write_all(&[kind])?;
        Ok(rmpv::encode::write_value(&mut self.out, value)?)
    }

    fn counted(&mut self, kind: u8, what: &'static str, value: &Value) -> io::Result<()> {
        self.inventory.keep(what);
        self.record(kind, value)
    }

    /// Consul takes only a UUID with hyphens, and each only once.
    fn node_id(&mut self, NodeRow { node, .. }: &NodeRow) -> String {
        match Uuid::try_parse(&node.id).ok().filter(|id| self.node_ids.insert(*id)) {
            Some(id) if id.to_string().eq_ignore_ascii_case(&node.id) => node.id.clone(),
            Some(id) => id.to_string(),
            None => {
                if !node.id.is_empty() {
                    self.inventory
                        .leave_out_named("node IDs that are no UUID, or not unique", &node.name);
                }
                String::new()
            }
        }
    }

    /// Of the IDs on a node that differ only in case, Consul keeps the last.
    fn note_collisions<'a>(&mut self, node: &str, ids: impl Iterator<Item = &'a str>) {
        let mut seen = BTreeMap::new();
        for lost in ids.filter_map(|id| seen.insert(id.to_lowercase(), id)) {
            self.inventory.leave_out_named(
                "services and checks whose ID differs from another only in case",
                &format!("{node}/{lost}"),
            );
        }
    }

    fn node(&mut self, store: &Store, datacenter: &str, found: &NodeRow) -> io::Result<()> {
        let node = &found.node;
        let fields = [
            ("ID", self.node_id(found).into()),
            ("Node", (*node.name).into()),
            ("Address", (*node.address).into()),
            ("Datacenter", datacenter.into()),
            ("TaggedAddresses", text_map(&node.tagged_addresses)),
            ("NodeMeta", text_map(&node.meta)),
        ];
        let with = |more: Option<(&str, Value)>| {
            row(fields.clone().into_iter().chain(more), found.create_index, found.modify_index)
        };
        self.counted(REGISTRATION, "nodes", &with(None))?;
        self.note_collisions(
            &node.name,
            store.services().of_node(&node.name).map(|it| &*it.service.id),
        );
        self.note_collisions(
            &node.name,
            store.checks().of_node(&node.name).map(|it| &*it.check.id),
        );
        for row in store.services().of_node(&node.name) {
            let service = self.service(row, store.services().listeners(row));
            self.counted(REGISTRATION, "service instances", &with(Some(("Service", service))))?;
        }
        for row in store.checks().of_node(&node.name) {
            self.counted(
                REGISTRATION,
                "checks",
                &with(Some(("Check", check(store, &node.name, row)))),
            )?;
        }
        Ok(())
    }

    fn service(&mut self, found: &ServiceRow, listeners: Option<&Listeners>) -> Value {
        let (service, empty) = (&found.service, BTreeMap::new());
        let meta = if check_meta(&service.meta).is_ok() {
            &service.meta
        } else {
            self.inventory.leave_out_named(
                "metadata of service instances that Consul refuses",
                &format!("{}/{}", found.node, service.id),
            );
            &empty
        };
        let (fields, is_partial) = values::service(service, meta, listeners);
        if is_partial {
            self.inventory.leave_out_named(
                "unknown fields in the Proxy of service instances",
                &format!("{}/{}", found.node, service.id),
            );
        }
        row(fields, found.create_index, found.modify_index)
    }

    fn key(&mut self, key: &[u8], it: &Row) -> io::Result<()> {
        let fields = [
            (
                "Value",
                if it.value.is_empty() { Value::Nil } else { Value::Binary(it.value.to_vec()) },
            ),
            ("Flags", it.flags.into()),
            ("Session", it.session.map(|id| id.to_string()).unwrap_or_default().into()),
            ("LockIndex", it.lock_index.into()),
            ("CreateIndex", it.create_index.into()),
            ("ModifyIndex", it.modify_index.into()),
            // Consul needs a `str` even if the key is not UTF-8, where the library writes a `bin`. So it replaces this filler.
            ("Key", " ".repeat(key.len()).into()),
        ];
        let mut record = vec![KEY];
        rmpv::encode::write_value(&mut record, &map(fields))?;
        self.inventory.keep("keys");
        self.out.write_all(&record[..record.len() - key.len()])?;
        self.out.write_all(key)
    }

    fn query(&mut self, store: &Store, found: &QueryRow) -> io::Result<()> {
        let mut options = store.queries().options(found.query.id).cloned().unwrap_or_default();
        let mut found = found.clone();
        // A template that cannot be read here came from Consul, and returns as it is.
        if options.is_template && template::validate(&found.query, &options).is_ok() {
            let Some(regexp) = regexp::for_go(&options.regexp) else {
                let name = format!("{} ({})", found.query.name, options.regexp);
                self.inventory.leave_out_named(
                    "query templates whose Regexp has syntax that Go lacks",
                    &name,
                );
                return Ok(());
            };
            options.regexp = regexp;
            template::respell_matches(&mut found.query, &mut options);
        }
        if let Ok(session) = Uuid::try_parse(&found.query.session) {
            found.query.session = session.to_string();
        }
        self.counted(
            QUERY,
            "prepared queries",
            &row(values::query(&found.query, &options), found.create_index, found.modify_index),
        )
    }

    fn acls(&mut self, store: &Store) -> io::Result<()> {
        let acls = store.acls();
        acls.all_tokens()
            .try_for_each(|it| self.counted(TOKEN, "ACL tokens", &acl::write_token(it, acls)))?;
        acls.policies
            .all()
            .try_for_each(|it| self.counted(POLICY, "ACL policies", &acl::write_policy(it)))?;
        acls.roles
            .all()
            .try_for_each(|it| self.counted(ROLE, "ACL roles", &acl::write_role(it, acls)))?;
        for method in acls.logins.all_methods() {
            self.counted(AUTH_METHOD, "ACL auth methods", &login::write_method(method))?;
        }
        for rule in acls.logins.rules_of(None) {
            self.counted(BINDING_RULE, "ACL binding rules", &login::write_rule(rule))?;
        }
        if acls.bootstrap_index == 0 {
            return Ok(());
        }
        // Without this row, anybody could bootstrap again.
        self.record(
            INDEX,
            &map([("Key", BOOTSTRAP_INDEX.into()), ("Value", acls.bootstrap_index.into())]),
        )
    }
}

/// Writes the store of a datacenter as Consul's state.
///
/// # Errors
/// Those of the writer.
pub fn write(store: &Store, datacenter: &str, mut out: impl Write) -> io::Result<Inventory> {
    rmpv::encode::write_value(&mut out, &map([("LastIndex", store.modify_index().into())]))?;
    let mut writer = Writer { out, inventory: Inventory::default(), node_ids: BTreeSet::new() };
    store.nodes().all().try_for_each(|node| writer.node(store, datacenter, node))?;
    store.coordinates().all().try_for_each(|it| {
        writer.record(
            COORDINATES,
            &Value::Array(vec![map(values::coordinate(&it.node, &it.coordinate))]),
        )
    })?;
    store.sessions().all().try_for_each(|it| {
        writer.counted(
            SESSION,
            "sessions",
            &row(values::session(&it.session), it.create_index, it.create_index),
        )
    })?;
    if store.has_acls() {
        writer.acls(store)?;
    }
    store.keys().all(b"").try_for_each(|(key, it)| writer.key(key, it))?;
    store.queries().all().try_for_each(|it| writer.query(store, it))?;
    store.autopilot().iter().try_for_each(|it| {
        writer
            .record(AUTOPILOT, &row(values::autopilot(it.config), it.create_index, it.modify_index))
    })?;
    Ok(writer.inventory)
}

fn check(store: &Store, node: &str, found: &CheckRow) -> Value {
    let check = &found.check;
    let service = store.services().of_check(node, &check.service_id).map(|row| &row.service);
    let fields = values::check(node, check, service, store.checks().definition(node, &check.id));
    row(fields, found.create_index, found.modify_index)
}
