//! The `alias` of a service: a check that mirrors the checks of another service.

use std::collections::BTreeSet;

use crate::NodeIndex;
use crate::field::Field;
use crate::problem::Problems;
use crate::select::Names;

/// What the alias check of each instance follows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Alias {
    pub service: String,
    /// `None` stands for the host of the instance.
    pub node: Option<NodeIndex>,
}

impl Alias {
    /// The id of the alias check of `owner`.
    #[must_use]
    pub fn check_id(owner: &str) -> String {
        format!("service:{owner}:alias")
    }

    /// The host of the target, unless it is `host` itself.
    #[must_use]
    pub fn other_host(&self, host: NodeIndex) -> Option<NodeIndex> {
        self.node.filter(|node| *node != host)
    }

    /// `earlier` has the names of the services that are defined so far.
    pub(super) fn read(
        field: &Field<'_>,
        names: &Names,
        earlier: &BTreeSet<String>,
        problems: &mut Problems<'_>,
    ) -> Option<Self> {
        let wanted = "a table such as { service = \"web\", node = \"host4\" }";
        let mut table = field.table(wanted, problems)?;
        let service = table.required("service", "service = \"web\"", problems).and_then(|field| {
            let name = field.string("the name of a service", problems)?;
            if !earlier.contains(name) {
                let remedy = "define it in an earlier [[service]] block";
                field.refuse(format!("unknown service \"{name}\": {remedy}"), problems);
            }
            Some(name.to_owned())
        });
        let node = table.field("node").and_then(|field| names.member(&field, problems));
        let hints = [("alias_service", "write `service`"), ("alias_node", "write `node`")];
        table.finish(&hints, problems);
        Some(Self { service: service?, node })
    }
}
