//! Completes answers whose CNAME chains or SRV targets cross the boundary of the zone, or of a datacenter.
//!
//! The catalog's answer may end in a CNAME, or have SRV targets, that only a recursor can resolve; a recursor's answer may
//! end in a name of our zone. [`Completion`] works on encoded messages, so a client agent finishes a server's answer with
//! its own recursors exactly as a server does.

use std::collections::BTreeSet;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::chain::CHAIN_MAX;
use super::name::is_in_zone;
use super::size::Budget;
use super::{QueryContext, Reply, Settings};

/// Most lookups for one chain.
const LOOKUPS_MAX: usize = 8;
/// Most SRV targets of one answer that are resolved by recursors.
const TARGETS_MAX: usize = 16;
/// The type and class of a CNAME record, as they are encoded.
const CNAME_IN: [u8; 4] = [0, 5, 0, 1];

/// A question whose answer a [`Completion`] needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lookup {
    /// The question.
    pub query: Query,
    /// The catalog answers it; otherwise a recursor does.
    pub is_in_zone: bool,
    chain: usize,
}

/// An answer that lacks addresses: call [`Self::lookups`] and [`Self::add`] until nothing is left, then [`Self::encode`].
#[derive(Debug)]
pub struct Completion {
    reply: Reply,
    chains: Vec<Chain>,
    /// The TTL of the SRV records, if the chains are those of their targets.
    srv_ttl: Option<u32>,
}

/// A CNAME chain, as far as it is known.
#[derive(Debug)]
struct Chain {
    aliases: Vec<Record>,
    /// The last name.
    name: Name,
    kind: RecordType,
    /// The records of the last name.
    records: Vec<Record>,
    code: ResponseCode,
    soa: Option<Record>,
    lookups: usize,
    is_open: bool,
}

impl Chain {
    fn new(name: Name, kind: RecordType) -> Self {
        Self {
            aliases: Vec::new(),
            name,
            kind,
            records: Vec::new(),
            code: ResponseCode::NoError,
            soa: None,
            lookups: 0,
            is_open: true,
        }
    }

    fn fail(&mut self) {
        (self.code, self.is_open) = (ResponseCode::ServFail, false);
    }

    /// Follows the answer to a question for the last name. A recursor is not trusted for names in our zone.
    fn extend(&mut self, answer: &Message, settings: &Settings) {
        let (from_catalog, known) = (is_in_zone(&self.name, settings), self.aliases.len());
        let alias_of = |name: &Name| {
            answer.answers.iter().find_map(|record| match &record.data {
                RData::CNAME(target) if record.name == *name => Some((record, &target.0)),
                _ => None,
            })
        };
        while let Some((record, target)) = alias_of(&self.name) {
            if self.aliases.len() >= CHAIN_MAX {
                return self.fail();
            }
            self.aliases.push(record.clone());
            self.name = target.clone();
            if self.aliases.iter().any(|alias| alias.name == *target) {
                return self.fail();
            }
            if is_in_zone(target, settings) != from_catalog {
                return;
            }
        }
        let is_wanted = |record: &&Record| {
            record.name == self.name
                && (self.kind == RecordType::ANY || self.kind == record.record_type())
        };
        self.records = answer.answers.iter().filter(is_wanted).cloned().collect();
        self.code = answer.metadata.response_code;
        if self.records.is_empty() {
            let is_soa = |record: &&Record| record.record_type() == RecordType::SOA;
            self.soa = answer.authorities.iter().find(is_soa).cloned();
        }
        // A name server that does not recurse stops at the boundary of its own zone, without an SOA.
        self.is_open = self.aliases.len() > known
            && self.records.is_empty()
            && self.soa.is_none()
            && self.code == ResponseCode::NoError;
    }
}

impl Completion {
    /// `answer` is the catalog's or a recursor's. `None`: it is sent as it is.
    #[must_use]
    pub fn new(answer: &[u8], settings: &Settings) -> Option<Self> {
        // Without recursors only a CNAME can lead on, and most answers need not be decoded to rule that out.
        if !settings.recurses && !answer.windows(CNAME_IN.len()).any(|bytes| bytes == CNAME_IN) {
            return None;
        }
        let answer = Message::from_vec(answer).ok()?;
        let query = answer.queries.first()?;
        let from_catalog = is_in_zone(query.name(), settings);
        let mut reply = Reply::new(query, settings);
        (reply.authoritative, reply.is_truncated) = (from_catalog, answer.metadata.truncation);
        if from_catalog && query.query_type() == RecordType::SRV {
            return Self::of_targets(reply, answer, settings).filter(|_| settings.recurses);
        }
        if query.query_type() == RecordType::CNAME || reply.is_truncated {
            return None;
        }
        let mut chain = Chain::new(query.name().clone(), query.query_type());
        chain.extend(&answer, settings);
        reply.is_choice = from_catalog;
        let has_crossed = chain.is_open
            && match (from_catalog, is_in_zone(&chain.name, settings)) {
                // The catalog leaves a name of its zone open only if another datacenter has it.
                (true, true) => answer.answers.len() == chain.aliases.len(),
                (from_catalog, is_ours) => from_catalog != is_ours && settings.recurses,
            };
        has_crossed.then(|| Self { reply, chains: vec![chain], srv_ttl: None })
    }

    fn of_targets(mut reply: Reply, answer: Message, settings: &Settings) -> Option<Self> {
        let records = answer.answers.iter().chain(&answer.additionals);
        let names = records.filter_map(|record| match &record.data {
            RData::SRV(srv) => Some(&srv.target),
            RData::CNAME(target) => Some(&target.0),
            _ => None,
        });
        let mut seen = BTreeSet::new();
        let outside = names.filter(|name| !is_in_zone(name, settings) && seen.insert(*name));
        let chains: Vec<Chain> =
            outside.take(TARGETS_MAX).map(|name| Chain::new(name.clone(), RecordType::A)).collect();
        let ttl = answer.answers.first().filter(|_| !chains.is_empty())?.ttl;
        reply.add(answer.answers);
        reply.additionals = answer.additionals;
        Some(Self { reply, chains, srv_ttl: Some(ttl) })
    }

    /// The lookups needed next, in any order; empty when the answer is complete.
    #[must_use]
    pub fn lookups(&self, settings: &Settings) -> Vec<Lookup> {
        let open = self.chains.iter().enumerate().filter(|(_, chain)| chain.is_open);
        let lookup = |(at, chain): (usize, &Chain)| Lookup {
            query: Query::query(chain.name.clone(), chain.kind),
            is_in_zone: is_in_zone(&chain.name, settings),
            chain: at,
        };
        open.map(lookup).collect()
    }

    /// Adds the answer to a lookup. Without one the chain stays as it is, and the client may follow it itself.
    pub fn add(&mut self, lookup: &Lookup, answer: Option<&[u8]>, settings: &Settings) {
        let Some(chain) = self.chains.get_mut(lookup.chain) else { return };
        match answer.and_then(|answer| Message::from_vec(answer).ok()) {
            Some(answer) => chain.extend(&answer, settings),
            None => chain.is_open = false,
        }
        chain.lookups += 1;
        chain.is_open &= settings.recurses || is_in_zone(&chain.name, settings);
        if chain.is_open && chain.lookups >= LOOKUPS_MAX {
            chain.fail();
        }
    }

    /// Encodes the response to `request`.
    #[must_use]
    pub fn encode(self, request: &Message, settings: &Settings, context: QueryContext) -> Vec<u8> {
        let (mut reply, budget) = (self.reply, Budget::new(request, settings, context));
        for mut chain in self.chains {
            if reply.authoritative && settings.a_record_limit > 0 {
                chain.records.truncate(settings.a_record_limit);
            }
            match self.srv_ttl {
                None => {
                    (reply.code, reply.aliases) = (chain.code, chain.aliases);
                    reply.authorities.extend(chain.soa);
                    reply.add(chain.records);
                }
                Some(_) if chain.records.is_empty() => {}
                Some(ttl) => {
                    let before = reply.additionals.len();
                    let records = chain.aliases.into_iter().chain(chain.records);
                    reply.add_additional(records, ttl);
                    if !budget.fits(&reply) {
                        reply.additionals.truncate(before);
                    }
                }
            }
        }
        budget.encode(reply)
    }
}
