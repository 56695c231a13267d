//! The `[[work]]` blocks of clients that create, use and revoke ACL tokens.

use uwasa_core::time::{MILLISECOND, SECOND};

use super::{Around, Servers, clients};
use crate::field::Field;
use crate::problem::Problems;
use crate::{Nanos, NodeIndex};

/// A block with this key is read here.
pub(crate) const VERB: &str = "tokens";
const EVERY: Nanos = 100 * MILLISECOND;
const TIMEOUT: Nanos = 2 * SECOND;
const TTL: Nanos = 30 * SECOND;

/// Clients that create tokens, revoke them, and use each other's. With any, all agents have ACLs on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenClients {
    /// The host of each.
    pub on: Vec<NodeIndex>,
    /// When they begin.
    pub at: Nanos,
    /// When they stop.
    pub until: Nanos,
    /// The pause between an answer and the next request.
    pub every: Nanos,
    /// How long one waits for an answer.
    pub timeout: Nanos,
    /// The name in the prefix of the keys that they write and read with the tokens.
    pub name: String,
    /// `acl.token_ttl`.
    pub token_ttl: Nanos,
}

impl Servers {
    /// How long agents cache a token; `None` if ACLs are off.
    #[must_use]
    pub fn token_ttl(&self) -> Option<Nanos> {
        self.tokens.iter().map(|it| it.token_ttl).min().or(self.acl.map(|_| TTL))
    }
}

/// Reads one block into `servers`.
pub(super) fn read(
    block: &Field<'_>,
    around: &Around<'_>,
    servers: &mut Servers,
    problems: &mut Problems<'_>,
) -> Option<()> {
    if servers.federation.is_some() && servers.acl.is_none() {
        block
            .refuse("needs ACLs in all datacenters: add acl = {} at the top of the file", problems);
        return None;
    }
    let mut table = block.table("a [[work]] block", problems)?;
    let (at, until) = clients::span(&mut table, around, problems);
    let every = clients::time(&mut table, "every", EVERY, problems);
    let timeout = clients::time(&mut table, "timeout", TIMEOUT, problems);
    let token_ttl = clients::time(&mut table, "token_ttl", TTL, problems);
    let on = clients::hosts(&mut table, around, problems);
    let field = table.field(VERB)?;
    let name = field.string("a name such as \"app\"", problems);
    if super::views::switch(&mut table, "views", problems) == Some(true) {
        servers.views.token_groups.push(servers.tokens.len());
    }
    if super::views::switch(&mut table, "logins", problems) == Some(true) {
        servers.logins.push(servers.tokens.len());
    }
    table.finish(&[], problems);
    if let Some(name) = name.filter(|name| !clients::is_dns_label(name)) {
        field.refuse(
            format!("\"{name}\" is not a name: use 1 to 63 letters, digits and hyphens"),
            problems,
        );
    }
    let (on, at, until, every, timeout) = (on?, at?, until?, every?, timeout?);
    servers.tokens.push(TokenClients {
        on,
        at,
        until,
        every,
        timeout,
        name: name?.to_owned(),
        token_ttl: token_ttl?,
    });
    Some(())
}
