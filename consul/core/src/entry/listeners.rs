//! Where a service listens, beside its address and port, and for whom.

use serde::{Deserialize, Serialize};

use super::Mesh;

/// The fields of a service that [`Service`](super::Service) lacks.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Listeners {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) socket_path: String,
    /// The default one is also the service's `port`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ports: Vec<NamedPort>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mesh: Option<Box<Mesh>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NamedPort {
    pub(crate) name: String,
    pub(crate) port: i64,
    pub(crate) default: bool,
}

impl Listeners {
    pub fn is_empty(&self) -> bool {
        self.socket_path.is_empty() && self.ports.is_empty() && self.mesh.is_none()
    }

    /// The port with this name, in any case.
    pub(crate) fn port(&self, name: &str) -> Option<i64> {
        self.ports.iter().find(|it| it.name.eq_ignore_ascii_case(name)).map(|it| it.port)
    }

    pub(crate) fn default_port(&self) -> Option<i64> {
        self.ports.iter().find(|it| it.default).map(|it| it.port)
    }
}
