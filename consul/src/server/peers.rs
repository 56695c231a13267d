//! Ways to the servers that gossip knows: a server keeps one to each of the others, a client to one of them, and
//! to more while none of those answers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};
use uwasa_agent::agent::Agent;
use uwasa_agent::event::{Member as Gossiped, MemberStatus};
use uwasa_agent::filter::Filter;
use uwasa_agent::task;
use uwasa_catalog::replica::Health;

use super::Server;
use super::engine::Event;
use super::links::DOUBT;
use super::roster::Member;
use crate::chance;

/// Events of gossip that wait; whoever loses one finds the difference at the next look.
const EVENTS: usize = 1_024;
/// The events that matter here.
const KINDS: &str = "member-join,member-leave,member-failed,member-update,member-reap";
/// How often all members are looked at, whatever gossip tells.
const LOOK: Duration = Duration::from_secs(60);
/// How often a client looks whether its server answers.
const CHECK: Duration = Duration::from_millis(500);
/// Several members that come or go together are looked at together.
const PAUSE: Duration = Duration::from_millis(50);

/// Where the server of a member is reached, if it has one.
pub(crate) fn address(member: &Gossiped) -> Option<SocketAddr> {
    let port = member.tags.get("port").filter(|_| member.tags.get("role") == Some("consul"))?;
    Some(SocketAddr::new(member.addr?, port.parse().ok()?))
}

/// A way that is kept.
struct Kept {
    addr: SocketAddr,
    task: AbortHandle,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Ways {
    server: Server,
    own: String,
    kept: BTreeMap<String, Kept>,
    datacenter: String,
    /// A client calls no further server before: the last one may be about to answer.
    next: Instant,
}

impl Server {
    /// Keeps ways to the servers of a ring from now on.
    pub(crate) async fn follow(&self, ring: &Agent, own: &str, datacenter: &str) {
        let filters = Filter::parse_list(KINDS).unwrap_or_default();
        let mut events = ring.subscribe(EVENTS, filters, "servers".to_owned()).await;
        let (own, kept) = (own.to_owned(), BTreeMap::new());
        let (datacenter, next) = (datacenter.to_owned(), Instant::now());
        let mut ways = Ways { server: self.clone(), own, kept, datacenter, next };
        let ring = ring.clone();
        task::spawn(async move {
            let mut look = interval(LOOK);
            let mut check = interval(CHECK);
            check.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    event = events.next() => match event {
                        Some(_) => tokio::time::sleep(PAUSE).await,
                        None => return,
                    },
                    _ = look.tick() => {}
                    () = ways.need(&mut check), if !ways.server.serves() => {}
                }
                ways.look(&ring.members().await);
            }
        });
    }
}

impl Ways {
    /// Waits until this client needs another server.
    async fn need(&self, check: &mut Interval) {
        tokio::time::sleep_until(self.next).await;
        loop {
            tokio::select! {
                _ = check.tick() => {}
                () = self.server.shared.lacks_server.notified() => {}
            }
            if !self.server.is_in_touch() {
                return;
            }
        }
    }

    fn look(&mut self, members: &[Gossiped]) {
        let here = members.iter().filter(|member| member.tags.get("dc") == Some(&self.datacenter));
        let servers: BTreeMap<String, (SocketAddr, Health)> = here
            .filter_map(|member| {
                let health = match member.status? {
                    MemberStatus::Alive => Health::Alive,
                    MemberStatus::Failed => Health::Failed,
                    MemberStatus::Leaving | MemberStatus::Left => Health::Left,
                };
                // The leader lets others go, never itself.
                let health = if *member.name == *self.own { Health::Alive } else { health };
                Some((member.name.to_string(), (address(member)?, health)))
            })
            .collect();
        self.kept.retain(|name, kept| {
            servers.get(name).is_some_and(|(addr, health)| {
                *addr == kept.addr && (*health == Health::Alive || self.server.serves())
            })
        });
        if self.server.serves() {
            for (name, (addr, health)) in &servers {
                if *health != Health::Left && *name != self.own && !self.kept.contains_key(name) {
                    self.keep(name, *addr);
                }
            }
            let member =
                |(name, (_, health)): (String, (SocketAddr, Health))| Member { name, health };
            self.server.tell(Event::Members(servers.into_iter().map(member).collect()));
        } else {
            self.choose(&servers);
        }
    }

    /// Has a client call one more of the servers that live, if none answers.
    fn choose(&mut self, servers: &BTreeMap<String, (SocketAddr, Health)>) {
        let living = || servers.iter().filter(|(_, (_, health))| *health == Health::Alive);
        let addrs: Vec<SocketAddr> = living().map(|(_, (addr, _))| *addr).collect();
        self.server.shared.home().look(&addrs);
        self.server.shared.knows_servers.store(!addrs.is_empty(), Ordering::Relaxed);
        let now = Instant::now();
        if !self.kept.is_empty() && (self.server.is_in_touch() || now < self.next) {
            return;
        }
        self.next = now + DOUBT;
        let free: Vec<_> = living().filter(|(name, _)| !self.kept.contains_key(*name)).collect();
        let at = usize::try_from(chance::below(free.len() as u64)).unwrap_or(0);
        if let Some((name, (addr, _))) = free.get(at) {
            self.keep(name, *addr);
        }
    }

    fn keep(&mut self, name: &str, addr: SocketAddr) {
        let task = task::spawn(self.server.clone().keep_link(addr)).abort_handle();
        self.kept.insert(name.to_owned(), Kept { addr, task });
    }
}
