//! The file that a history is kept in: `history.json.gz`, columns of numbers in JSON.
//!
//! The same bytes are the data of the page. Sentences are built from [`Document::forms`], by the page and by `sim why`
//! alike, so that both tell the same.

use std::collections::BTreeMap;
use std::io::{Read, Write};

use flate2::read::GzDecoder;
use flate2::{Compression, GzBuilder};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use uwasa_sim_base::input::other_version;

use crate::results::metrics::servers::ServerHistory;

/// Name of the file in a report folder.
pub const FILE: &str = "history.json.gz";
/// Version of the format; readers refuse any other.
pub const VERSION: u32 = 1;
/// The pattern of the rows that an old flight recording only lists. They change no view, and have no cause.
pub const LISTED_FORM: &str = "{node} {text} (listed)";
const FORMAT: &str = "uwasa-history";
/// Most bytes of JSON that are read.
const BYTES_MAX: u64 = 1 << 30;
/// The best compression would take seconds for more JSON than this.
const BEST_BYTES_MAX: usize = 4 << 20;

/// How an observer sees a subject after a row.
pub mod view {
    /// No record.
    pub const NONE: u8 = 0;
    /// A member that answers.
    pub const ALIVE: u8 = 1;
    /// Under suspicion.
    pub const SUSPECT: u8 = 2;
    /// Declared dead.
    pub const FAILED: u8 = 3;
    /// About to leave.
    pub const LEAVING: u8 = 4;
    /// Left, or forced out.
    pub const LEFT: u8 = 5;
    /// The row changes no view.
    pub const SAME: u8 = 6;
    /// The observer's process begins or ends: it knows nobody.
    pub const RESET: u8 = 7;
    /// The words for these numbers, the first six.
    pub const WORDS: [&str; 6] = ["unknown", "alive", "suspect", "failed", "leaving", "left"];
}

/// The history of one run. Times are in microseconds of the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Document {
    /// `uwasa-history`.
    pub format: String,
    /// [`VERSION`].
    pub version: u32,
    /// Name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// Trace hash of the run, 16 hexadecimal digits.
    pub trace_hash: String,
    /// Length of the run.
    pub duration: u64,
    /// How many of `names` are hosts: those come first.
    pub hosts: u32,
    /// How many of the hosts are members with a name of their own: those come first.
    pub members: u32,
    /// Names of hosts, then other names from messages.
    pub names: Vec<String>,
    /// Whether all members knew each other from the start.
    pub warm: bool,
    /// Whether first contacts were left out, so that a pair without a row counts as acquainted.
    pub assumed: bool,
    /// What the limit left out, as sentences; empty: nothing.
    pub omitted: String,
    /// The time of the first record that the limit left out. `None`: it left out nothing, or 0.1.7 wrote the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted_since: Option<u64>,
    /// Patterns of sentences.
    pub forms: Vec<String>,
    /// Parts of sentences.
    pub texts: Vec<String>,
    /// What happened, in order.
    pub rows: Rows,
    /// By row: rows that had a part in it, besides its cause.
    pub notes: BTreeMap<u32, Vec<u32>>,
    /// By row: lines that come before it, each a time and an index into `texts`.
    pub details: BTreeMap<u32, Vec<(u64, u32)>>,
    /// Processes: host, start, end, how it ended (empty: it did not).
    pub lives: Vec<(u32, u64, u64, String)>,
    /// Pauses: host, start, end.
    pub pauses: Vec<(u32, u64, u64)>,
    /// Local health: host, time, new score.
    pub health: Vec<(u32, u64, u32)>,
    /// What the scenario did: time and words.
    pub happenings: Vec<(u64, String)>,
    /// News whose spread can be drawn.
    pub messages: Vec<Message>,
}

/// Columns of equal length.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rows {
    /// Time since the row before.
    pub at: Vec<u64>,
    /// The node.
    pub node: Vec<u32>,
    /// About whom: an index into the names plus one; 0: nobody.
    pub subject: Vec<u32>,
    /// From whom: an index into the names plus one; 0: nobody.
    pub teller: Vec<u32>,
    /// Number of the datagram; 0: none.
    pub serial: Vec<u64>,
    /// How long it was on its way, until its receiver took it.
    pub delay: Vec<u64>,
    /// How many rows before is the cause; 0: none.
    pub cause: Vec<u32>,
    /// Index of the pattern.
    pub form: Vec<u8>,
    /// Index into `texts`.
    pub text: Vec<u32>,
    /// What the node thinks of the subject after it; see [`view`].
    pub view: Vec<u8>,
}

/// One broadcast, and the nodes that it reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Its label.
    pub title: String,
    /// `event`, `query`, `leave`, `death`, `refutation`, `suspicion` or `join`.
    pub kind: String,
    /// Rows in order, each as the distance from the one before.
    pub rows: Vec<u32>,
}

/// Why a file is no history.
#[derive(Debug, Error)]
pub enum HistoryError {
    /// It cannot be unpacked.
    #[error("it cannot be decompressed: {0}")]
    Unpack(#[from] std::io::Error),
    /// It is no JSON of this form.
    #[error("it was not written by `sim run`: {0}")]
    Json(#[from] serde_json::Error),
    /// It was written by another version, or by another program.
    #[error(
        "it {}, or run the scenario again",
        if format == FORMAT { other_version(*version, VERSION) } else { format!("has the format `{format}`: specify another file") }
    )]
    Version {
        /// Found format.
        format: String,
        /// Found version.
        version: u32,
    },
    /// Its numbers contradict each other.
    #[error("it is corrupt: {0}")]
    Damaged(&'static str),
}

fn packed(json: &[u8]) -> Result<Vec<u8>, HistoryError> {
    let level =
        if json.len() <= BEST_BYTES_MAX { Compression::best() } else { Compression::new(2) };
    let mut packer = GzBuilder::new().mtime(0).operating_system(255).write(Vec::new(), level);
    packer.write_all(json)?;
    Ok(packer.finish()?)
}

impl Document {
    /// An empty one of this version.
    pub(crate) fn new() -> Self {
        Self { format: FORMAT.into(), version: VERSION, ..Self::default() }
    }

    /// The bytes of the file; equal documents give equal bytes.
    ///
    /// # Errors
    ///
    /// None in practice: writing into memory fails only when memory does.
    pub fn to_bytes(&self) -> Result<Vec<u8>, HistoryError> {
        packed(&serde_json::to_vec(self)?)
    }

    /// The same, and what servers did. Readers that do not know servers read the rest.
    ///
    /// # Errors
    ///
    /// As [`Document::to_bytes`].
    pub fn to_bytes_with(&self, servers: Option<&ServerHistory>) -> Result<Vec<u8>, HistoryError> {
        #[derive(Serialize)]
        struct Whole<'a> {
            #[serde(flatten)]
            document: &'a Document,
            servers: &'a ServerHistory,
        }
        let Some(servers) = servers else { return self.to_bytes() };
        packed(&serde_json::to_vec(&Whole { document: self, servers })?)
    }

    /// Reads the bytes of a file.
    ///
    /// # Errors
    ///
    /// [`HistoryError`] if it is none, of another version, or contradicts itself.
    #[inline]
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, HistoryError> {
        Ok(Self::read_with_servers(bytes)?.0)
    }

    /// The same, and what servers did; `None`: the run had none, or it was recorded before servers were.
    ///
    /// # Errors
    ///
    /// As [`Document::from_bytes`].
    // Inlined, the large decoder is compiled into `sim why`, and not optimized with the engine.
    #[inline]
    pub fn read_with_servers(bytes: &[u8]) -> Result<(Self, Option<ServerHistory>), HistoryError> {
        let mut json = Vec::new();
        GzDecoder::new(bytes).take(BYTES_MAX).read_to_end(&mut json)?;
        if json.len() as u64 == BYTES_MAX {
            return Err(HistoryError::Damaged("it exceeds the maximum size of a history"));
        }
        #[derive(Deserialize)]
        struct Beside {
            servers: Option<ServerHistory>,
        }
        #[derive(Deserialize)]
        struct Head {
            format: String,
            version: u32,
        }
        let Head { format, version } = serde_json::from_slice(&json)?;
        if format != FORMAT || version != VERSION {
            return Err(HistoryError::Version { format, version });
        }
        let document: Self = serde_json::from_slice(&json)?;
        document.check().map_err(HistoryError::Damaged)?;
        let Beside { servers } = serde_json::from_slice(&json)?;
        if servers.as_ref().is_some_and(|it| !it.is_sound(document.hosts)) {
            return Err(HistoryError::Damaged("it refers to unknown servers"));
        }
        Ok((document, servers))
    }

    /// How many rows there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.at.len()
    }

    /// Whether nothing happened.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.at.is_empty()
    }

    fn check(&self) -> Result<(), &'static str> {
        let (rows, len, names) = (&self.rows, self.len(), self.names.len());
        let lengths = [
            rows.node.len(),
            rows.subject.len(),
            rows.teller.len(),
            rows.serial.len(),
            rows.delay.len(),
            rows.cause.len(),
            rows.form.len(),
            rows.text.len(),
            rows.view.len(),
        ];
        if lengths.iter().any(|it| *it != len) {
            return Err("its columns differ in length");
        }
        let named = |it: &u32| (*it as usize) < names;
        let maybe_named = |it: &u32| *it as usize <= names;
        if self.hosts as usize > names
            || self.members > self.hosts
            || !rows.node.iter().all(named)
            || !rows.subject.iter().chain(&rows.teller).all(maybe_named)
        {
            return Err("it refers to unknown nodes");
        }
        if !rows.form.iter().all(|it| usize::from(*it) < self.forms.len())
            || !rows.text.iter().all(|it| (*it as usize) < self.texts.len())
        {
            return Err("some of its rows have no text");
        }
        if rows.cause.iter().enumerate().any(|(index, back)| *back as usize > index) {
            return Err("a row precedes its cause");
        }
        let known = |it: u32| (it as usize) < len;
        let notes =
            self.notes.iter().all(|(row, all)| known(*row) && all.iter().all(|it| it < row));
        let details = self.details.iter().all(|(row, lines)| {
            known(*row) && lines.iter().all(|(_, text)| (*text as usize) < self.texts.len())
        });
        if notes && details { Ok(()) } else { Err("it refers to unknown rows") }
    }
}
