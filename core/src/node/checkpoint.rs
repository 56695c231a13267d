//! A node as data, and inputs that are already decrypted: what a flight recording needs of a node.

use core::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Node;
use super::commands::Joins;
use super::rejoin::Rejoin;
use super::sessions::Streams;
use super::state::Said;
use crate::config::{Config, ConfigErrors, Options, StateRules};
use crate::io::{Cx, StreamId};
use crate::pool::{Pool, SavedPool};
use crate::rng::Rng;
use crate::serf::Serf;
use crate::stats::Stats;
use crate::swim::Swim;
use crate::time::Instant;
use crate::timers::Timers;
use crate::wire::redact::Redactor;
use crate::wire::seal::Sealer;
use crate::wire::stream::{StreamError, StreamMessage};

/// The parts of a node that hold no secrets.
type Parts = (Swim, Timers, Rng, Streams, Joins, Rejoin);

/// Everything that decides what a node does next. The names of the fields, here and in all that it holds, are part of the
/// format of flight recordings.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Checkpoint<P = Parts> {
    pub(crate) now: Instant,
    options: Options,
    rules: StateRules,
    pool: SavedPool,
    serf: Serf,
    parts: P,
    /// Nonces do not come from the node's own RNG.
    has_nonces: bool,
}

/// An input after decryption, decompression and framing.
pub(crate) enum Decoded<'a> {
    Datagram { from: SocketAddr, messages: &'a [Bytes] },
    Stream { id: StreamId, read: Result<StreamMessage, StreamError> },
}

impl Checkpoint {
    /// The node and its pool. `configure` adds what is no data: the admission rule.
    pub(crate) fn restore(
        self,
        configure: impl FnOnce(Config) -> Config,
    ) -> Result<(Node, Pool), ConfigErrors> {
        let (swim, timers, rng, streams, joins, rejoin) = self.parts;
        let node = Node {
            now: self.now,
            config: Arc::new(configure(self.options.validate()?.with_rules(self.rules))),
            sealer: Sealer::new(&self.serf.keyring),
            swim,
            serf: self.serf,
            timers,
            rng,
            nonces: self.has_nonces.then(|| Box::new(Rng::from_seed([0; 32]))),
            stats: Stats::default(),
            streams,
            said: Said::default(),
            joins,
            rejoin,
            shut_down: false,
        };
        Ok((node, Pool::restore(self.pool)))
    }
}

impl Node {
    /// The node as it is between two inputs; with `redactor`, without keys and payloads.
    pub(crate) fn checkpoint(&self, pool: &Pool, redactor: Option<&Redactor>) -> impl Serialize {
        let (mut options, mut serf) = (Options::clone(&self.config), self.serf.clone());
        if let Some(redactor) = redactor {
            options.keyring = redactor.keyring(&options.keyring);
            serf.redact(redactor);
        }
        Checkpoint {
            now: self.now,
            options,
            rules: *self.config.rules(),
            pool: pool.save(),
            serf,
            parts: (&self.swim, &self.timers, &self.rng, &self.streams, &self.joins, &self.rejoin),
            has_nonces: self.nonces.is_some(),
        }
    }

    /// As [`Node::handle`].
    pub(crate) fn handle_decoded(&mut self, input: Decoded<'_>, cx: &mut Cx<'_>) {
        self.with_turn(cx, |node, turn| match input {
            Decoded::Datagram { from, messages } => {
                node.on_messages(from, messages.len(), |index| &messages[index], turn);
            }
            Decoded::Stream { id, read } => node.on_stream_read(id, &read, turn),
        });
    }

    /// The time of the last input.
    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// A received port as the admission rule sees it.
    pub(crate) fn fix_port(&self, port: u16) -> u16 {
        self.swim.fix_port(port, &self.config)
    }

    pub(crate) fn is_shut_down(&self) -> bool {
        self.shut_down
    }
}
