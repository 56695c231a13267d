//! Fetches the rows of a DNS question or a view, with those to which their addresses lead.

use std::collections::BTreeSet;

use uuid::Uuid;
use uwasa_consul_core::api::{self, Extract, Failover, QueryMeta};
use uwasa_consul_core::dns::{self, subject};
use uwasa_consul_core::entry::{PreparedQuery, folded};
use uwasa_consul_core::store::{QueryRow, RowSet};

use crate::caller::Caller;
use crate::error::Error;
use crate::rows::{HEALTH, Listing, Rows};

/// Most calls for the names in the zone to which addresses lead. From half as many nodes on, one call lists all.
const TARGETS_MAX: usize = 64;

pub(crate) struct Fetched {
    pub(crate) rows: Rows,
    pub(crate) index: u64,
    pub(crate) meta: QueryMeta,
    pub(crate) datacenter: String,
    pub(crate) query: Option<Failover>,
    /// The rows that it has. With `tag`, those of the root are not among them.
    pub(crate) sets: BTreeSet<RowSet>,
}

impl Fetched {
    pub(crate) fn empty(caller: Caller<'_>) -> Self {
        let datacenter = caller.datacenter.to_owned();
        Self {
            rows: Rows::default(),
            index: 1,
            meta: QueryMeta::LEADER,
            datacenter,
            query: None,
            sets: BTreeSet::new(),
        }
    }

    /// The rows of the extract's root. With `tag`, only the instances that have it.
    pub(crate) async fn root(
        caller: Caller<'_>,
        extract: &Extract,
        tag: Option<String>,
    ) -> Result<Self, Error> {
        let (mut it, near) = (Self::empty(caller), extract.near.as_deref());
        it.sets.extend(tag.is_none().then(|| extract.root.clone()));
        let mut fields = Vec::from_iter(near.map(|node| ("Source", caller.source(node, None))));
        let answer = match &extract.root {
            RowSet::Service(name) => {
                fields.extend([
                    ("ServiceName", (**name).into()),
                    ("TagFilter", tag.is_some().into()),
                    ("ServiceTags", tag.into_iter().collect()),
                ]);
                it.rows.fetch(caller, HEALTH, fields).await?
            }
            RowSet::Node(name) => {
                // The view of the names without rows needs a query to block on, and a server refuses an empty name.
                let name = if name.is_empty() { "." } else { name };
                let answer =
                    it.rows.fetch(caller, Listing::Node, vec![("Node", name.into())]).await?;
                it.rows.0.services.clear();
                answer
            }
            RowSet::Nodes => it.rows.fetch(caller, Listing::Nodes, fields).await?,
            RowSet::Address(ip) => {
                let answer = it.rows.fetch(caller, Listing::Nodes, fields).await?;
                it.rows.0.nodes.retain(|row| subject::is_at(row, *ip));
                if it.rows.0.nodes.is_empty() {
                    it.rows
                        .fetch(
                            caller,
                            Listing::Instances,
                            vec![("ServiceAddress", ip.to_string().into())],
                        )
                        .await?;
                }
                answer
            }
            RowSet::Query(name) => {
                match it.rows.execute(caller, name, (near.unwrap_or_default(), extract.ip), 0).await
                {
                    Ok((answer, query)) => {
                        it.sets.insert(RowSet::Service(folded(&query.query.service)));
                        it.datacenter = Some(answer.text("Datacenter")?)
                            .filter(|it| !it.is_empty())
                            .unwrap_or(it.datacenter);
                        it.query = Some(query);
                        answer
                    }
                    Err(Error::Refused(api::Error::NotFound(_))) => return Ok(it),
                    Err(error) => return Err(error),
                }
            }
            _ => return Err(Error::unsupported("a view of these rows")),
        };
        if near.is_some() && it.query.is_none() {
            it.rows.keep_order();
        }
        Ok(Self { index: answer.index(), meta: answer.meta(), ..it })
    }

    /// Adds the rows of the addresses that are names in the zone.
    pub(crate) async fn follow(
        &mut self,
        caller: Caller<'_>,
        zone: &dns::Settings,
    ) -> Result<(), Error> {
        while let Some(target) = self.next_target(zone) {
            if self.sets.len() > TARGETS_MAX {
                return Err(Error::Unsupported(format!(
                    "a name that leads to more than {TARGETS_MAX} others"
                )));
            }
            let caller = Caller { datacenter: &self.datacenter, ..caller.at_once() };
            let mut found = Box::pin(Self::root(caller, &target.clone().into(), None)).await?;
            if let RowSet::Query(name) = &target {
                found.store_query(name, Uuid::from_u128(self.sets.len() as u128));
            }
            self.rows.0.join(*found.rows.0);
            self.sets.insert(target);
        }
        Ok(())
    }

    fn next_target(&self, zone: &dns::Settings) -> Option<RowSet> {
        let rows = &self.rows.0;
        let hosts = rows
            .nodes
            .iter()
            .flat_map(subject::hosts_of_node)
            .chain(rows.services.iter().flat_map(subject::hosts_of));
        let targets = hosts
            .filter(|it| !it.is_empty())
            .filter_map(|host| subject::target(host, zone, &self.datacenter));
        let is_wide = self.sets.len() >= TARGETS_MAX / 2;
        targets
            .map(|it| if is_wide && matches!(it, RowSet::Node(_)) { RowSet::Nodes } else { it })
            .find(|it| !self.sets.contains(it))
    }

    /// Keeps the result of a prepared query apart from other instances of its service, as the service `id`.
    fn store_query(&mut self, name: &str, id: Uuid) {
        let (Some(Failover { query, .. }), rows) = (self.query.take(), &mut self.rows.0) else {
            return;
        };
        for row in &mut rows.services {
            (row.service.id, row.service.name) =
                (format!("{id}{}", row.service.id), id.to_string());
        }
        rows.checks.clear();
        rows.coordinates.clear();
        let query = PreparedQuery {
            id,
            name: name.to_owned(),
            service: id.to_string(),
            near: String::new(),
            ..query
        };
        rows.queries.push(QueryRow { query, create_index: 0, modify_index: 0 });
    }
}
