//! What each endpoint shows of the rows.

use std::collections::BTreeMap;

use uwasa_sim_engine::fact::api::{Data, Id, KEYS, Query, Read, Reply, Select, Status};

use super::Model;

const NOT_FOUND: Reply = Reply::Status(404);

impl Model<'_> {
    pub(super) fn read(&mut self, read: &Read) -> Reply {
        let ids = match *read {
            Read::Txn(ref steps) => return self.transaction(steps),
            Read::Key(key) | Read::Raw(key) if !self.has(Id::Key(key)) => return NOT_FOUND,
            Read::Key(key) => vec![Id::Key(key)],
            Read::Raw(key) => return Reply::Value(self.entry(key).value),
            Read::Tree(prefix) | Read::Names { prefix, .. } if self.tree(prefix).is_empty() => return NOT_FOUND,
            Read::Tree(prefix) => self.tree(prefix),
            Read::Names { prefix, has_separator } => return self.names(prefix, has_separator),
            Read::Session(number) => vec![Id::Session(number)],
            Read::Sessions(node) => {
                self.ids(&|_, data| matches!(data, Data::Session(it) if node.is_none_or(|node| it.node == node)))
            }
            Read::Query(number) if !self.has(Id::Query(number)) => return NOT_FOUND,
            Read::Query(number) => vec![Id::Query(number)],
            Read::Queries => self.ids(&|id, _| matches!(id, Id::Query(_))),
            Read::Execute(name) => match self.resolve(name) {
                Some(query) => self.run(query),
                None => return NOT_FOUND,
            },
            Read::Nodes => self.ids(&|id, _| matches!(id, Id::Node(_))),
            Read::Node(node) => self.ids(&|id, _| matches!(id, Id::Node(on) | Id::Service(on, _) if on == node)),
            Read::Services => return self.services(),
            Read::Instances(service, select) => self.instances(service, select).iter().map(|it| it[1]).collect(),
            Read::Health { service, select, only_passing } => {
                let mut instances = self.instances(service, select);
                instances.retain(|it| !only_passing || self.worst(it) == Status::Passing);
                instances.concat()
            }
            Read::NodeChecks(node) => self.ids(&|id, _| matches!(id, Id::Check(on, _) if on == node)),
            Read::ServiceChecks(service) => self.instances(service, Select::Tags(0)).iter().map(|it| it[3]).collect(),
            Read::Checks(None) => self.ids(&|id, _| matches!(id, Id::Check(..))),
            Read::Checks(status) => self.ids(&|id, _| self.status(id) == status),
        };
        for id in ids {
            self.show(id, true);
        }
        Reply::Rows(std::mem::take(&mut self.shown))
    }

    fn names(&self, prefix: &str, has_separator: bool) -> Reply {
        let mut names = Vec::new();
        for (key, name) in (0..).zip(KEYS) {
            if let Some(rest) = name.strip_prefix(prefix).filter(|_| self.has(Id::Key(key))) {
                let end = rest.find('/').filter(|_| has_separator).map_or(rest.len(), |at| at + 1);
                names.push(name[..prefix.len() + end].to_owned());
            }
        }
        names.dedup();
        Reply::Names(names)
    }

    fn services(&self) -> Reply {
        let mut services = BTreeMap::new();
        for row in &self.rows {
            if let Data::Service { name, tags, .. } = row.data {
                *services.entry(name).or_insert(0) |= tags;
            }
        }
        Reply::Services(services.into_iter().collect())
    }

    /// For each instance: its node, itself, the node's check and its own. The checks need not exist.
    fn instances(&self, service: u8, select: Select) -> Vec<[Id; 4]> {
        let mut instances = Vec::new();
        for row in &self.rows {
            let (Id::Service(node, number), Data::Service { name, tags, port }) =
                (row.id, row.data)
            else {
                continue;
            };
            let is_selected = match select {
                Select::Tags(wanted) => tags & wanted == wanted,
                Select::Port(wanted) => port == wanted,
                Select::Zone(wanted) => {
                    matches!(self.get(Id::Node(node)), Some(Data::Node { zone, .. }) if zone == wanted)
                }
            };
            if name == service && is_selected {
                instances.push([
                    Id::Node(node),
                    row.id,
                    Id::Check(node, 0),
                    Id::Check(node, number),
                ]);
            }
        }
        instances
    }

    /// The worst status of the checks among these rows.
    fn worst(&self, ids: &[Id]) -> Status {
        ids.iter().filter_map(|id| self.status(*id)).max().unwrap_or(Status::Passing)
    }

    /// The query with this name, or else the template with the longest prefix of it.
    fn resolve(&self, name: u8) -> Option<Query> {
        let queries = self.rows.iter().filter_map(|row| match row.data {
            Data::Query(it) if it.name == name || (it.is_template && it.name < name) => Some(it),
            _ => None,
        });
        queries.max_by_key(|query| query.name)
    }

    fn run(&self, query: Query) -> Vec<Id> {
        let tolerated = if query.only_passing { Status::Passing } else { Status::Warning };
        let tagged = self.instances(query.service, Select::Tags(1));
        let mut instances = self.instances(query.service, Select::Tags(0));
        instances.retain(|it| {
            let checks = if query.ignores_node_check { &it[3..] } else { &it[2..] };
            self.worst(checks) <= tolerated
                && query.tag.is_none_or(|is_wanted| tagged.contains(it) == is_wanted)
        });
        instances.concat()
    }
}
