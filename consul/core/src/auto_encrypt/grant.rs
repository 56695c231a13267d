//! Which requests a server reads, and which names it certifies.

use std::net::IpAddr;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use uwasa_core::time::{Instant, SECOND};

use crate::acl::{Authorizer, Denied, Resource};

/// How long a certificate is valid.
pub const LIFETIME: Duration = Duration::from_secs(72 * 3_600);
/// How the common name of the CA begins. Agents recognize the CA by it, and never trust it for a server.
pub const CA_NAME_PREFIX: &str = "auto_encrypt CA ";
/// Requests per second: in all, and from one address.
const RATE_MAX: usize = 100;
const RATE_PER_ADDRESS_MAX: usize = 10;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// The rate limit of callers without a certificate.
#[derive(Debug, Default)]
pub struct Admission {
    second: u64,
    callers: Vec<IpAddr>,
}

impl Admission {
    /// Counts a caller, unless it exceeds the limit.
    pub fn admit(&mut self, from: IpAddr, now: Instant) -> bool {
        let second = now.nanos_since(Instant::ZERO) / SECOND;
        if std::mem::replace(&mut self.second, second) != second {
            self.callers.clear();
        }
        let is_admitted = self.callers.len() < RATE_MAX
            && self.callers.iter().filter(|it| **it == from).count() < RATE_PER_ADDRESS_MAX;
        self.callers.extend(is_admitted.then_some(from));
        is_admitted
    }
}

/// The URI by which a certificate names a client.
#[must_use]
pub fn client_uri(trust_domain: &str, datacenter: &str, node: &str) -> String {
    let node = utf8_percent_encode(node, ESCAPED);
    format!("spiffe://{trust_domain}/agent/client/dc/{datacenter}/id/{node}")
}

/// The datacenter and the node.
fn parts(uri: &str) -> Option<(&str, &str)> {
    let (_, path) = uri.strip_prefix("spiffe://")?.split_once('/')?;
    path.strip_prefix("agent/client/dc/")?.split_once("/id/")
}

/// Whether a certificate with this URI was issued to a client.
#[must_use]
pub fn is_client_uri(uri: &str) -> bool {
    parts(uri).is_some()
}

/// The names in a CSR.
#[derive(Clone, Debug, Default)]
pub struct Names {
    /// Exactly one is valid.
    pub uris: Vec<String>,
    /// DNS names.
    pub hosts: Vec<String>,
    /// IP addresses.
    pub addresses: Vec<IpAddr>,
}

/// Why names are not certified.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// Only one identity is checked against the token.
    #[error(
        "the CSR must have exactly one URI, spiffe://DOMAIN/agent/client/dc/DATACENTER/id/NODE"
    )]
    Uri,
    /// The client is of this other datacenter.
    #[error("the CSR is for datacenter {0:?}: ask a server there")]
    Datacenter(String),
    /// This name is reserved.
    #[error("{0:?} would match the name of a server: remove it from auto_encrypt.dns_san")]
    ServerName(String),
}

/// Why a DNS name cannot be in a client's certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidHost {
    /// TLS clients look for an address only among the addresses.
    #[error("it is an IP address: put addresses in ip_san")]
    Address,
    /// Its syntax is wrong.
    #[error(
        "it is no DNS name: use labels of 1 to 63 ASCII letters, digits, - and _, joined by dots; the first label may be *"
    )]
    Malformed,
    /// It is reserved.
    #[error("it would match the name of a server: choose another name")]
    ServerName,
}

/// Checks an entry of `auto_encrypt.dns_san`.
///
/// # Errors
/// [`InvalidHost`].
pub fn check_host(host: &str, datacenter: &str, domain: &str) -> Result<(), InvalidHost> {
    let (name, domain) =
        (host.trim_end_matches('.').to_lowercase(), domain.trim_matches('.').to_lowercase());
    let labels: Vec<_> = name.splitn(3, '.').collect();
    let is_reserved = matches!(labels[..], ["server" | "*", zone, rest]
        if rest == domain && (zone == datacenter || !["service", "node"].contains(&zone)));
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if is_reserved {
        Err(InvalidHost::ServerName)
    } else if host.parse::<IpAddr>().is_ok() {
        Err(InvalidHost::Address)
    } else if host.len() > 253 || !host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label)
    {
        Err(InvalidHost::Malformed)
    } else {
        Ok(())
    }
}

/// Checks that a caller may get a certificate for the node that [`Names::grant`] has found.
///
/// # Errors
/// It lacks `node:write`.
pub fn authorize(caller: &Authorizer, node: &str) -> Result<(), Denied> {
    caller.require(Resource::Node.write(node))
}

impl Names {
    /// The node on which the caller needs `node:write`, and the names to certify for it under this trust domain.
    ///
    /// A malformed DNS name is left out, because some TLS libraries would match one such as `s*.dc1.consul` with a server's. It is no
    /// reason to refuse the other names.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn grant(
        self,
        trust_domain: &str,
        datacenter: &str,
        domain: &str,
    ) -> Result<(String, Self), Refusal> {
        let [uri] = &self.uris[..] else { return Err(Refusal::Uri) };
        let (asked, node) = parts(uri).filter(|it| !it.1.is_empty()).ok_or(Refusal::Uri)?;
        if asked != datacenter {
            return Err(Refusal::Datacenter(asked.to_owned()));
        }
        let mut hosts = Vec::new();
        for host in self.hosts {
            match check_host(&host, datacenter, domain) {
                Ok(()) => hosts.push(host),
                Err(InvalidHost::ServerName) => return Err(Refusal::ServerName(host)),
                Err(InvalidHost::Address | InvalidHost::Malformed) => {}
            }
        }
        let node = percent_decode_str(node).decode_utf8().map_err(|_| Refusal::Uri)?.into_owned();
        let uris = vec![client_uri(trust_domain, datacenter, &node)];
        Ok((node, Self { uris, hosts, addresses: self.addresses }))
    }
}
