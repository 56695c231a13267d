//! The machine gets other addresses while the agent runs: a lease of DHCP ends, a card is plugged elsewhere.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::timeout;
use uwasa_platform_runtime::interfaces;

use super::bind;
use crate::agent::AgentHandle;
use crate::config::address::Endpoint;
use crate::config::interface::Interfaces;
use crate::config::resolve::{Resolved, on_interface};
use crate::go::errors::os_text;
use crate::mdns::Discovery;

/// An old address goes and a new one comes in several steps; this much quiet ends them.
const SETTLE: Duration = Duration::from_secs(1);

/// Hears from the kernel when addresses of this machine come and go.
#[derive(Debug)]
pub(super) struct Changes {
    /// None where the system does not tell: then nothing changes.
    source: Option<interfaces::Changes>,
    /// Something has changed and nobody was told yet.
    pending: bool,
}

impl Changes {
    /// Begins to listen.
    pub(super) fn listen() -> Self {
        let source = interfaces::Changes::listen();
        if let Err(error) = &source {
            tracing::warn!(
                target: "agent",
                "Failed to watch this machine's addresses: {}", os_text(error)
            );
        }
        Self { source: source.ok(), pending: false }
    }

    /// Waits until addresses have changed and settled. Safe to cancel.
    pub(super) async fn next(&mut self) {
        let Some(source) = &mut self.source else { return std::future::pending().await };
        loop {
            let quiet = if self.pending { SETTLE } else { Duration::MAX };
            match timeout(quiet, source.next()).await {
                Err(_) => {
                    self.pending = false;
                    return;
                }
                Ok(Err(_)) => return std::future::pending().await,
                Ok(Ok(())) => self.pending = true,
            }
        }
    }
}

/// Where an agent is, and what that rests upon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Place {
    /// Where its sockets listen.
    pub(super) bind: Endpoint,
    /// What others are told.
    pub(super) addr: SocketAddr,
    /// Whether `addr` was given by the user.
    pub(super) explicit: bool,
    /// The interface whose address `bind` is, if the user named an interface and no address.
    pub(super) interface: Option<String>,
}

/// What new addresses of the machine mean for an agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Next {
    /// Nothing.
    Stay,
    /// The address is gone, and there is no other to take.
    Lost(IpAddr),
    /// Others are to be told this address.
    Advertise(SocketAddr),
    /// The sockets are to listen here, and others to be told.
    Listen(Endpoint, SocketAddr),
}

impl Place {
    /// That of an agent which has just started.
    pub(super) fn of(agent: &AgentHandle, resolved: &Resolved) -> Self {
        let addr = agent.addr();
        // The system may have chosen the port.
        let port = if resolved.bind.port == 0 { addr.port() } else { resolved.bind.port };
        Self {
            bind: Endpoint { port, ..resolved.bind },
            addr,
            explicit: resolved.advertise.is_some(),
            interface: resolved.interface.clone(),
        }
    }

    /// Has the agent follow its machine.
    pub(super) async fn follow(&mut self, agent: &AgentHandle, discovery: Option<&Discovery>) {
        let (bind, addr, sockets) = match self.next(&Interfaces::read()) {
            Next::Stay => return,
            Next::Lost(ip) => {
                tracing::warn!(
                    target: "agent",
                    "address {ip} is gone from this machine, others cannot reach this agent: check the network, or -bind, \
                     -iface and -advertise"
                );
                return;
            }
            Next::Advertise(addr) => (self.bind, addr, None),
            Next::Listen(bind, addr) => match bind::bind(bind) {
                Ok(bound) => (bind, addr, Some((bound.udp, bound.tcp))),
                Err(error) => {
                    tracing::error!(target: "agent", "Failed to move to the new address {bind}: {error}");
                    return;
                }
            },
        };
        tracing::warn!(
            target: "agent",
            "address {} is gone from this machine: now advertising {addr}", self.addr.ip()
        );
        if let Err(error) = agent.move_to(addr, sockets).await {
            tracing::error!(target: "agent", "Failed to move to the new address {addr}: {}", os_text(&error));
            return;
        }
        if let Some(discovery) = discovery {
            discovery.move_to(addr);
        }
        (self.bind, self.addr) = (bind, addr);
    }

    /// Looks whether the machine still has the address. As long as it has, a better one changes nothing: a bridge that
    /// comes later is no reason to move.
    pub(super) fn next(&self, interfaces: &Interfaces) -> Next {
        let listening = self.bind.listen_ip();
        let told = |ip| SocketAddr::new(ip, self.addr.port());
        if listening.is_unspecified() {
            if self.explicit || interfaces.owns(self.addr.ip()) {
                return Next::Stay;
            }
            let private = interfaces.private_address();
            return private.map_or(Next::Lost(self.addr.ip()), |ip| Next::Advertise(told(ip)));
        }
        if interfaces.owns(listening) {
            return Next::Stay;
        }
        let any =
            Endpoint { ip: Some(std::net::Ipv4Addr::UNSPECIFIED.into()), port: self.bind.port };
        let found = self.interface.as_ref().and_then(|name| {
            interfaces.get(name)?;
            on_interface(name, any, interfaces, &mut Vec::new()).ok()
        });
        match found {
            Some(bind) if self.explicit => Next::Listen(bind, self.addr),
            Some(bind) => Next::Listen(bind, told(bind.listen_ip())),
            None => Next::Lost(listening),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(bind: &str, addr: &str, interface: Option<&str>) -> Place {
        Place {
            bind: Endpoint { ip: Some(bind.parse().unwrap()), port: 7_946 },
            addr: SocketAddr::new(addr.parse().unwrap(), 7_946),
            explicit: false,
            interface: interface.map(str::to_owned),
        }
    }

    fn next(place: &Place, interfaces: &[(&str, &[&str])]) -> String {
        match place.next(&Interfaces::of(interfaces)) {
            Next::Stay => "stay".to_owned(),
            Next::Lost(ip) => format!("lost {ip}"),
            Next::Advertise(addr) => format!("advertise {addr}"),
            Next::Listen(bind, addr) => format!("listen {bind} {addr}"),
        }
    }

    #[test]
    fn an_agent_moves_only_when_its_address_is_gone() {
        let any = place("0.0.0.0", "10.0.0.5", None);
        assert_eq!(
            next(&any, &[("docker0", &["172.17.0.1/16"]), ("eth0", &["10.0.0.5/24"])]),
            "stay"
        );
        assert_eq!(next(&any, &[("eth0", &["10.0.0.9/24"])]), "advertise 10.0.0.9:7946");
        assert_eq!(next(&any, &[("eth0", &[])]), "lost 10.0.0.5");
        let told = Place { explicit: true, ..any };
        assert_eq!(next(&told, &[("eth0", &["10.0.0.9/24"])]), "stay");
    }

    #[test]
    fn sockets_on_a_named_interface_follow_it_and_those_on_a_given_address_cannot() {
        let moved: (&str, &[&str]) = ("eth0", &["169.254.1.1/16", "10.0.0.9/24"]);
        let named = place("10.0.0.5", "10.0.0.5", Some("eth0"));
        assert_eq!(next(&named, &[moved]), "listen 10.0.0.9:7946 10.0.0.9:7946");
        let told = Place { addr: "8.8.8.8:1".parse().unwrap(), explicit: true, ..named.clone() };
        assert_eq!(next(&told, &[moved]), "listen 10.0.0.9:7946 8.8.8.8:1");
        assert_eq!(next(&named, &[("eth1", &["10.0.0.9/24"])]), "lost 10.0.0.5");
        let given = place("10.0.0.5", "10.0.0.5", None);
        assert_eq!(next(&given, &[moved]), "lost 10.0.0.5");
        assert_eq!(next(&given, &[("eth0", &["10.0.0.5/24"])]), "stay");
    }
}
