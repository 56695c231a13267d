//! Remedies for mistakes that Serf reports without one, or not at all.
//!
//! They go to standard error, so that standard output and the exit status stay Serf's. None shows a value that may be a secret.

use std::fmt;
use std::io::{self, Write as _};

use uwasa_core::text::shown;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Hint {
    /// The connection to this RPC address failed.
    NoAgent(String),
    /// This address accepted the connection, but not the RPC handshake.
    NoRpc(String),
    /// A join failed, and this address has the port of RPC.
    JoinToRpc(String),
    NoPrivateAddress,
    EventType,
    Interface {
        name: String,
        known: Vec<String>,
    },
    Key,
    KeyringFile,
    /// The flag or key whose value is no duration.
    Duration(String),
    /// An unknown command, flag or key that resembles a known one.
    Misspelled {
        kind: &'static str,
        given: String,
        meant: String,
    },
    /// A configuration key that was given as a flag, and has none.
    OnlyKey(&'static str),
}

impl Hint {
    pub(crate) fn misspelled_flag(given: &str, meant: &str) -> Self {
        Self::Misspelled { kind: "flag", given: format!("-{given}"), meant: format!("-{meant}") }
    }

    pub(crate) fn print(&self) {
        // There is nowhere else to report a failure.
        let _ = writeln!(io::stderr(), "{}", shown(&self.to_string(), ""));
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hint: ")?;
        match self {
            Self::NoAgent(addr) if addr.starts_with("unix:") => write!(
                f,
                "check that an agent listens at {addr:?}, and run this command as its user or as root"
            ),
            Self::NoAgent(addr) if !addr.contains(':') => {
                write!(f, "the RPC address {addr:?} must be HOST:PORT, such as 127.0.0.1:7373")
            }
            Self::NoAgent(addr) => write!(
                f,
                "no agent is reachable at {addr:?}. Start one with `serf agent`, or set -rpc-addr or SERF_RPC_ADDR to its HOST:PORT"
            ),
            Self::NoRpc(addr) => write!(
                f,
                "{addr:?} did not complete the RPC handshake. Set -rpc-addr or SERF_RPC_ADDR to the RPC port (7373 by default), not \
                 the gossip port (7946)"
            ),
            Self::JoinToRpc(addr) => write!(
                f,
                "{addr:?} looks like an RPC address. Join the gossip address, which that agent's banner shows as \"Bind addr\" \
                 (port 7946 by default)"
            ),
            Self::NoPrivateAddress => f.write_str(
                "this host has no private address to advertise. Set -advertise to the address at which other members reach it, or \
                 use -bind=127.0.0.1 for a cluster on this host alone",
            ),
            Self::Misspelled { kind, given, meant } => {
                write!(f, "there is no {kind} {given:?}. Did you mean {meant:?}?")
            }
            Self::OnlyKey(key) => {
                write!(f, "{key:?} has no flag. Set it in a JSON file, and name that with -config-file")
            }
            Self::EventType => f.write_str(
                "the event types are member-join, member-leave, member-failed, member-update, member-reap, user, user:NAME, query \
                 and query:NAME, separated by commas without spaces. If the = is part of the script, put *= before it",
            ),
            Self::Interface { name, known } => {
                write!(f, "this host has no interface {name:?}. Use one of: {}", known.join(", "))
            }
            Self::Key => f.write_str(
                "a gossip key is 16, 24 or 32 bytes in base64. Copy the cluster's key in full, or make a new one with `serf keygen`",
            ),
            Self::KeyringFile => f.write_str(
                "a keyring file is a readable JSON list such as [\"KEY\"]. Copy it from a member, or make a new key with `serf keygen`",
            ),
            Self::Duration(name) => {
                write!(f, "{name} takes a number with a unit, such as 500ms, 30s, 5m or 24h")
            }
        }
    }
}
