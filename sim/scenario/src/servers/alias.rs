//! The `alias` of a service: a check that mirrors the checks of another service.

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;

use super::Servers;
use super::agent::service_named;
use crate::NodeIndex;
use crate::field::Field;
use crate::problem::Problems;
use crate::select::Names;

/// For the key of Consul's configuration files.
pub(super) const ALIAS_HINT: (&str, &str) =
    ("alias_service", "write alias = { service = \"web\" } in the service's block");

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
}

/// An alias whose target may be defined by a later block.
pub(super) struct Unresolved<'a> {
    service: Field<'a>,
    node: Option<NodeIndex>,
}

impl<'a> Unresolved<'a> {
    pub(super) fn read(
        field: &Field<'a>,
        names: &Names,
        problems: &mut Problems<'_>,
    ) -> Option<Self> {
        let wanted = "a table such as { service = \"web\", node = \"host4\" }";
        let mut table = field.table(wanted, problems)?;
        let service = table.required("service", "service = \"web\"", problems);
        let node = table.field("node").map(|field| names.member(&field, problems));
        let hints = [("alias_service", "write `service`"), ("alias_node", "write `node`")];
        table.finish(&hints, problems);
        Some(Self { service: service?, node: node.map_or(Some(None), |it| it.map(Some))? })
    }

    /// Gives the alias to the services `owners`, unless it could never pass or never fail.
    pub(super) fn resolve(
        self,
        owners: &[String],
        names: &Names,
        servers: &mut Servers,
        problems: &mut Problems<'_>,
    ) {
        let Some(target) = service_named(&self.service, servers, problems) else { return };
        let target = &servers.services[target as usize];
        let name = &target.name;
        if self.node.is_none() && owners.contains(name) {
            let message = format!("\"{name}\" would mirror itself: name another service");
            return self.service.refuse(message, problems);
        }
        let owners: BTreeSet<_> = owners.iter().collect_tree();
        let instances = servers.services.iter().filter(|it| owners.contains(&it.name));
        let mut hosts = instances.flat_map(|it| &it.on).map(|own| self.node.unwrap_or(*own));
        if let Some(host) = hosts.find(|host| target.on.binary_search(host).is_err()) {
            let example = target.on.first().map_or("", |it| names.name(*it));
            let (host, remedy) = (names.name(host), format!("write node = \"{example}\""));
            let message = format!("\"{name}\" does not run on {host}: {remedy}");
            return self.service.refuse(message, problems);
        }
        let alias = Alias { service: name.clone(), node: self.node };
        servers.aliases.extend(owners.into_iter().map(|it| (it.clone(), alias.clone())));
    }
}
