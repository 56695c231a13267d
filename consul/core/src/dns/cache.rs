//! A cache of answers to A and AAAA queries for services.
//!
//! An entry holds one encoded answer and the addresses of all healthy instances. A hit draws the addresses anew, so
//! answers are distributed exactly as without the cache, and its cost does not grow with the size of the service.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hickory_proto::op::{Header, Message, Query};
use hickory_proto::rr::Record;
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};
use uwasa_core::rng::Rng;

use super::{QueryContext, Reply, Settings};
use crate::store::Store;

/// The cache is emptied when it would exceed this size.
const BYTES_MAX: usize = 1 << 20;
/// What an entry counts beside its contents.
const ENTRY_BYTES: usize = 128;
/// Larger answers are not cached: a hit compares each address that it draws with the earlier ones.
const RECORDS_MAX: usize = 64;
/// The length of the id with which a message begins.
const ID_BYTES: usize = 2;

/// Answers for one transport, one [`Settings`] and one token. Any change of a node, service, check or ACL empties it.
#[derive(Default, Debug)]
pub struct AnswerCache {
    /// By the query without its id.
    entries: BTreeMap<Vec<u8>, Entry>,
    bytes: usize,
    /// The state of the catalog that the entries are of.
    version: [u64; 5],
}

#[derive(Debug)]
struct Entry {
    answer: Vec<u8>,
    /// Where each answer record ends, and with it its address.
    ends: Vec<usize>,
    /// One for each instance. At least as many are distinct as there are records.
    addresses: Vec<IpAddr>,
}

fn version(store: &Store) -> [u64; 5] {
    [
        store.nodes().index(),
        store.services().index(),
        store.checks().index(),
        store.acls().index,
        store.restored_at().unwrap_or(0),
    ]
}

impl AnswerCache {
    /// The answer to an encoded query, if it is cached.
    pub fn get(&mut self, store: &Store, query: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
        let (id, rest) = query.split_at_checked(ID_BYTES)?;
        let entry = self.entries.get_mut(rest).filter(|_| self.version == version(store))?;
        let mut answer = entry.draw(rng);
        answer[..ID_BYTES].copy_from_slice(id);
        Some(answer)
    }

    /// Encodes a reply from `store` as [`Reply::encode`] does, and caches it if it can. `query` is `request` as it arrived.
    pub fn encode(
        &mut self,
        store: &Store,
        (query, request): (&[u8], &Message),
        mut reply: Reply,
        settings: &Settings,
        context: QueryContext,
    ) -> Vec<u8> {
        let addresses = reply.candidates.take().filter(|it| !it.is_empty());
        let answer = reply.encode(request, settings, context);
        if let Some(addresses) = addresses
            && let Some((key, ends)) = query.get(ID_BYTES..).zip(record_ends(&answer))
        {
            self.insert(
                version(store),
                key,
                Entry { answer: answer.clone(), ends, addresses: addresses.to_vec() },
            );
        }
        answer
    }

    fn insert(&mut self, version: [u64; 5], key: &[u8], entry: Entry) {
        let bytes = ENTRY_BYTES
            + key.len()
            + entry.answer.len()
            + size_of::<u64>() * entry.ends.len()
            + size_of_val(&*entry.addresses);
        if bytes > BYTES_MAX {
            return;
        }
        if self.version != version || self.bytes + bytes > BYTES_MAX {
            *self = Self { version, ..Self::default() };
        }
        self.bytes += bytes;
        self.entries.insert(key.to_vec(), entry);
    }
}

impl Entry {
    /// The answer with the first distinct addresses of a new shuffle.
    fn draw(&mut self, rng: &mut Rng) -> Vec<u8> {
        let (mut answer, mut drawn) = (self.answer.clone(), 0);
        for next in 0..self.addresses.len() {
            let Some(&end) = self.ends.get(drawn) else { break };
            let pick = next + rng.index(self.addresses.len() - next);
            self.addresses.swap(next, pick);
            let ip = self.addresses[next];
            if self.addresses[..drawn].contains(&ip) {
                continue;
            }
            self.addresses.swap(drawn, next);
            drawn += 1;
            match ip {
                IpAddr::V4(ip) => answer[end - 4..end].copy_from_slice(&ip.octets()),
                IpAddr::V6(ip) => answer[end - 16..end].copy_from_slice(&ip.octets()),
            }
        }
        answer
    }
}

/// The offsets at which the answer records of a message end; `None` if there are too many.
fn record_ends(message: &[u8]) -> Option<Vec<usize>> {
    let mut decoder = BinDecoder::new(message);
    let count = usize::from(Header::read(&mut decoder).ok()?.counts.answers);
    Query::read(&mut decoder).ok().filter(|_| count <= RECORDS_MAX)?;
    (0..count).map(|_| Record::read(&mut decoder).ok().map(|_| decoder.index())).collect()
}
