//! `/v1/catalog/` and `/v1/health/`: lists of nodes, services and checks.

use uwasa_core::collections::CollectTree as _;

use super::{Ask, Outcome, Response, boolean};
use crate::api::{FilterText, Query, Selection};
use crate::filter::schema::{self, Kind};

impl Ask<'_> {
    /// The parameters that filter and sort a list of this kind.
    pub(super) fn selection(&self, kind: &Kind) -> Result<Box<Selection>, Response> {
        let pair = |text: &String| match text.split_once(':') {
            Some((key, value)) => (key.to_owned(), value.to_owned()),
            None => (text.clone(), String::new()),
        };
        let near = self.params.get("near").filter(|near| !near.is_empty());
        Ok(Box::new(Selection {
            tags: self.params.all("tag").iter().map(|tag| tag.to_ascii_lowercase()).collect_tree(),
            node_meta: self.params.all("node-meta").iter().map(pair).collect_tree(),
            near: near.and_then(|near| {
                if near == "_agent" { self.own_node() } else { Some(near.to_owned()) }
            }),
            filter: FilterText::parse(self.params.get("filter").unwrap_or_default(), kind)?,
        }))
    }
}

pub(super) fn nodes(ask: &mut Ask<'_>) -> Outcome {
    ask.read(Query::Nodes(ask.selection(&schema::NODE)?))
}

pub(super) fn services(ask: &mut Ask<'_>) -> Outcome {
    ask.read(Query::Services(ask.selection(&schema::INSTANCE)?))
}

pub(super) fn instances(ask: &mut Ask<'_>) -> Outcome {
    let service = ask.name_or("Missing service name")?;
    ask.read(Query::Instances { service, selection: ask.selection(&schema::INSTANCE)? })
}

pub(super) fn node(ask: &mut Ask<'_>) -> Outcome {
    let node = ask.name_or("Missing node name")?;
    ask.read(Query::Node { node, selection: ask.selection(&schema::AGENT_SERVICE)? })
}

pub(super) fn node_services(ask: &mut Ask<'_>) -> Outcome {
    let node = ask.name_or("Missing node name")?;
    ask.read(Query::NodeServices { node, selection: ask.selection(&schema::AGENT_SERVICE)? })
}

pub(super) fn node_checks(ask: &mut Ask<'_>) -> Outcome {
    let node = ask.name_or("Missing node name")?;
    ask.read(Query::NodeChecks { node, selection: ask.selection(&schema::CHECK)? })
}

pub(super) fn service_checks(ask: &mut Ask<'_>) -> Outcome {
    let service = ask.name_or("Missing service name")?;
    ask.read(Query::ServiceChecks { service, selection: ask.selection(&schema::CHECK)? })
}

pub(super) fn checks(ask: &mut Ask<'_>) -> Outcome {
    let status = ask.name_or("Missing check state")?;
    ask.read(Query::Checks { status, selection: ask.selection(&schema::CHECK)? })
}

pub(super) fn health(ask: &mut Ask<'_>) -> Outcome {
    let service = ask.name_or("Missing service name")?;
    let only_passing = match ask.params.get("passing") {
        None => false,
        Some("") => true,
        Some(text) => {
            boolean(text).ok_or_else(|| Response::text(400, "Invalid value for ?passing"))?
        }
    };
    ask.read(Query::Health { service, only_passing, selection: ask.selection(&schema::HEALTH)? })
}
