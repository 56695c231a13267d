//! Collects the rows of an extract on a server, with only those that the caller may read.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::acl::Authorizer;
use crate::api::{self, Cursor, Extract, ExtractCall, ExtractReply, SETS_MAX, Stamp};
use crate::dns::{self, subject};
use crate::entry::{self, PreparedQuery, QueryOptions, folded};
use crate::memo::trimmed;
use crate::query::{self, Failover, Source};
use crate::store::delta::checksum;
use crate::store::extract::{ORIGIN, Picked, RowSet};
use crate::store::{Scope, ServiceRow, Store};

#[derive(Clone)]
pub(super) struct Collected {
    pub(super) rows: Bytes,
    pub(super) is_filtered: bool,
    /// Its cursor is still to be set.
    pub(super) reply: ExtractReply,
}

struct Collector<'a> {
    store: &'a Store,
    caller: &'a Authorizer,
    datacenter: &'a str,
    zone: Option<dns::Settings>,
    picked: Picked,
    /// The rows to which the addresses of the picked ones lead.
    targets: BTreeSet<RowSet>,
    is_filtered: bool,
    cost: usize,
}

/// `None`: rows cannot stand for the answer, so the read must run on a server.
pub(super) fn collect(
    store: &Store,
    call: &ExtractCall,
    caller: &Authorizer,
    datacenter: &str,
) -> Option<Collected> {
    let Extract { root, near, agent, ip, zone } = &call.extract;
    let zone = zone.clone().map(subject::zone);
    let (picked, targets) = Default::default();
    let mut it =
        Collector { store, caller, datacenter, zone, picked, targets, is_filtered: false, cost: 0 };
    let prepared =
        match (&call.failover, call.extract.query().map(|name| api::resolve_query(store, name))) {
            (Some(failover), _) => Some((**failover).clone()),
            (None, Some(Ok(found))) => {
                Some(Failover { query: found.query, options: found.options, count: 0 })
            }
            (None, None | Some(Err(api::Error::NotFound(_)))) => None,
            (None, Some(Err(_))) => return None,
        };
    it.add(root);
    let selected = prepared.as_ref().map(|query| it.add_selected(query));
    let is_polled = prepared.as_ref().is_some_and(|own| {
        own.count > 0 || query::may_fail_over(&own.query) && it.picked.nodes.is_empty()
    });
    let mut sets = BTreeSet::from([root.clone()]);
    while let Some(target) = it.targets.pop_first() {
        // One store cannot hold rows for two queries, or under the rights of two tokens.
        if matches!(target, RowSet::Query(_))
            || Some(&target) == selected.as_ref()
            || caller.borrower.is_some()
        {
            return None;
        }
        if sets.insert(target.clone()) {
            it.add(&target);
        }
    }
    let near = near.as_deref().or(prepared.as_ref().map(|it| &*it.query.near)).unwrap_or_default();
    let needs_ip = prepared.is_some() && near == "_ip";
    let origin = if prepared.is_some() {
        query::origin(store, near, Source::new(agent, *ip))
    } else {
        folded(near)
    };
    sets.extend(selected.into_iter().chain(needs_ip.then_some(RowSet::Nodes)));
    if sets.len() >= SETS_MAX {
        // That covers the whole catalog.
        sets = BTreeSet::from([root.clone(), RowSet::Checks(String::new())]);
    }
    sets.extend((!origin.is_empty()).then_some(RowSet::Coordinates));
    let rows = trimmed(it.picked.encode(store, &it.nearest_first(&origin, prepared.is_some())));
    let (query, mut header) = (prepared.map(without_selectors), Vec::new());
    entry::encode(&(checksum(&rows), &query, datacenter), &mut header);
    let stamp = Stamp {
        cursor: Cursor(0, 0),
        checksum: checksum(&header),
        sets: sets.into_iter().collect(),
    };
    let reply = ExtractReply {
        stamp,
        datacenter: datacenter.to_owned(),
        cost: it.cost as u64,
        query,
        needs_ip,
        is_polled,
    };
    Some(Collected { rows, is_filtered: it.is_filtered, reply })
}

/// What an answer shows of a prepared query. To run one takes no right to read its definition.
fn without_selectors(Failover { query, options, count }: Failover) -> Failover {
    let PreparedQuery { service, ttl, .. } = query;
    Failover {
        query: PreparedQuery { service, ttl, near: ORIGIN.to_owned(), ..PreparedQuery::default() },
        options: QueryOptions {
            ignore_check_ids: options.ignore_check_ids,
            ..QueryOptions::default()
        },
        count,
    }
}

impl<'a> Collector<'a> {
    fn visible<'b>(&mut self, scope: Scope<'b>) -> Cow<'b, Store>
    where
        'a: 'b,
    {
        let view = self.store.visible([scope], self.caller);
        self.is_filtered |= matches!(view, Cow::Owned(_));
        if matches!(scope, Scope::Catalog | Scope::Nodes) {
            self.cost += self.store.nodes().all().count() + self.store.services().all().count();
        }
        view
    }

    fn add(&mut self, set: &RowSet) {
        match set {
            RowSet::Service(name) => {
                self.visible(Scope::Service(name))
                    .services()
                    .named(name)
                    .for_each(|row| self.add_instance(row));
            }
            RowSet::Node(name) if self.store.shows_node(name, self.caller) => self.add_node(name),
            RowSet::Host(name) => {
                let view = self.visible(Scope::Node(name));
                let Some(row) = view.nodes().find(name) else {
                    return;
                };
                self.add_node(&row.node.name);
                view.services().of_node(&row.node.name).for_each(|row| self.add_instance(row));
                view.checks().of_node(&row.node.name).for_each(|row| self.picked.check(row));
            }
            RowSet::Nodes => self
                .visible(Scope::Nodes)
                .nodes()
                .all()
                .for_each(|row| self.add_node(&row.node.name)),
            RowSet::Instances => self
                .visible(Scope::Catalog)
                .services()
                .all()
                .for_each(|row| self.picked.instance(row)),
            RowSet::Checks(status) => {
                let view = self.visible(Scope::Catalog);
                let rows = view
                    .checks()
                    .all()
                    .filter(|row| status == "any" || row.check.status == *status);
                let mut nodes = BTreeSet::new();
                for row in rows {
                    self.picked.check(row);
                    nodes.extend(row.check.service_id.is_empty().then_some(&row.node));
                }
                // A node check applies to these, so a query must return when one of them changes.
                let instances = nodes.into_iter().flat_map(|node| view.services().of_node(node));
                instances.for_each(|row| self.picked.instance(row));
            }
            RowSet::Address(ip) => {
                subject::pick_at(&self.visible(Scope::Catalog), *ip, &mut self.picked)
            }
            RowSet::Node(_) | RowSet::Query(_) | RowSet::Coordinates => {}
        }
    }

    /// Adds the instances that a prepared query selects, and returns the set that they are from.
    fn add_selected(&mut self, Failover { query, options, .. }: &Failover) -> RowSet {
        let view = self.visible(Scope::Service(&query.service));
        let found = query::execute(&view, query, &options.ignore_check_ids);
        self.cost += found.examined;
        found.instances.iter().for_each(|it| self.add_instance(it.row));
        RowSet::Service(folded(&query.service))
    }

    fn add_node(&mut self, name: &str) {
        if let Some(row) = self.store.nodes().get(name) {
            self.picked.nodes.insert(folded(name));
            subject::hosts_of_node(row).for_each(|host| self.follow(host));
        }
    }

    fn add_instance(&mut self, row: &ServiceRow) {
        self.cost += 1;
        self.add_node(&row.node);
        self.picked.instance(row);
        for owner in ["", &row.service.id] {
            self.store.checks().of_service(&row.node, owner).for_each(|it| self.picked.check(it));
        }
        subject::hosts_of(row).for_each(|host| self.follow(host));
    }

    fn follow(&mut self, host: &str) {
        self.targets.extend(
            self.zone.as_ref().and_then(|zone| subject::target(host, zone, self.datacenter)),
        );
    }

    /// The picked nodes, grouped by distance. A prepared query puts the origin itself first.
    fn nearest_first(&self, origin: &str, is_query: bool) -> Vec<Vec<&String>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for node in self.picked.nodes.iter().filter(|_| !origin.is_empty()) {
            groups
                .entry((is_query && node != origin, query::rtt(self.store, origin, node)))
                .or_default()
                .push(node);
        }
        groups.into_values().collect()
    }
}
