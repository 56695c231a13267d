//! The DNS settings of the configuration. A reload replaces them as a whole.

use std::net::{IpAddr, SocketAddr};

use thiserror::Error;
use uwasa_agent::sockets;
use uwasa_consul_core::agent::CachePolicy;
use uwasa_consul_core::dns::Settings;
use uwasa_consul_core::rpc::Staleness;

use super::DnsError;
use super::recursor::Recursors;
use crate::config::Config;

const DNS_PORT: u16 = 53;

/// The DNS configuration.
pub(crate) struct Options {
    pub(super) settings: Settings,
    pub(super) staleness: Staleness,
    /// With `use_cache`.
    pub(super) cache: Option<CachePolicy>,
    pub(super) recursors: Recursors,
}

/// Why an entry of `recursors` cannot be used.
#[derive(PartialEq, Eq, Debug, Error)]
pub(crate) enum AddressError {
    #[error("{0}")]
    Unresolved(String),
    #[error("the host or the port is missing")]
    Incomplete,
}

impl Options {
    /// Blocks while the host names of recursors are resolved.
    ///
    /// # Errors
    /// [`DnsError::Recursor`].
    pub(crate) fn read(config: &Config) -> Result<Self, DnsError> {
        let dns = &config.dns;
        let mut addresses = Vec::new();
        for text in dns.recursors.iter().filter(|_| config.ports.dns != 0) {
            let addr =
                recursor(text).map_err(|why| DnsError::Recursor { text: text.clone(), why })?;
            if !addresses.contains(&addr) {
                addresses.push(addr);
            }
        }
        let staleness = match dns.max_stale {
            _ if !dns.allow_stale && !dns.use_cache => Staleness::Leader,
            Some(limit) => Staleness::AtMost(limit),
            None => Staleness::Any,
        };
        Ok(Self {
            settings: dns.settings(&config.datacenter, config.service_ttl(), !addresses.is_empty()),
            staleness,
            cache: dns.use_cache.then(|| CachePolicy::of_dns(dns.cache_max_age, dns.max_stale)),
            recursors: Recursors::new(&addresses, dns.recursor_timeout),
        })
    }
}

/// An IP address or host name, with or without a port.
fn recursor(text: &str) -> Result<SocketAddr, AddressError> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let without_zone = bare.split_once('%').map_or(bare, |(ip, _)| ip);
    let with_port = match without_zone.parse() {
        Ok(IpAddr::V6(_)) => format!("[{bare}]:{DNS_PORT}"),
        _ if text.contains(':') => text.to_owned(),
        _ => format!("{text}:{DNS_PORT}"),
    };
    let addr = sockets::resolve(&with_port).map_err(AddressError::Unresolved)?;
    if text.is_empty() || addr.port() == 0 {
        return Err(AddressError::Incomplete);
    }
    Ok(addr)
}

#[cfg(test)]
mod tests {
    use super::recursor;

    #[test]
    fn a_recursor_may_lack_its_port_in_either_family() {
        for (text, addr) in [
            ("192.0.2.1", "192.0.2.1:53"),
            ("192.0.2.1:5300", "192.0.2.1:5300"),
            ("2001:db8::1", "[2001:db8::1]:53"),
            ("[2001:db8::1]", "[2001:db8::1]:53"),
            ("[2001:db8::1]:5300", "[2001:db8::1]:5300"),
        ] {
            assert_eq!(recursor(text).map(|addr| addr.to_string()), Ok(addr.to_owned()));
        }
        for text in ["", "192.0.2.1:0", "192.0.2.1:80800", "192.0.2.1:53:53"] {
            assert!(recursor(text).is_err(), "{text:?}");
        }
    }
}
