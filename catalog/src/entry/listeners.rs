//! Where a service listens, beside its address and port.

use serde::{Deserialize, Serialize};

/// `SocketPath` and `Ports` of a service. It is stored as the HTTP API shows it.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Listeners {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) socket_path: String,
    /// The default one is also the service's `port`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ports: Vec<NamedPort>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NamedPort {
    pub(crate) name: String,
    pub(crate) port: i64,
    pub(crate) default: bool,
}

impl Listeners {
    pub(crate) fn is_empty(&self) -> bool {
        self.socket_path.is_empty() && self.ports.is_empty()
    }

    /// The port with this name, in any case.
    pub(crate) fn port(&self, name: &str) -> Option<i64> {
        self.ports.iter().find(|it| it.name.eq_ignore_ascii_case(name)).map(|it| it.port)
    }

    pub(crate) fn default_port(&self) -> Option<i64> {
        self.ports.iter().find(|it| it.default).map(|it| it.port)
    }
}
