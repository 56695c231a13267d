//! Views: the copies of parts of the state from which an agent answers blocking queries, `?cached` reads and DNS.
//!
//! A view has at most one *fetch* in flight. A reader without a [`CachePolicy`] is answered only after a fetch that was sent after
//! it arrived, in its own consistency mode, and only when a server has just authorized its token. So it gets the guarantees of a
//! forwarded read. A reader with a policy makes the agent *follow* the view, and is then answered at once.
//!
//! A view is a partial state store, on which the ordinary reads run. It follows the servers by a blocking query whose result is a delta
//! (`store/delta/`). So forwarding, read barriers and ACLs need no second path, and a slow subscriber needs no queue. Other cached reads get
//! an *extract*, which is sent whole (`agent/io/extract.rs`).

mod answer;
mod fetch;
mod inspect;
mod key;
mod policy;
mod reader;
mod result;
mod rows;
#[cfg(test)]
mod tests;
mod upkeep;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, SECOND};

use answer::Hit;
use fetch::Fetch;
pub(super) use key::{Selector, ViewKey, edited};
pub use policy::CachePolicy;
pub(super) use reader::Reader;
use rows::Rows;

use super::load::Load;
use super::progress::Confirmations;
use crate::acl::{RulesId, Secret};
use crate::agent::io::{Proof, RequestId, Settings};
use crate::agent::shared::{Links, Timers};
use crate::rpc::RpcRequest;

/// Most views, and most entries of each table beside them.
const VIEWS_MAX: usize = 4_096;
/// While a view is followed, its server is pinged and a failed fetch is repeated this often.
pub(super) const TICK: u64 = SECOND;

/// What the views read of their agent.
pub(in crate::agent) struct Context<'a> {
    pub(super) now: Instant,
    /// `rpc_hold_timeout`.
    pub(super) hold: u64,
    /// The agent's own `default_query_time` and `max_query_time`.
    pub(super) waits: (u64, u64),
    pub(super) has_acls: bool,
    pub(super) settings: &'a Settings,
    pub(super) links: &'a Links,
    pub(super) confirmations: &'a Confirmations,
    pub(super) load: &'a Load,
    pub(super) rng: &'a mut Rng,
}

/// What the agent must do for its views.
pub(in crate::agent) enum Effect {
    /// Sends a request, which looks for a leader until then. It ends with [`Views::on_result`].
    Fetch {
        key: Arc<ViewKey>,
        round: u64,
        request: Arc<RpcRequest>,
        token: Secret,
        until: Instant,
    },
    /// Cancels the fetch of this round.
    Cancel(u64),
    /// Asks the servers for progress reports.
    Ping,
    Exit(Box<Reader>, Exit),
}

/// How a reader leaves the views.
pub(in crate::agent) enum Exit {
    Answer(Box<Hit>),
    /// It is to be authorized, and passed to [`Views::read`] again.
    Again,
    /// It goes to a server like any other request.
    Forward,
    /// A rate limit or an overloaded server has refused it.
    Busy(String),
    Unavailable,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Ping,
    Reader(RequestId),
    View(Arc<ViewKey>),
}

#[derive(Default)]
pub(in crate::agent) struct Views {
    all: BTreeMap<Arc<ViewKey>, Box<View>>,
    /// The waiting readers, each with its view.
    readers: BTreeMap<RequestId, (Arc<ViewKey>, Box<Reader>)>,
    /// The views that may need another fetch or timer.
    unsettled: BTreeSet<Arc<ViewKey>>,
    timers: Timers<Due>,
    effects: VecDeque<Effect>,
    /// The number of the last fetch.
    round: u64,
    /// The estimated memory of all views.
    bytes: usize,
    /// When the last view that is followed expires.
    pings_until: Instant,
    /// The last known rules of tokens, by their digests. It only selects a view: a server authorizes each fetch.
    rules: BTreeMap<[u8; 32], RulesId>,
    /// What the servers do not serve, to cached reads (`true`) or to others, with the time of the next try.
    refused: BTreeMap<(Selector, bool), Instant>,
    /// On a server: the hashes of its cached reads, which tell a hit from a miss.
    own_reads: BTreeSet<u64>,
    /// The servers' `default_query_time` and `max_query_time`.
    waits: Option<(u64, u64)>,
    /// The folded names of the members that have failed or left, and how often they have changed.
    failed: BTreeSet<String>,
    failed_version: u64,
    has_warned_of_dns: bool,
}

struct View {
    rows: Option<Rows>,
    /// The rules by which the servers filter the rows. They differ from those of the key only if that names a token.
    rules: RulesId,
    /// The age of the rows, apart from what confirms the fetch in flight.
    proof: Proof,
    fetch: Option<Fetch>,
    /// The next fetch must not block: the last one has failed.
    needs_reply: bool,
    /// Unless a reader needs it, the next fetch waits until then.
    resumes: Instant,
    /// The servers are busy, so only a new reader ends that pause.
    backs_off: bool,
    /// The last delta did not fit.
    needs_snapshot: bool,
    /// The next fetch has passed this agent's rate limit.
    is_charged: bool,
    /// The readers that wait for a fetch, and those that wait for a change.
    pending: BTreeSet<RequestId>,
    blocked: BTreeSet<RequestId>,
    follower: Option<Follower>,
    recheck: Option<Recheck>,
    opened_at: Instant,
    used_at: Instant,
    /// A reader with a policy has used it, so it is kept for an outage.
    is_cached: bool,
}

/// The last reader with a policy, in whose name the view is kept current.
struct Follower {
    token: Secret,
    /// A fetch has ended since the view has had a follower.
    has_fetched: bool,
}

/// A view that is only kept for an outage is fetched now and then, to find out whether its name was deleted.
struct Recheck {
    /// That of the last follower.
    token: Secret,
    /// When the view was last followed or rechecked.
    last: Instant,
}

impl View {
    const fn new(rules: RulesId, now: Instant) -> Self {
        Self {
            rows: None,
            rules,
            proof: Proof::NONE,
            fetch: None,
            needs_reply: false,
            resumes: now,
            backs_off: false,
            needs_snapshot: false,
            is_charged: false,
            pending: BTreeSet::new(),
            blocked: BTreeSet::new(),
            follower: None,
            recheck: None,
            opened_at: now,
            used_at: now,
            is_cached: false,
        }
    }

    fn readers(&self) -> impl Iterator<Item = RequestId> {
        self.pending.iter().chain(&self.blocked).copied()
    }

    fn has_readers(&self) -> bool {
        self.readers().next().is_some()
    }

    fn is_followed(&self) -> bool {
        self.follower.as_ref().is_some_and(|it| it.has_fetched)
    }
}

impl Views {
    pub(in crate::agent) fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Whether [`Self::drive_next`] has work.
    pub(in crate::agent) fn is_unsettled(&self) -> bool {
        !self.unsettled.is_empty()
    }

    /// When [`Self::on_timeout`] is due.
    pub(in crate::agent) fn deadline(&self) -> Option<Instant> {
        self.timers.next()
    }

    pub(in crate::agent) fn set_failed(&mut self, node: &str, has_failed: bool) {
        let is_news =
            if has_failed { self.failed.insert(node.to_owned()) } else { self.failed.remove(node) };
        self.failed_version += u64::from(is_news);
    }

    pub(in crate::agent) fn replace_failed(&mut self, nodes: BTreeSet<String>) {
        self.failed_version += u64::from(self.failed != nodes);
        self.failed = nodes;
    }

    pub(in crate::agent) fn fetches(&self) -> u64 {
        self.round
    }

    /// The number of views, and their bytes.
    pub(in crate::agent) fn size(&self) -> (usize, usize) {
        (self.all.len(), self.bytes)
    }

    pub(super) fn discard_rows(&mut self) {
        self.bytes -= self
            .all
            .values_mut()
            .filter_map(|view| view.rows.take())
            .map(|it| it.bytes)
            .sum::<usize>();
    }

    pub(super) fn remember_rules(&mut self, token: &Secret, rules: RulesId) {
        if self.rules.len() >= VIEWS_MAX {
            self.rules.pop_first();
        }
        self.rules.insert(token.digest(), rules);
    }

    fn rows(&self, key: &ViewKey) -> Option<&Rows> {
        self.all.get(key)?.rows.as_ref()
    }

    /// Returns the former rows.
    fn replace_rows(&mut self, key: &ViewKey, rows: Option<Rows>) -> Option<Rows> {
        let view = self.all.get_mut(key)?;
        self.bytes += rows.as_ref().map_or(0, |it| it.bytes);
        std::mem::replace(&mut view.rows, rows).inspect(|former| self.bytes -= former.bytes)
    }

    fn exit(&mut self, reader: Box<Reader>, exit: Exit) {
        self.effects.push_back(Effect::Exit(reader, exit));
    }
}
