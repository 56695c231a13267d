//! What a caller has done, as one line of the agent's log. [`crate::request_log`] decides which requests get one.

use std::fmt;
use std::net::SocketAddr;

use uwasa_core::text::{shown, start};

use crate::acl::{Authorizer, HIDDEN, Subject};

/// Bytes of a name that a line shows.
const NAME_BYTES_MAX: usize = 256;
/// The same for a reason. That of a refusal has an accessor and a name in it.
const DETAIL_BYTES_MAX: usize = 700;

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sender {
    /// The other end of the connection, whatever the headers claim. Port 0 stands for a Unix socket.
    pub address: SocketAddr,
    /// See [`accessor_of`]; `None` without ACLs.
    pub accessor: Option<String>,
}

impl Sender {
    pub(crate) fn place(&self) -> String {
        if self.address.port() == 0 { "unix".to_owned() } else { self.address.to_string() }
    }
}

/// Stands for the accessor of a token that does not exist.
pub const UNKNOWN: &str = "unknown";
/// Stands for the accessor of a token that was not looked up, or could not be.
pub const UNCHECKED: &str = "unchecked";

/// The accessor of a caller's token, or a word for a token that has none.
#[must_use]
pub fn accessor_of(caller: &Authorizer) -> Option<String> {
    Some(match (caller.accessor(), caller.identity.as_ref()?.subject) {
        (Some(accessor), _) => accessor.to_string(),
        (None, Subject::Token(_)) => "anonymous".to_owned(),
        (None, Subject::Recovery) => "agent_recovery".to_owned(),
        (None, Subject::Unchecked) => UNCHECKED.to_owned(),
    })
}

/// The start of a caller's text. A `?token=` that is mistyped, as in `/v1/kv/a&token=SECRET`, becomes part of a key or of a
/// reason, so nothing after `token=` is kept.
pub(crate) fn excerpt(text: &str, bytes_max: usize) -> String {
    const MARK: &str = "token=";
    let kept = start(text, bytes_max);
    match kept.to_ascii_lowercase().find(MARK) {
        Some(at) => [&kept[..at + MARK.len()], HIDDEN].concat(),
        None if kept.len() < text.len() => format!("{kept}…"),
        None => kept.to_owned(),
    }
}

/// The facts of one line. A text that is empty is left out.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Action {
    /// What has happened. Programs that read the JSON log select by it, so the manual lists these texts.
    pub(crate) name: &'static str,
    /// The id or name of what it has happened to.
    pub(crate) object: String,
    /// One further fact with its label, such as a reason.
    pub(crate) detail: (&'static str, String),
    /// The node of a row in the catalog.
    pub(crate) node: String,
    /// Another datacenter in which it has happened.
    pub(crate) datacenter: String,
    /// How many requests the line stands for, if it sums them up.
    pub(crate) count: Option<u64>,
}

impl Action {
    pub(crate) fn new(name: &'static str, object: &str) -> Self {
        Self { name, object: object.to_owned(), ..Self::default() }
    }

    pub(crate) fn with(self, label: &'static str, text: &str) -> Self {
        Self { detail: (label, excerpt(text, DETAIL_BYTES_MAX)), ..self }
    }

    /// Writes the line. The sender comes last, where no text of a caller can follow it.
    pub fn log(&self, sender: &Sender) {
        let [object, object_node, object_datacenter] = [&self.object, &self.node, &self.datacenter]
            .map(|it| shown(&excerpt(it, NAME_BYTES_MAX), "").into_owned());
        tracing::info!(
            target: "agent",
            action = self.name,
            object = &*object,
            detail = &*shown(&self.detail.1, ""),
            object_node = &*object_node,
            object_datacenter = &*object_datacenter,
            count = self.count,
            from = &*sender.place(),
            accessor = sender.accessor.as_deref(),
            "{self}"
        );
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [object, node, datacenter] =
            [&self.object, &self.node, &self.datacenter].map(|it| excerpt(it, NAME_BYTES_MAX));
        f.write_str(self.name)?;
        if !object.is_empty() {
            write!(f, ": {object:?}")?;
        }
        let (label, detail) = &self.detail;
        for (label, text) in [(*label, detail), ("node", &node), ("datacenter", &datacenter)] {
            if !text.is_empty() {
                write!(f, ", {label} {text:?}")?;
            }
        }
        Ok(())
    }
}
