//! Why a call fails, and what the texts of Consul's errors mean.

use std::io;

use uwasa_consul_core::acl::Denied;
use uwasa_consul_core::api;
use uwasa_consul_core::store::restore::consul::object::Cause;

/// What servers put before an error that they pass on.
const PREFIXES: [&str; 3] = ["rpc error making call: ", "rpc error: ", "raft apply failed: "];
/// How the errors begin after which a request is known to have had no effect.
const NOT_STARTED: [&str; 4] = [
    "No cluster leader",
    "node is not the leader",
    "Not ready to serve consistent reads",
    "leadership transfer in progress",
];
/// The same for a lost leadership and for a broken call between servers, whose outcome is unknown.
const INTERRUPTED: [&str; 11] = [
    "leadership lost",
    "raft is already shutdown",
    "timed out enqueuing",
    "EOF",
    "unexpected EOF",
    "stream closed",
    "session shutdown",
    "connection ",
    "i/o ",
    "read tcp",
    "write tcp",
];

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The call may have had its effect.
    #[error("rpc error making call: {0}")]
    Interrupted(#[from] io::Error),
    /// The server reaches no leader. The call had no effect.
    #[error("No cluster leader")]
    NoLeader,
    /// The server cannot connect to the leader or to another datacenter. The call had no effect.
    #[error("{0}")]
    NotForwarded(String),
    /// The server has refused the call, or would have.
    #[error(transparent)]
    Refused(#[from] api::Error),
    /// These servers lack this feature, or it is not translated.
    #[error(
        "{0} is not available through this client while the servers run this version of HashiCorp Consul: see docs/consul/mixed.md"
    )]
    Unsupported(String),
    /// The reply is malformed, or is that of another version.
    #[error("the reply of the Consul server cannot be read: {0}")]
    Undecodable(#[from] Cause),
}

impl From<Denied> for Error {
    fn from(denied: Denied) -> Self {
        Self::Refused(denied.into())
    }
}

impl From<Error> for api::Error {
    fn from(error: Error) -> Self {
        if let Error::Refused(error) = error { error } else { Self::Failed(error.to_string()) }
    }
}

impl Error {
    /// The error that a server has sent. Only the start of its text counts, because the rest may quote a user's names.
    #[must_use]
    pub fn of_server(mut text: &str) -> Self {
        while let Some(rest) = PREFIXES.iter().find_map(|it| text.strip_prefix(it)) {
            text = rest;
        }
        let begins = |starts: &[&str]| starts.iter().any(|it| text.starts_with(it));
        let kind = match text {
            _ if begins(&NOT_STARTED) => return Self::NoLeader,
            _ if begins(&["rpc error getting client"]) => {
                return Self::NotForwarded(text.to_owned());
            }
            _ if begins(&INTERRUPTED) => return io::Error::other(text).into(),
            _ if begins(&["ACL not found", "token does not exist"]) => {
                return Denied::UnknownToken.into();
            }
            _ if begins(&["ACL bootstrap no longer allowed"]) => {
                return Denied::Permission(text.to_owned()).into();
            }
            _ if begins(&["rpc: can't find "]) => {
                return Self::Unsupported(format!(
                    "the call {}",
                    text.rsplit(' ').next().unwrap_or(text)
                ));
            }
            _ if begins(&["Permission denied"]) => api::Error::Forbidden,
            _ if begins(&["RPC rate limit exceeded", "rate limit exceeded"]) => api::Error::Busy,
            "ACL support disabled" => return api::Error::Disabled.into(),
            "Query not found" => api::Error::NotFound,
            _ => api::Error::Failed,
        };
        kind(text.to_owned()).into()
    }

    /// The error for an HTTP route that only Consul has. A tool would conclude from a 404 that its object was deleted.
    #[must_use]
    pub fn of_unknown_route(target: &str) -> Option<Self> {
        let routes = [
            "/v1/config",
            "/v1/connect",
            "/v1/agent/connect",
            "/v1/discovery-chain",
            "/v1/peering",
        ];
        routes.into_iter().find(|it| target.starts_with(it)).map(Self::unsupported)
    }

    pub(crate) fn unsupported(what: &str) -> Self {
        Self::Unsupported(what.to_owned())
    }

    pub(crate) fn malformed(why: &str) -> Self {
        Cause::Undecodable(why.to_owned()).into()
    }

    /// The text by which the agent recognizes its kind.
    pub(crate) fn for_agent(self) -> String {
        match self {
            Self::Refused(api::Error::Forbidden(text)) if Denied::recognize(&text).is_none() => {
                Denied::Permission("the Consul server names no reason".to_owned()).to_string()
            }
            Self::Refused(api::Error::Busy(text)) => Self::from(io::Error::other(text)).to_string(),
            error => error.to_string(),
        }
    }
}
