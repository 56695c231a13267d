//! What a service says of its part in a service mesh. It is stored and returned, and nothing acts on it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// `Kind`, `Proxy` and `Connect.Native` of a service.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Mesh {
    pub(crate) kind: String,
    /// A JSON object, or empty. As text it takes no more memory than bytes, and adds no depth to a snapshot.
    proxy: String,
    pub(crate) is_native: bool,
}

impl Mesh {
    /// `None` for an ordinary service.
    pub(crate) fn new(
        kind: &str,
        proxy: Option<Map<String, Value>>,
        is_native: bool,
    ) -> Option<Box<Self>> {
        let mesh = Self {
            kind: if kind == "typical" { "" } else { kind }.to_owned(),
            proxy: proxy.map(|it| Value::Object(it).to_string()).unwrap_or_default(),
            is_native,
        };
        (mesh != Self::default()).then(|| Box::new(mesh))
    }

    pub(crate) fn proxy(&self) -> Option<Map<String, Value>> {
        serde_json::from_str(&self.proxy).ok()
    }
}
