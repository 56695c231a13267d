//! What a driver asks about the connections. These answers change nothing, so they need only the shared state.

use uwasa_consul_types::Contact;
use uwasa_core::time::Instant;

use crate::agent::io::{ConsulServer, LinkId};
use crate::agent::shared::Shared;
use crate::rpc::{Hello, LEVEL, Screen};

/// The server of a link if it is one of Consul's, with the greeting that stands for its tags.
pub(in crate::agent) fn consul_server(
    shared: &Shared,
    link: LinkId,
) -> Option<(ConsulServer, Hello)> {
    let called = shared.links.dialled.get(&link).map(|it| &it.name);
    let name = called.or_else(|| shared.discovery.chooser.observed(link))?.clone();
    let server = shared.members.get(&name)?.consul?;
    let acl = server.has_acls.then(|| shared.gate.policy().unwrap_or_default());
    Some((server, Hello { name, level: LEVEL, acl, ..Hello::default() }))
}

/// Whether a server knows its leader and is connected to all voters, or a client is connected to a responsive server.
pub(in crate::agent) fn is_connected(shared: &Shared, now: Instant) -> bool {
    if !shared.is_server() {
        return shared.links.any(now).is_some();
    }
    let status = &shared.view.status;
    status.leader.is_some()
        && status.servers.voters().all(|id| id == status.id || shared.links.to(id).is_some())
}

/// Decides how this agent looks for its seeds. It has lost the cluster if gossip shows no other live server, and a server
/// has none until it is a member of one.
pub(in crate::agent) fn contact(shared: &Shared, now: Instant) -> Contact {
    let is_waiting = shared.is_server() && shared.view.status.servers.voters().next().is_none();
    let is_useless = |(name, _): (&String, _)| {
        *name == shared.settings.context.node
            || !shared.is_server() && !shared.discovery.chooser.admits(name)
    };
    if is_connected(shared, now)
        && (shared.is_server() || shared.discovery.living().next().is_some())
    {
        Contact::Full
    } else if is_waiting || shared.discovery.living().all(is_useless) {
        Contact::Lost
    } else {
        Contact::Partial
    }
}

/// What judges the frames of a link before they are decoded; `None` if its peer is a server of this cluster, or was dialled.
pub(in crate::agent) fn screen(shared: &Shared, link: LinkId) -> Option<Screen> {
    (shared.links.accepted.get(&link)?.server == 0).then(|| Screen::new(shared.settings.body_max))
}

/// The greeting for a link that this agent dials. In another datacenter a server is only a client.
pub(in crate::agent) fn hello_for(shared: &Shared, link: LinkId) -> Hello {
    let hello = shared.hello.clone();
    if shared.wan.has_link(link) {
        Hello { id: 0, cluster: None, expect: 0, ..hello }
    } else {
        hello
    }
}
