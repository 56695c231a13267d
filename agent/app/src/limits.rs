//! Turns calls into commands, and checks their sizes. The checks assume the longest Lamport time and address, so that a call which
//! passes in a short simulation also passes in an old cluster.

use uwasa_core::command::{Command, QueryParams};
use uwasa_core::config::Config;
use uwasa_core::internal::{MESSAGE_BYTES_MAX, fits_datagram};
use uwasa_core::msg::serf::{Filter, QueryMessage, QueryResponse, UserEventMessage};
use uwasa_core::tags::Tags;
use uwasa_core::wire::{serf, tags};

use crate::boots;
use crate::error::Error;
use crate::event::Query;
use crate::request::Request;

/// Those that may wait. Gossip carries them in a few minutes.
pub const BROADCASTS_MAX: usize = 4_096;
pub const STATE_BYTES_MAX: usize = MESSAGE_BYTES_MAX;
/// The length prefix of a string or payload grows by at most this.
const PREFIX: usize = 2;

pub fn check(what: &'static str, size: usize, limit: usize) -> Result<(), Error> {
    if size > limit { Err(Error::TooLarge { what, size, limit }) } else { Ok(()) }
}

/// The limits of one member.
#[derive(Clone, Copy, Debug)]
pub struct Limits<'a> {
    pub name: &'a str,
    pub config: &'a Config,
    /// The tag that tells restarts.
    pub boot: Option<&'a str>,
}

impl Limits<'_> {
    pub fn event(self, name: &str, payload: &[u8]) -> Result<Command, Error> {
        let empty = UserEventMessage { ltime: u64::MAX, ..UserEventMessage::default() };
        let limit = self
            .config
            .user_event_bytes_max
            .saturating_sub(serf::user_event_len(&empty) + 2 * PREFIX);
        check("event name and payload", name.len() + payload.len(), limit)?;
        Ok(Command::UserEvent {
            name: name.into(),
            payload: payload.to_vec().into(),
            coalesce: false,
        })
    }

    pub fn query(self, Request(query): Request) -> Result<QueryParams, Error> {
        if query.name.starts_with("_serf_") {
            return Err(Error::Invalid {
                field: "query name",
                reason: format!("{:?} has the reserved prefix _serf_", query.name),
            });
        }
        let nodes = (!query.filter_nodes.is_empty())
            .then(|| Filter::Nodes(query.filter_nodes.iter().map(|it| &**it).collect()));
        let mut filters = Vec::new();
        for filter in query
            .filter_tags
            .iter()
            .map(|it| Filter::Tag { tag: &it.tag, expr: &it.expr })
            .chain(nodes)
        {
            filters.extend([0; 1 + PREFIX]);
            serf::encode_filter(&filter, &mut filters);
        }
        let empty = QueryMessage {
            ltime: u64::MAX,
            id: u32::MAX,
            addr: &[0; 16],
            port: u16::MAX,
            source_node: self.name,
            timeout: i64::MAX,
            ..QueryMessage::default()
        };
        let limit =
            self.config.query_bytes_max.saturating_sub(serf::query_len(&empty) + 3 * PREFIX);
        check(
            "query name, payload and filters",
            query.name.len() + query.payload.len() + filters.len(),
            limit,
        )?;
        Ok(query)
    }

    pub fn response(self, query: &Query, payload: &[u8]) -> Result<Command, Error> {
        let empty = QueryResponse {
            ltime: u64::MAX,
            id: u32::MAX,
            from: self.name,
            flags: 0,
            payload: None,
        };
        let limit = self
            .config
            .query_response_bytes_max
            .saturating_sub(serf::query_response_len(&empty) + PREFIX);
        check("response", payload.len(), limit)?;
        Ok(Command::Respond { query: query.id, payload: payload.to_vec().into() })
    }

    /// Checks a message, and returns whether it is short. `is_known`: the node can address this name.
    pub fn message(self, to: &str, is_known: bool, payload: &[u8]) -> Result<bool, Error> {
        if !is_known {
            return Err(Error::UnknownMember(to.into()));
        }
        check("message", payload.len(), MESSAGE_BYTES_MAX)?;
        Ok(fits_datagram(self.config, self.name, to, payload.len()))
    }

    /// Whether this is the tag that tells restarts, which no call changes.
    #[must_use]
    pub fn is_reserved_tag(self, name: &str) -> bool {
        self.boot.is_some() && name == boots::TAG
    }

    /// Adds the tag that tells restarts, and returns all encoded.
    pub fn tags(self, tags: &mut Tags) -> Result<Vec<u8>, Error> {
        if let Some(boot) = self.boot {
            tags.insert(boots::TAG, boot);
        }
        let encoded = tags::encode(tags, self.config.serf_protocol_version);
        encoded.map(Into::into).map_err(|it| Error::TooLarge {
            what: "encoded tags",
            size: it.len,
            limit: it.limit,
        })
    }
}
