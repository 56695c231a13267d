//! What one run of a check does, and its conversion from and to the stored form.
//!
//! Records of all releases hold a [`CheckKind`], so gRPC and H2PING checks are stored as TCP checks with a [`Protocol`].

use std::collections::BTreeMap;

use super::{CheckKind, CheckOptions, CheckSpec, Protocol};

/// One run of a check.
#[derive(Debug)]
pub enum Probe<'a> {
    /// Runs a program with arguments.
    Script(&'a [String]),
    /// Sends an HTTP request. An empty method means GET.
    Http {
        url: &'a str,
        method: &'a str,
        header: &'a BTreeMap<String, Vec<String>>,
        body: &'a str,
        tls_skip_verify: bool,
    },
    /// Opens a TCP connection to this address.
    Tcp(&'a str),
    /// Calls the gRPC health service at this address, which may end in `/SERVICE`.
    Grpc(&'a str),
    /// Sends an HTTP/2 ping to this address.
    H2Ping(&'a str),
    /// Sends a UDP datagram to this address.
    Udp(&'a str),
}

impl Probe<'_> {
    /// The kind to store with `options`.
    pub(super) fn encode(self, options: &mut CheckOptions) -> CheckKind {
        options.protocol = match self {
            Self::Grpc(_) => Protocol::Grpc,
            Self::H2Ping(_) => Protocol::H2Ping,
            _ => Protocol::None,
        };
        match self {
            Self::Script(args) => CheckKind::Script { args: args.to_vec() },
            Self::Http { url, method, header, body, tls_skip_verify } => {
                let [url, method, body] = [url, method, body].map(str::to_owned);
                CheckKind::Http { url, method, header: header.clone(), body, tls_skip_verify }
            }
            Self::Tcp(to) | Self::Grpc(to) | Self::H2Ping(to) => CheckKind::Tcp(to.to_owned()),
            Self::Udp(to) => CheckKind::Udp(to.to_owned()),
        }
    }
}

impl CheckSpec {
    /// `None` for TTL and alias checks, which never run.
    #[must_use]
    pub fn probe(&self) -> Option<Probe<'_>> {
        Some(match (&self.definition.way, self.options.protocol) {
            (CheckKind::Ttl | CheckKind::Alias { .. }, _) => return None,
            (CheckKind::Script { args }, _) => Probe::Script(args),
            (CheckKind::Http { url, method, header, body, tls_skip_verify }, _) => {
                Probe::Http { url, method, header, body, tls_skip_verify: *tls_skip_verify }
            }
            (CheckKind::Tcp(address), Protocol::None) => Probe::Tcp(address),
            (CheckKind::Tcp(address), Protocol::Grpc) => Probe::Grpc(address),
            (CheckKind::Tcp(address), Protocol::H2Ping) => Probe::H2Ping(address),
            (CheckKind::Udp(address), _) => Probe::Udp(address),
        })
    }

    /// The `Type` that clients see.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self.options.protocol {
            Protocol::None => self.definition.way.as_str(),
            Protocol::Grpc => "grpc",
            Protocol::H2Ping => "h2ping",
        }
    }
}
