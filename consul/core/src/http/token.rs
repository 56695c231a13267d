//! The tokens of a request, and those that an agent holds.

use super::target::Params;
use crate::acl::Secret;

/// The tokens that a request presents, the one that counts first. `header` finds a header by its name in any case.
pub fn tokens<'a>(
    target: &str,
    header: impl Fn(&str) -> Option<&'a str>,
) -> impl Iterator<Item = Secret> {
    let query = target.split_once('?').map(|(_, query)| query);
    let query = query.filter(|query| query.contains("token") || query.contains('%'));
    let parameter = query.and_then(|query| Params::parse(query).get("token").map(Secret::from));
    let bearer = header("authorization").and_then(|value| value.trim().split_once(' '));
    let bearer = bearer.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let headers = header("x-consul-token").into_iter().chain(bearer.map(|(_, token)| token.trim()));
    parameter.into_iter().chain(headers.map(Secret::from)).filter(|token| !token.is_empty())
}

/// What an agent uses one of its tokens for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TokenKind {
    /// Requests without a token.
    Default,
    /// Its own node, removals from the catalog, and `exec`.
    Agent,
    /// Known to this agent alone: it opens its endpoints without a server.
    Recovery,
    /// Copies from the primary datacenter.
    Replication,
    /// DNS queries.
    Dns,
    /// Services and checks of configuration files.
    Registration,
}

impl TokenKind {
    /// Their names in `/v1/agent/token/`. The first name of each is the one on disk.
    const NAMES: [(&'static str, Self); 11] = [
        ("default", Self::Default),
        ("agent", Self::Agent),
        ("agent_master", Self::Recovery),
        ("replication", Self::Replication),
        ("dns", Self::Dns),
        ("config_file_service_registration", Self::Registration),
        ("agent_recovery", Self::Recovery),
        ("acl_token", Self::Default),
        ("acl_agent_token", Self::Agent),
        ("acl_agent_master_token", Self::Recovery),
        ("acl_replication_token", Self::Replication),
    ];

    /// The kind with this name, old or new.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind)
    }

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize].0
    }
}
