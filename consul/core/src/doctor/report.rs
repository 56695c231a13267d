//! The facts that one agent states about itself.
//!
//! Every gossip member can read a report, so it never holds tokens, keys, names of services or KV entries, paths or check output.
//! Releases exchange reports, so each field has a default, and a reader skips the fields that it does not know.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uwasa_core::text::start;
use uwasa_core::time::MILLISECOND;
use uwasa_core::why::Diagnosis;

use crate::entry;

/// The longest encoded report.
pub const REPORT_BYTES_MAX: usize = 1_024;
/// The room for the rest of a query's response and for the envelope of a relay, apart from the sender's name.
const ENVELOPE_BYTES: usize = 200;
/// The steps that shorten a report, in the order in which they are taken. A report without its troubles would look healthy, so it
/// keeps one of each kind until all else is gone.
const CUTS: [fn(&mut Report); 9] = [
    |it| it.cut(400, 16),
    |it| it.cut(200, 8),
    |it| it.cut(120, 5),
    |it| it.cut(60, 3),
    |it| it.cut(60, 1),
    // A part of the voters would look like a smaller cluster.
    |it| it.server.iter_mut().for_each(|server| server.voters.clear()),
    |it| it.reaches.truncate(1),
    |it| it.host.settings.clear(),
    |it| it.cut(0, 0),
];

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The agent's clock, in milliseconds since 1970.
    pub time: u64,
    /// The agent has just started, so others may not have dialled it again yet.
    #[serde(skip_serializing_if = "is_default")]
    pub is_starting: bool,
    /// A server knows its leader, or a client is connected to a server that does.
    pub has_leader: bool,
    /// `None` on a client.
    #[serde(skip_serializing_if = "is_default")]
    pub server: Option<ServerFacts>,
    /// The servers to which it has an open link: those of its datacenter, then the others as `NODE.DATACENTER`.
    #[serde(skip_serializing_if = "is_default")]
    pub reaches: Vec<String>,
    /// The live servers that it has failed to dial for 5 s or more.
    #[serde(skip_serializing_if = "is_default")]
    pub dials: Vec<FailedDial>,
    /// How many of its registrations the catalog has refused for 5 s or more.
    #[serde(skip_serializing_if = "is_default")]
    pub refused: BTreeMap<RefusalCause, usize>,
    /// The work that has not succeeded for some seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub failures: Vec<Failure>,
    /// A trial has neither succeeded nor failed yet, so the agent must be asked again.
    #[serde(skip_serializing_if = "is_default")]
    pub is_trying: bool,
    /// It is a client that does not use a cluster that runs.
    #[serde(skip_serializing_if = "is_default")]
    pub refuses_cluster: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub host: HostFacts,
}

/// A piece of an agent's work that an examination makes it try.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trial {
    /// The leader commits an entry.
    Commit,
    /// The agent answers a DNS query with its default token.
    Lookup,
    /// The same with the token `dns`, if that is another one.
    LookupAsDns,
    /// A server asks this other datacenter.
    Ask(String),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Failure {
    pub trial: Trial,
    pub error: String,
}

#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerFacts {
    pub cluster: Option<u64>,
    pub leader: Option<String>,
    pub voters: Vec<String>,
    /// Some agent has an open link to this server.
    pub is_reached: bool,
    /// Why it takes no part in Raft.
    #[serde(skip_serializing_if = "is_default")]
    pub waits: Option<String>,
    /// The connected servers that belong to another cluster.
    #[serde(skip_serializing_if = "is_default")]
    pub strangers: Vec<String>,
    /// The result of the last state check.
    #[serde(skip_serializing_if = "is_default")]
    pub divergence: Divergence,
    /// On the leader: the connected voters that lag beyond autopilot's bounds, with the number of entries that each lacks.
    #[serde(skip_serializing_if = "is_default")]
    pub lagging: Vec<(String, u64)>,
    /// Its `bootstrap_expect`.
    #[serde(skip_serializing_if = "is_default")]
    pub expects: usize,
    /// How many clients have failed within the last ten minutes, and have not returned.
    #[serde(skip_serializing_if = "is_default")]
    pub lost_clients: usize,
}

#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Divergence {
    /// The log index at which the states were compared.
    pub index: u64,
    pub servers: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedDial {
    /// Its name; `NODE.DATACENTER` if it is foreign.
    pub server: String,
    /// It belongs to another datacenter.
    #[serde(skip_serializing_if = "is_default")]
    pub is_foreign: bool,
    pub port: u16,
    /// The connection is made, and one side refuses the other.
    #[serde(skip_serializing_if = "is_default")]
    pub is_handshake: bool,
    pub why: String,
}

/// Why the catalog refuses a registration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalCause {
    Acl,
    /// Another live node has the agent's name.
    Name,
    /// The state is at its memory limit.
    Memory,
    Other,
}

/// The facts that only the driver of an agent knows.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct HostFacts {
    /// What `why` says about failed servers.
    #[serde(skip_serializing_if = "is_default")]
    pub causes: Vec<(String, Diagnosis)>,
    /// Of each kind of certificate, the first to expire and the first to need replacing.
    #[serde(skip_serializing_if = "is_default")]
    pub certificates: Vec<Certificate>,
    /// The percentage of each resource that is in use.
    #[serde(skip_serializing_if = "is_default")]
    pub usage: BTreeMap<Resource, u64>,
    /// On a server: the milliseconds that its latest WAL write has taken with its fsync, whether or not it has ended.
    #[serde(skip_serializing_if = "is_default")]
    pub fsync: Option<u64>,
    /// On a server: the settings that all servers should share, by their keys in the configuration.
    #[serde(skip_serializing_if = "is_default")]
    pub settings: BTreeMap<String, String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Certificate {
    pub kind: CertificateKind,
    /// In seconds since 1970.
    pub expires: u64,
    /// The seconds for which a file's certificate is valid in all. Agents of 0.2.0 do not tell.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lifetime: Option<u64>,
}

impl Certificate {
    /// From this many seconds before its expiry, it needs an operator's attention. A CA that issues short certificates renews them
    /// late, so the notice is at most a quarter of the lifetime.
    #[must_use]
    pub fn notice(&self) -> u64 {
        const DAY: u64 = 24 * 3_600;
        match self.kind {
            CertificateKind::Issued(lifetime) => lifetime / 4,
            CertificateKind::Own | CertificateKind::Authority => {
                (self.lifetime.unwrap_or(u64::MAX) / 4).clamp(DAY, 30 * DAY)
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CertificateKind {
    /// The agent presents it, from a file.
    Own,
    /// The agent trusts it.
    Authority,
    /// `auto_encrypt` has issued it for so many seconds.
    Issued(u64),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    /// The file system of the data directory.
    Disk,
    /// File descriptors.
    Files,
    /// The memory of the process.
    Memory,
    /// The size at which the state store refuses new data.
    State,
}

impl HostFacts {
    /// Notes how much of a resource is in use. A limit of 0 is unknown.
    pub fn note_usage(&mut self, resource: Resource, used: u64, limit: u64) {
        if let Some(percent) = used.saturating_mul(100).checked_div(limit) {
            let known = self.usage.entry(resource).or_default();
            *known = percent.max(*known);
        }
    }
}

impl Report {
    /// Whether the agent `name` leads, and its trials have ended. If its commit has failed, the report says so.
    pub(super) fn is_of_tried_leader(&self, name: &str) -> bool {
        !self.is_trying && self.server.as_ref().is_some_and(|it| it.leader.as_deref() == Some(name))
    }

    /// Encodes the report of the agent `name`. Long texts and lists are cut until it fits into the response to a query.
    #[must_use]
    pub fn encode(mut self, name: &str) -> Vec<u8> {
        let (room, mut bytes) =
            (REPORT_BYTES_MAX.saturating_sub(ENVELOPE_BYTES + name.len()), Vec::new());
        for cut in CUTS {
            cut(&mut self);
            bytes.clear();
            entry::encode(&self, &mut bytes);
            if bytes.len() <= room {
                break;
            }
        }
        bytes
    }

    /// `None` if the bytes are no report.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        (bytes.len() <= REPORT_BYTES_MAX).then(|| entry::decode(bytes).ok())?
    }

    /// The same report with the time that its agent's clock shows so many nanoseconds later.
    #[must_use]
    pub fn aged(self, nanos: u64) -> Self {
        Self { time: self.time.saturating_add(nanos / MILLISECOND), ..self }
    }

    fn cut(&mut self, bytes: usize, entries: usize) {
        let cut_text = |text: &mut String| text.truncate(start(text, bytes).len());
        self.reaches.truncate(2 * entries);
        self.dials.truncate(entries);
        self.dials.iter_mut().for_each(|dial| cut_text(&mut dial.why));
        self.failures.truncate(entries);
        self.failures.iter_mut().for_each(|failure| cut_text(&mut failure.error));
        self.host.causes.truncate(entries);
        if let Some(server) = &mut self.server {
            server.waits.iter_mut().for_each(cut_text);
            server.strangers.truncate(entries);
            server.divergence.servers.truncate(entries);
            server.lagging.truncate(entries);
        }
    }
}
