//! Reads Consul's state as a stream, into the chunks of a restore.

use std::collections::BTreeSet;
use std::io::{self, Read};

use rmpv::Value;

use super::object::{Cause, Object, decode};
use super::{
    AUTH_METHOD, AUTOPILOT, BINDING_RULE, BOOTSTRAP_INDEX, CA_RECORDS, COORDINATES, INDEX,
    Inventory, KEY, LEGACY_TOKEN, POLICY, QUERY, REGISTRATION, ROLE, SESSION, StateError, TOKEN,
    acl, login, names, rows,
};
use crate::entry::{QueryOptions, folded};
use crate::store::acl::AclItem;
use crate::store::{CheckRow, ServiceRow, Snapshot, Store, template};

/// Bytes of records after which a chunk is complete.
const CHUNK_BYTES: usize = 1 << 20;

/// What a record that has no place here holds; `None` for Consul's own bookkeeping: tombstones, Raft chunks, federation state
/// and system metadata.
fn unsupported(kind: u8) -> Option<String> {
    let known = match kind {
        5 | 29..=31 => return None,
        12 => "intentions",
        13..=15 | 21 => CA_RECORDS,
        22 => "config entries",
        _ => return Some(format!("records of type {kind}, which Consul 1.8 does not have")),
    };
    Some(known.to_owned())
}

struct Reader {
    chunk: Snapshot,
    inventory: Inventory,
    /// The ids of other namespaces' services on the current node, whose checks follow them.
    foreign: BTreeSet<String>,
    methods: login::Methods,
}

fn empty_chunk(index: u64) -> Snapshot {
    Snapshot { index, ..Snapshot::none_of(&Store::default()) }
}

/// Reads Consul's state, and hands its rows to `sink` in chunks of about 1 MiB while that returns `true`.
///
/// # Errors
/// [`StateError`]. The chunks passed so far are then incomplete.
pub fn read(
    mut input: impl Read,
    sink: &mut dyn FnMut(Snapshot) -> bool,
) -> Result<Inventory, StateError> {
    read_records(&mut input, sink)
}

/// Not generic, so that callers share one decoder.
fn read_records(
    mut input: &mut dyn Read,
    sink: &mut dyn FnMut(Snapshot) -> bool,
) -> Result<Inventory, StateError> {
    let header = decode(&mut input).and_then(|(value, _)| {
        Object::read(&value, |it| {
            it.require("LastIndex", Some(it.natural("LastIndex")).filter(|index| *index > 0))
        })
    });
    let index = header.map_err(|cause| StateError { record: 0, cause })?.unwrap_or_default();
    let mut reader = Reader {
        chunk: empty_chunk(index),
        inventory: Inventory::default(),
        foreign: BTreeSet::new(),
        methods: login::Methods::default(),
    };
    let (mut record, mut bytes) = (0, 0);
    loop {
        record += 1;
        let failed = |cause| StateError { record, cause };
        let size = reader.next(&mut input).map_err(failed)?;
        bytes += size;
        if size == 0 || bytes >= CHUNK_BYTES {
            bytes = 0;
            if !sink(std::mem::replace(&mut reader.chunk, empty_chunk(index))) {
                return Err(failed(Cause::Stopped));
            }
        }
        if size == 0 {
            reader.methods.note_missing(&mut reader.inventory);
            return Ok(reader.inventory);
        }
    }
}

impl Reader {
    /// Reads a record, and returns its size; 0 at the end.
    fn next(&mut self, mut input: impl Read) -> Result<usize, Cause> {
        let mut kind = [0];
        match input.read_exact(&mut kind) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(0),
            read => read.map_err(|error| Cause::Undecodable(error.to_string()))?,
        }
        let (value, size) = decode(input)?;
        match (kind[0], &value) {
            (COORDINATES, Value::Array(all)) => {
                for one in all {
                    self.chunk.coordinates.push(Object::read(one, rows::coordinate)?);
                }
            }
            (COORDINATES, Value::Nil) => {}
            (
                kind @ (REGISTRATION | KEY | SESSION | LEGACY_TOKEN | QUERY | AUTOPILOT | INDEX
                | TOKEN | POLICY | ROLE | BINDING_RULE | AUTH_METHOD),
                _,
            ) => {
                Object::read(&value, |row| self.row(kind, row))?;
            }
            (kind, _) => unsupported(kind).iter().for_each(|what| {
                self.inventory
                    .leave_out_named(what, &names::of_record(kind, &value).unwrap_or_default())
            }),
        }
        Ok(size + 1)
    }

    fn row(&mut self, kind: u8, row: Object<'_>) {
        let (index, chunk, inventory) = (self.chunk.index, &mut self.chunk, &mut self.inventory);
        match kind {
            _ if row.is_foreign() => inventory.leave_out_named(
                "rows of other namespaces, partitions or cluster peers",
                &names::of_row(row),
            ),
            REGISTRATION => self.registration(row),
            KEY => {
                chunk.keys.extend([rows::key(row, index)]);
                inventory.keep("keys");
            }
            SESSION => {
                chunk.sessions.push(rows::session(row, index));
                inventory.keep("sessions");
            }
            QUERY => self.query(row),
            AUTOPILOT => chunk.autopilot = Some(rows::autopilot(row, index)),
            INDEX if row.text("Key") == BOOTSTRAP_INDEX => {
                chunk.acls.push(AclItem::Bootstrap(row.natural("Value")))
            }
            LEGACY_TOKEN => {
                inventory.leave_out_named("ACL tokens of Consul before 1.4", &names::of_row(row))
            }
            TOKEN => chunk.acls.extend(acl::read_token(row, index, inventory)),
            POLICY => chunk.acls.push(acl::read_policy(row, index, inventory)),
            ROLE => chunk.acls.push(acl::read_role(row, index, inventory)),
            BINDING_RULE => chunk.acls.push(self.methods.read_rule(row, index, inventory)),
            AUTH_METHOD => chunk.acls.push(self.methods.read_method(row, index, inventory)),
            _ => {}
        }
    }

    /// A node has one record, and then one for each service and check, which repeat it.
    fn registration(&mut self, row: Object<'_>) {
        let (index, chunk, inventory) = (self.chunk.index, &mut self.chunk, &mut self.inventory);
        let (node, service, check) =
            (folded(&row.text("Node")), row.object("Service"), row.object("Check"));
        if service.is_none() && check.is_none() {
            self.foreign.clear();
            chunk.nodes.push(rows::node(row, index));
            inventory.keep("nodes");
        }
        if let Some(found) = service {
            let ((service, listeners), (create_index, modify_index)) =
                (rows::service(found), rows::indexes(found, index));
            let name = || format!("{node}/{}", service.id);
            if service.id == "consul" {
                inventory.origin.add_consul_server(row.text("Datacenter"), row.text("ID"));
            }
            if rows::is_mesh(found) {
                inventory.leave_out_named(
                    "the service mesh of proxies and gateways, which stay as plain data",
                    &name(),
                );
            }
            if found.is_foreign() {
                inventory
                    .leave_out_named("services of other namespaces, with their checks", &name());
                self.foreign.insert(service.id);
            } else {
                chunk.listeners.extend(
                    (!listeners.is_empty())
                        .then(|| ((node.clone(), service.id.clone()), listeners)),
                );
                chunk.services.push(ServiceRow {
                    node: node.clone(),
                    service,
                    create_index,
                    modify_index,
                });
                inventory.keep("service instances");
            }
        }
        if let Some(found) = check.filter(|it| !self.foreign.contains(&it.text("ServiceID"))) {
            let (check, (create_index, modify_index)) =
                (rows::check(found), rows::indexes(found, index));
            let definition = Some(rows::definition(found.object_or_empty("Definition")))
                .filter(|it| !it.is_empty());
            chunk
                .check_definitions
                .extend(definition.map(|it| ((node.clone(), check.id.clone()), it)));
            chunk.checks.push(CheckRow { node, check, create_index, modify_index });
            inventory.keep("checks");
        }
    }

    fn query(&mut self, row: Object<'_>) {
        let service = row.object_or_empty("Service");
        let name =
            Some(row.text("Name")).filter(|it| !it.is_empty()).unwrap_or_else(|| row.text("ID"));
        let has_targets = !service.object_or_empty("Failover").objects("Targets").is_empty();
        // Without these fields it would answer with other instances than its author meant.
        if service.is("Connect")
            || service.is_foreign()
            || has_targets
            || !service.text("Peer").is_empty()
        {
            return self.inventory.leave_out_named(
                "prepared queries for the mesh, for cluster peers or with failover targets",
                &name,
            );
        }
        let (row, options) = rows::query(row, self.chunk.index);
        if options.is_template
            && let Err(error) = template::validate(&row.query, &options)
        {
            self.inventory.leave_out_named("expressions of query templates that cannot be read: these queries do not work until they are corrected", &format!("{name}: {error}"));
        }
        self.chunk
            .query_options
            .extend((options != QueryOptions::default()).then_some((row.query.id, options)));
        self.chunk.queries.push(row);
        self.inventory.keep("prepared queries");
    }
}
