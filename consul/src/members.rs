//! What a server does for the members that gossip knows: hosts enter the catalog, fail, and leave it.

mod nodes;

use std::sync::Arc;
use std::time::Duration;

use uwasa_agent::event::{AgentEvent, Member, MemberEventKind};
use uwasa_agent::filter::Filter;
use uwasa_agent::task;
use uwasa_catalog::entry::{Change, Coordinate, Node, Registration, Service};
use uwasa_catalog::store::Store;

use crate::gossip::VERSION;
use crate::host::Host;
use crate::remote;
use nodes::{CHECK, alive};

/// Events that wait; who loses one finds the difference at the next comparison.
const EVENTS: usize = 4_096;
const COMPARE: Duration = Duration::from_secs(60);
/// How often the own coordinate is told.
const COORDINATES: Duration = Duration::from_secs(15);

/// Brings the catalog up to date now and from now on.
///
/// # Errors
/// The own host cannot be registered.
pub(crate) async fn follow(host: &Arc<Host>) -> Result<(), String> {
    if host.server.leads() {
        // Whoever sees the addresses of this host finds its server, too.
        host.server.have_changed(own(host, false)).await?;
        host.server.have_changed(own(host, true)).await?;
    }
    let filters = Filter::parse_list("*").unwrap_or_default();
    let mut events = host.rings.lan.subscribe(EVENTS, filters, "catalog".to_owned()).await;
    let host = Arc::clone(host);
    task::spawn(async move {
        let mut compare = tokio::time::interval(COMPARE);
        let mut coordinates = tokio::time::interval(COORDINATES);
        let (mut status, mut led, mut told) = (host.server.follow_status(), false, None);
        let mut missed = Vec::new();
        // After a long wait for the disk two comparisons must not follow each other at once.
        compare.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let done = tokio::select! {
                event = events.next() => match event.as_deref() {
                    None => return,
                    Some(event @ AgentEvent::User { .. }) => {
                        if let Some(command) = host.with_local(|local, _| host.events.hear(event, local)) {
                            remote::start(&host, &command);
                        }
                        Ok(())
                    }
                    Some(AgentEvent::Members { kind: MemberEventKind::Reap, members }) => {
                        let names: Vec<_> = members.iter().map(|member| member.name.to_string()).collect();
                        all(&host, &names).await
                    }
                    Some(AgentEvent::Members { .. }) => all(&host, &[]).await,
                    Some(AgentEvent::Query { .. }) => Ok(()),
                },
                _ = compare.tick() => compare_all(&host, &mut missed).await,
                _ = coordinates.tick() => tell_coordinate(&host, &mut told).await,
                changed = status.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    // What the last leader has not told any more.
                    if begins(&mut led, host.server.leads()) { all(&host, &[]).await } else { Ok(()) }
                }
            };
            if let Err(error) = done {
                tracing::warn!(target: "agent", "the catalog lags behind the members: {error}");
            }
        }
    });
    Ok(())
}

/// Whether this server has just begun to lead; `led`: whether it did when it was last asked.
fn begins(led: &mut bool, leads: bool) -> bool {
    !std::mem::replace(led, leads) && leads
}

/// This host with its server; `whole`: with all that is known of it.
fn own(host: &Host, whole: bool) -> Change {
    let address = host.who.address.to_string();
    let family = if host.who.address.is_ipv4() {
        ["lan_ipv4", "wan_ipv4"]
    } else {
        ["lan_ipv6", "wan_ipv6"]
    };
    let tags = ["lan", "wan"].into_iter().chain(family);
    let mut meta = host.config.said.maps.get("node_meta").cloned().unwrap_or_default();
    meta.insert("consul-network-segment".to_owned(), String::new());
    let tagged_addresses =
        tags.filter(|_| whole).map(|tag| (tag.to_owned(), address.clone())).collect();
    let node = Node {
        name: host.config.node.clone(),
        id: host.who.id.clone(),
        tagged_addresses,
        address,
        meta,
    };
    let facts = [
        ("non_voter", "false"),
        ("raft_version", "3"),
        ("serf_protocol_current", "2"),
        ("serf_protocol_max", "5"),
        ("serf_protocol_min", "1"),
        ("version", VERSION),
    ];
    let service = host.config.server.then(|| Service {
        id: "consul".to_owned(),
        name: "consul".to_owned(),
        port: i64::from(host.config.ports.server),
        meta: facts.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        ..Service::default()
    });
    Change::Register(Registration { node, skip_node_update: false, service, checks: vec![alive()] })
}

/// What the catalog does not know yet of this host and its server.
///
/// # Errors
/// Its name or id is that of another living agent: whatever this one said would undo what that one says.
pub(crate) async fn own_news(host: &Host, store: &Store) -> Result<Option<Change>, String> {
    let wanted = own(host, true);
    let Change::Register(Registration { node, service, .. }) = &wanted else { return Ok(None) };
    let name = &host.config.node;
    let is_known = store.nodes().get(name).is_some_and(|row| row.node == *node)
        && store.checks().get(name, CHECK).is_some()
        && service.as_ref().is_none_or(|service| {
            store.services().get(name, &service.id).is_some_and(|row| row.service == *service)
        });
    if is_known {
        return Ok(None);
    }
    let members = of_datacenter(host).await;
    nodes::may_register(store, node, &members, host.server.leads())?;
    Ok(Some(wanted))
}

/// What a leader does for the members that gossip knows. `forgotten`: nodes that go unless gossip knows them after all.
async fn all(host: &Host, forgotten: &[String]) -> Result<(), String> {
    if !host.server.leads() {
        return Ok(());
    }
    let members = of_datacenter(host).await;
    for member in members.iter().filter(|member| *member.name != *host.config.node) {
        match nodes::wanted(&host.server.store(), member, &members) {
            Ok(Some(wanted)) => host.server.have_changed(wanted).await?,
            Ok(None) => {}
            Err(conflict) => tracing::warn!(target: "agent", "{conflict}"),
        }
    }
    if !forgotten.is_empty() {
        let unknown = nodes::unknown(&host.server.store(), &members);
        for node in unknown.into_iter().filter(|node| forgotten.contains(node)) {
            tracing::info!(target: "agent", "node {node} leaves the catalog: gossip knows it no longer");
            host.server.have_changed(nodes::gone(node)).await?;
        }
    }
    Ok(())
}

/// The same from time to time. Nodes that are `missed` twice in a row go: a leader that has just begun may not know all yet.
async fn compare_all(host: &Host, missed: &mut Vec<String>) -> Result<(), String> {
    all(host, &std::mem::take(missed)).await?;
    if host.server.leads() {
        *missed = nodes::unknown(&host.server.store(), &of_datacenter(host).await);
    }
    Ok(())
}

async fn of_datacenter(host: &Host) -> Vec<Member> {
    let mut members = host.rings.lan.members().await;
    members.retain(|member| member.tags.get("dc").is_none_or(|dc| dc == host.config.datacenter));
    members
}

async fn tell_coordinate(host: &Host, told: &mut Option<Coordinate>) -> Result<(), String> {
    let name = &host.config.node;
    let Some(found) = host.rings.lan.coordinate(name).await else { return Ok(()) };
    let coordinate = Coordinate {
        vec: found.vec.to_vec(),
        error: found.error,
        adjustment: found.adjustment,
        height: found.height,
    };
    if told.as_ref() == Some(&coordinate) {
        return Ok(());
    }
    let change = Change::Coordinates(vec![(name.clone(), coordinate.clone())]);
    host.server.have_changed(change).await?;
    *told = Some(coordinate);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::begins;

    #[test]
    fn a_server_that_leads_a_second_time_begins_again() {
        let mut led = false;
        let begun = [true, true, false, false, true].map(|leads| begins(&mut led, leads));
        assert_eq!(begun, [true, false, false, false, true]);
    }
}
