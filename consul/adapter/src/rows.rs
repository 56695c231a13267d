//! Fetches rows of the catalog into a partial snapshot.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::LazyLock;

use rmpv::Value;
use uwasa_consul_core::api::Failover;
use uwasa_consul_core::entry::{CRITICAL, Node, PreparedQuery, QueryOptions, Service, folded};
use uwasa_consul_core::store::restore::consul::object::Object;
use uwasa_consul_core::store::restore::consul::rows;
use uwasa_consul_core::store::restore::consul::values::Fields;
use uwasa_consul_core::store::{CheckRow, NodeRow, ORIGIN, ServiceRow, Snapshot, Store};

use crate::answer::Answer;
use crate::caller::Caller;
use crate::error::Error;

pub(crate) struct Rows(pub(crate) Box<Snapshot>);

impl Default for Rows {
    fn default() -> Self {
        static EMPTY: LazyLock<Snapshot> = LazyLock::new(|| Snapshot::of(&Store::default()));
        Self(Box::new(EMPTY.clone()))
    }
}

/// The calls that return rows.
#[derive(Clone, Copy)]
pub(crate) enum Listing {
    Nodes,
    /// One node with its services.
    Node,
    /// All nodes with their services and checks.
    Dump,
    /// The names of all services, with their tags.
    Names,
    /// The instances of a service with their nodes.
    Instances,
    /// The same with their checks, from this method.
    Health(&'static str),
    /// Checks, from this method.
    Checks(&'static str),
}

pub(crate) const HEALTH: Listing = Listing::Health("Health.ServiceNodes");

impl Rows {
    pub(crate) async fn fetch(
        &mut self,
        caller: Caller<'_>,
        listing: Listing,
        fields: Fields,
    ) -> Result<Answer, Error> {
        let (method, list, add): (_, _, fn(&mut Self, Object<'_>)) = match listing {
            Listing::Nodes => ("Catalog.ListNodes", "Nodes", |rows, it| drop(rows.node(it))),
            Listing::Node => ("Catalog.NodeServices", "NodeServices", Self::node_with_services),
            Listing::Dump => ("Internal.NodeDump", "Dump", Self::dumped_node),
            Listing::Instances => ("Catalog.ServiceNodes", "ServiceNodes", Self::flat_instance),
            Listing::Health(method) => (method, "Nodes", Self::instance),
            Listing::Checks(method) => (method, "HealthChecks", Self::check_with_owners),
            Listing::Names => {
                let answer = caller.call("Catalog.ListServices", fields).await?;
                answer.field("Services")?;
                Object::read(&answer.whole()?, |it| self.names(it))?;
                return Ok(answer);
            }
        };
        let answer = caller.call(method, fields).await?;
        answer.each(list, &mut |it| add(self, it))?;
        Ok(answer)
    }

    /// Runs a prepared query at the server. Returns one that selects just these rows, in their order.
    pub(crate) async fn execute(
        &mut self,
        caller: Caller<'_>,
        name: &str,
        (near, ip): (&str, Option<IpAddr>),
        limit: usize,
    ) -> Result<(Answer, Failover), Error> {
        let agent = caller.adapter.caller("", "").source(&caller.adapter.settings.node, None);
        let limit = i32::try_from(limit).unwrap_or(0);
        let fields = vec![
            ("QueryIDOrName", name.into()),
            ("Limit", limit.into()),
            ("Agent", agent),
            ("Source", caller.source(near, ip)),
        ];
        let answer = self.fetch(caller, Listing::Health("PreparedQuery.Execute"), fields).await?;
        self.keep_order();
        let mut query = PreparedQuery {
            service: answer.text("Service")?,
            near: ORIGIN.to_owned(),
            ..PreparedQuery::default()
        };
        if self.0.services.iter().any(|it| folded(&it.service.name) != folded(&query.service)) {
            return Err(Error::unsupported("a prepared query for the mesh"));
        }
        answer.each("DNS", &mut |it| query.ttl = it.text("TTL"))?;
        let mut options = QueryOptions::default();
        let ignored = self.0.checks.iter().filter(|it| it.check.status == CRITICAL);
        options.ignore_check_ids = ignored.map(|it| it.check.id.clone()).collect();
        let count = usize::try_from(answer.number("Failovers")).unwrap_or(0);
        Ok((answer, Failover { query, options, count }))
    }

    /// Makes the order in which the nodes have arrived that of their distance from [`ORIGIN`].
    pub(crate) fn keep_order(&mut self) {
        let mut seen = BTreeSet::new();
        let names = self.0.nodes.iter().map(|it| &it.node.name).filter(|it| seen.insert(*it));
        for (rank, name) in (1..).zip(Vec::from_iter(names.cloned())) {
            self.0.rank(&name, rank);
        }
    }

    /// Returns its folded name.
    pub(crate) fn node(&mut self, found: Object<'_>) -> String {
        let mut row = rows::node(found, 0);
        row.node.meta.append(&mut found.text_map("Meta"));
        let name = folded(&row.node.name);
        self.0.nodes.push(row);
        name
    }

    pub(crate) fn service(&mut self, node: String, found: Object<'_>) {
        let ((service, listeners), (create_index, modify_index)) =
            (rows::service(found), rows::indexes(found, 0));
        if !listeners.is_empty() {
            self.0.listeners.push(((node.clone(), service.id.clone()), listeners));
        }
        self.0.services.push(ServiceRow { node, service, create_index, modify_index });
    }

    pub(crate) fn check(&mut self, found: Object<'_>) {
        let (node, check) = (folded(&found.text("Node")), rows::check(found));
        let definition = found.object("Definition").map(rows::definition);
        self.0
            .check_definitions
            .extend(definition.map(|it| ((node.clone(), check.id.clone()), it)));
        let (create_index, modify_index) = rows::indexes(found, 0);
        self.0.checks.push(CheckRow { node, check, create_index, modify_index });
    }

    fn node_with_services(&mut self, found: Object<'_>) {
        let node = self.node(found.object_or_empty("Node"));
        found.object_map("Services").into_values().for_each(|it| self.service(node.clone(), it));
    }

    fn dumped_node(&mut self, found: Object<'_>) {
        let node = self.node(found);
        found.objects("Services").into_iter().for_each(|it| self.service(node.clone(), it));
        found.objects("Checks").into_iter().for_each(|it| self.check(it));
    }

    fn instance(&mut self, found: Object<'_>) {
        let node = self.node(found.object_or_empty("Node"));
        self.service(node, found.object_or_empty("Service"));
        found.objects("Checks").into_iter().for_each(|it| self.check(it));
    }

    /// Here the fields of the service stand beside those of the node, with `Service` before their names.
    fn flat_instance(&mut self, found: Object<'_>) {
        let own = found.fields().iter().filter_map(|(name, value)| {
            let name: &[u8] = match name.as_slice()? {
                b"ServiceName" => b"Service",
                name @ (b"CreateIndex" | b"ModifyIndex") => name,
                name => name.strip_prefix(b"Service")?,
            };
            Some((name.into(), value.clone()))
        });
        let node = self.node(found);
        found.require(
            "Service",
            Object::read(&Value::Map(own.collect()), |it| self.service(node, it)).ok(),
        );
    }

    /// Adds a check, and as much of its node and service as it shows.
    fn check_with_owners(&mut self, found: Object<'_>) {
        self.check(found);
        self.placeholder(found.text("Node"), owner(found));
    }

    fn names(&mut self, found: Object<'_>) {
        for (name, tags) in found.list_map("Services") {
            self.placeholder(
                String::new(),
                Some(Service { id: name.clone(), name, tags, ..Service::default() }),
            );
        }
    }

    fn placeholder(&mut self, name: String, service: Option<Service>) {
        let (create_index, modify_index) = (0, 0);
        self.0.services.extend(service.map(|service| ServiceRow {
            node: folded(&name),
            service,
            create_index,
            modify_index,
        }));
        self.0.nodes.push(NodeRow {
            node: Node { name, ..Node::default() },
            create_index,
            modify_index,
        });
    }
}

/// What a check shows of its service.
pub(crate) fn owner(check: Object<'_>) -> Option<Service> {
    let id = Some(check.text("ServiceID")).filter(|id| !id.is_empty())?;
    Some(Service {
        id,
        name: check.text("ServiceName"),
        tags: check.texts("ServiceTags"),
        ..Service::default()
    })
}
