//! Interned names and member profiles: one pool per process, shared by every node in it.

mod ends;

use core::hash::BuildHasher as _;
use core::net::SocketAddr;
use std::collections::BTreeSet;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashTable;
use serde::{Deserialize, Serialize};

use self::ends::Ends;
pub use crate::base::ids::{NodeId, ProfileId, Vsn, WireAddr};
use crate::base::paged::PagedMap;
use crate::msg::swim::{Alive, PushPullNode};
use crate::wire::msgpack::{Dialect, Writer};
use crate::wire::swim::{NodeTemplate, encode_alive_head, encode_alive_tail, encode_node_template};

/// A member's advertised address, versions and metadata. Immutable and deduplicated.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Profile {
    /// The member's id.
    pub node: NodeId,
    /// Address exactly as received.
    pub addr: WireAddr,
    /// The gossip port.
    pub port: u16,
    /// Version bytes.
    pub vsn: Vsn,
    /// Metadata; absent and empty are the same.
    pub meta: Bytes,
}

impl Profile {
    /// The member's gossip address.
    #[must_use]
    pub fn socket_addr(&self) -> SocketAddr {
        SocketAddr::new(self.addr.ip(), self.port)
    }
}

/// Whose the forgotten profiles are: a use of one fails loudly.
const NOBODY: NodeId = NodeId(u32::MAX);

/// Longest join intent that the pool keeps. A peer may pad one to the size of a packet.
const SHARED_BYTES_MAX: usize = 64;

/// The position of a name in the gossip ring. It is the same in every process, and separates hosts with similar names,
/// which tend to fail together.
pub(crate) fn ring_position(name: &str) -> u32 {
    crc32fast::hash(name.as_bytes()).wrapping_mul(0x9e37_79b1)
}

/// Interned names and profiles.
#[derive(Debug)]
pub struct Pool {
    hasher: FixedState,
    names: Vec<Box<str>>,
    /// The ids of forgotten names, in order. They are empty in `names`.
    free_names: Vec<NodeId>,
    by_name: HashTable<(Ends, NodeId)>,
    /// All names by [`ring_position`].
    ring: BTreeSet<(u32, NodeId)>,
    profiles: Vec<Profile>,
    /// Places in `profiles` that may be taken again.
    free: Vec<u32>,
    by_profile: HashTable<u32>,
    /// The push/pull entry and the alive message of each profile, back to back, with incarnation and state cut out.
    templates: Vec<u8>,
    cuts: Vec<Cuts>,
    /// The last join intent that was queued about each member.
    joins: PagedMap<Bytes>,
}

/// Where one template lies in `Pool::templates`, and where its cuts are.
#[derive(Clone, Copy, Debug, Default)]
struct Cuts {
    start: usize,
    incarnation: usize,
    state: usize,
    alive: usize,
    alive_incarnation: usize,
    end: usize,
}

impl Pool {
    /// An empty pool. `seed` keys its hash tables, so that peers cannot choose colliding names.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            hasher: FixedState::with_seed(seed),
            names: Vec::new(),
            free_names: Vec::new(),
            by_name: HashTable::new(),
            ring: BTreeSet::new(),
            profiles: Vec::new(),
            free: Vec::new(),
            by_profile: HashTable::new(),
            templates: Vec::new(),
            cuts: Vec::new(),
            joins: PagedMap::default(),
        }
    }

    /// Number of names.
    #[must_use]
    pub fn names_len(&self) -> usize {
        self.names.len() - self.free_names.len()
    }

    /// Number of profiles that were not forgotten.
    #[must_use]
    pub fn profiles_len(&self) -> usize {
        self.profiles.len() - self.free.len()
    }

    /// The name behind `id`.
    #[must_use]
    pub fn name(&self, id: NodeId) -> &str {
        &self.names[id.index()]
    }

    /// The profile behind `id`.
    #[must_use]
    pub fn profile(&self, id: ProfileId) -> &Profile {
        &self.profiles[id.0 as usize]
    }

    /// Where the name of `id` lies, and its profile if that is the first one of a warm start.
    pub(crate) fn likely_slots(&self, id: NodeId) -> (Option<&impl Sized>, Option<&Profile>) {
        (self.names.get(id.index()), self.profiles.get(id.index()))
    }

    /// The alive message about a profile at some incarnation.
    #[must_use]
    pub fn alive_message(&self, id: ProfileId, incarnation: u32) -> Alive<'_> {
        let profile = self.profile(id);
        Alive {
            incarnation,
            node: self.name(profile.node),
            addr: Some(profile.addr.as_bytes()),
            port: profile.port,
            meta: Some(&*profile.meta).filter(|meta| !meta.is_empty()),
            vsn: Some(&profile.vsn.0),
        }
    }

    /// The id of `name`, if it was interned.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<NodeId> {
        let ends = Ends::of(name);
        let is_it =
            |it: &(Ends, NodeId)| it.0 == ends && (ends.is_whole() || self.name(it.1) == name);
        self.by_name.find(self.hash_name(name), is_it).map(|it| it.1)
    }

    /// Like [`Pool::find`], trying `guess` first: push/pull lists are mostly in the order of ids.
    #[must_use]
    pub fn find_near(&self, name: &str, guess: NodeId) -> Option<NodeId> {
        if self.names.get(guess.index()).is_some_and(|known| **known == *name) && !name.is_empty() {
            return Some(guess);
        }
        self.find(name)
    }

    /// The id of `name`, interning it if new. Only an accepted `alive` may cause this.
    pub fn intern(&mut self, name: &str) -> NodeId {
        if let Some(id) = self.find(name) {
            return id;
        }
        let id = self.free_names.pop().unwrap_or_else(|| {
            self.names.push(Box::default());
            NodeId(u32::try_from(self.names.len() - 1).expect("fewer than 2^32 names"))
        });
        self.names[id.index()] = name.into();
        self.ring.insert((ring_position(name), id));
        let hash = |id: NodeId| self.hasher.hash_one(&*self.names[id.index()]);
        self.by_name.insert_unique(hash(id), (Ends::of(name), id), |it| hash(it.1));
        id
    }

    /// Frees the names that have no profile and are not `held`.
    pub(crate) fn retain_names(&mut self, held: &[NodeId]) {
        let mut keep = vec![false; self.names.len()];
        for id in self.profiles.iter().map(|it| &it.node).filter(|it| **it != NOBODY).chain(held) {
            keep[id.index()] = true;
        }
        self.by_name.retain(|it| keep[it.1.index()]);
        self.free_names.clear();
        for (id, _) in (0..).map(NodeId).zip(keep).filter(|it| !it.1) {
            let name = core::mem::take(&mut self.names[id.index()]);
            self.ring.remove(&(ring_position(&name), id));
            self.joins.remove(&id);
            self.free_names.push(id);
        }
    }

    /// The name behind `id`, unless it is forgotten.
    pub(crate) fn known_name(&self, id: NodeId) -> Option<&str> {
        self.names.get(id.index()).map(|it| &**it).filter(|it| !it.is_empty())
    }

    /// All other names in the order of the gossip ring, beginning with the successor of `id`.
    pub(crate) fn ring_after(&self, id: NodeId) -> impl DoubleEndedIterator<Item = NodeId> {
        use core::ops::Bound::{Excluded, Unbounded};
        let own = (ring_position(self.name(id)), id);
        let after = self.ring.range((Excluded(own), Unbounded));
        after.chain(self.ring.range(..own)).map(|(_, id)| *id)
    }

    /// Whether `profile` was interned.
    #[must_use]
    pub fn has_profile(&self, profile: &Profile) -> bool {
        let hash = self.hasher.hash_one(profile);
        self.by_profile.find(hash, |&index| self.profiles[index as usize] == *profile).is_some()
    }

    /// The id of `profile`, interning it if new.
    pub fn intern_profile(&mut self, profile: Profile) -> ProfileId {
        let hash = self.hasher.hash_one(&profile);
        let found =
            self.by_profile.find(hash, |&index| self.profiles[index as usize] == profile).copied();
        if let Some(index) = found {
            return ProfileId(index);
        }
        let index = self.place(profile);
        let cuts = self.write_template(ProfileId(index));
        match self.cuts.get_mut(index as usize) {
            Some(place) => *place = cuts,
            None => self.cuts.push(cuts),
        }
        let (profiles, hasher) = (&self.profiles, &self.hasher);
        self.by_profile
            .insert_unique(hash, index, |&other| hasher.hash_one(&profiles[other as usize]));
        ProfileId(index)
    }

    /// Puts a profile where one was forgotten, or at the end.
    fn place(&mut self, profile: Profile) -> u32 {
        if let Some(index) = self.free.pop() {
            self.profiles[index as usize] = profile;
            return index;
        }
        let index = u32::try_from(self.profiles.len()).expect("fewer than 2^32 profiles");
        self.profiles.push(profile);
        index
    }

    /// Frees all profiles except those in `used`, whose ids stay valid. Freed ids are reused, so `used` must hold every id that
    /// is still referenced.
    pub fn retain_profiles(&mut self, used: impl IntoIterator<Item = ProfileId>) {
        let mut keep = vec![false; self.profiles.len()];
        for id in used {
            keep[id.0 as usize] = true;
        }
        self.by_profile.retain(|&mut index| keep[index as usize]);
        self.free.clear();
        self.templates.clear();
        for (index, keep) in (0..).zip(keep) {
            if keep {
                self.cuts[index as usize] = self.write_template(ProfileId(index));
            } else {
                let forgotten = &mut self.profiles[index as usize];
                (forgotten.node, forgotten.meta) = (NOBODY, Bytes::new());
                self.free.push(index);
            }
        }
        self.templates.shrink_to_fit();
    }

    fn write_template(&mut self, id: ProfileId) -> Cuts {
        let start = self.templates.len();
        let mut templates = core::mem::take(&mut self.templates);
        let alive = self.alive_message(id, 0);
        let node = PushPullNode {
            name: alive.node,
            addr: alive.addr,
            port: alive.port,
            meta: alive.meta,
            incarnation: 0,
            state: 0,
            vsn: alive.vsn,
        };
        let [incarnation, state] = encode_node_template(&node, &mut templates);
        let mut cuts =
            Cuts { start, incarnation, state, alive: templates.len(), ..Cuts::default() };
        encode_alive_head(&alive, &mut templates);
        cuts.alive_incarnation = templates.len();
        encode_alive_tail(&alive, &mut templates);
        cuts.end = templates.len();
        self.templates = templates;
        cuts
    }

    /// The push/pull entry of a profile, ready to be completed by incarnation and state.
    #[must_use]
    pub fn template(&self, id: ProfileId) -> NodeTemplate<'_> {
        let Cuts { start, incarnation, state, alive, .. } = self.cuts[id.0 as usize];
        NodeTemplate {
            head: &self.templates[start..incarnation],
            middle: &self.templates[incarnation..state],
            tail: &self.templates[state..alive],
        }
    }

    /// Appends [`Pool::alive_message`], encoded.
    pub(crate) fn encode_alive(&self, id: ProfileId, incarnation: u32, out: &mut Vec<u8>) {
        let Cuts { alive, alive_incarnation, end, .. } = self.cuts[id.0 as usize];
        out.extend_from_slice(&self.templates[alive..alive_incarnation]);
        Writer::new(out, Dialect::Gossip).unsigned(incarnation.into());
        out.extend_from_slice(&self.templates[alive_incarnation..end]);
    }

    /// A copy of a join intent about `name`, which all nodes that queue it share.
    pub(crate) fn share_join(&mut self, name: &str, message: &[u8]) -> Bytes {
        let id = self.find(name).filter(|_| message.len() <= SHARED_BYTES_MAX);
        if let Some(last) = id.and_then(|id| self.joins.get(&id)).filter(|it| **it == *message) {
            return last.clone();
        }
        let copy = Bytes::copy_from_slice(message);
        if let Some(id) = id {
            self.joins.insert(id, copy.clone());
        }
        copy
    }

    /// A 64-bit hash of any bytes; stable for the life of the pool, and not foreseeable from outside.
    pub(crate) fn hash_bytes(&self, bytes: &[u8]) -> u64 {
        self.hasher.hash_one(bytes)
    }

    /// A 64-bit hash of any name, interned or not; stable for the life of the pool.
    #[must_use]
    pub fn hash_name(&self, name: &str) -> u64 {
        self.hasher.hash_one(name)
    }
}

#[cfg(test)]
mod tests {
    use core::net::IpAddr;

    use super::*;

    fn profile(node: NodeId, port: u16) -> Profile {
        Profile {
            node,
            addr: WireAddr::from(IpAddr::from([10, 0, 0, 1])),
            port,
            vsn: Vsn::default(),
            meta: Bytes::new(),
        }
    }

    #[test]
    fn interning_twice_gives_the_same_id() {
        let mut pool = Pool::new(1);
        let first = pool.intern("host1");
        let second = pool.intern("host2");
        assert_ne!(first, second);
        assert_eq!(pool.intern("host1"), first);
        assert_eq!(pool.find("host2"), Some(second));
        assert_eq!(pool.find("host3"), None);
        assert_eq!(pool.name(first), "host1");
    }

    #[test]
    fn names_that_differ_only_in_the_middle_stay_apart() {
        let mut pool = Pool::new(1);
        for number in 0..2_000 {
            assert_eq!(pool.intern(&format!("database-{number}.example.org")), NodeId(number));
        }
    }

    #[test]
    fn a_join_intent_is_shared_only_while_it_is_equal() {
        let mut pool = Pool::new(1);
        pool.intern("a");
        let first = pool.share_join("a", b"one");
        assert_eq!(pool.share_join("a", b"one").as_ptr(), first.as_ptr());
        assert_eq!(pool.share_join("a", b"two"), "two");
        assert_eq!(pool.share_join("unknown", b"three"), "three");
    }

    #[test]
    fn a_padded_join_intent_is_not_kept() {
        let mut pool = Pool::new(1);
        pool.intern("a");
        assert!(!pool.share_join("a", &[0; SHARED_BYTES_MAX]).is_unique());
        assert!(pool.share_join("a", &[0; SHARED_BYTES_MAX + 1]).is_unique());
    }

    #[test]
    fn a_wrong_guess_still_finds_the_name() {
        let mut pool = Pool::new(1);
        let first = pool.intern("a");
        let second = pool.intern("b");
        assert_eq!(pool.find_near("b", first), Some(second));
        assert_eq!(pool.find_near("b", NodeId(77)), Some(second));
        assert_eq!(pool.find_near("c", first), None);
    }

    #[test]
    fn equal_profiles_share_an_id() {
        let mut pool = Pool::new(1);
        let node = pool.intern("a");
        let first = pool.intern_profile(profile(node, 1));
        assert_eq!(pool.intern_profile(profile(node, 1)), first);
        assert_ne!(pool.intern_profile(profile(node, 2)), first);
        assert_eq!(pool.profiles_len(), 2);
    }

    #[test]
    fn forgotten_profiles_make_room_and_the_others_stay() {
        let mut pool = Pool::new(1);
        let node = pool.intern("a");
        let ids: Vec<_> = (1..=100).map(|port| pool.intern_profile(profile(node, port))).collect();
        let kept = [ids[3], ids[99]];
        let entries = kept.map(|id| pool.template(id).middle.to_vec());
        let heads = kept.map(|id| pool.template(id).head.to_vec());
        let bytes = pool.templates.len();
        for round in 1..=50_u16 {
            pool.retain_profiles(kept);
            assert_eq!(pool.profiles_len(), 2);
            assert!(!pool.has_profile(&profile(node, 1)), "forgotten");
            for port in 0..98 {
                let id = pool.intern_profile(profile(node, 1_000 * round + port));
                assert!(!kept.contains(&id));
            }
        }
        assert_eq!((pool.profiles.len(), pool.templates.len()), (100, bytes + 98 * 4));
        assert_eq!(kept.map(|id| pool.profile(id).port), [4, 100]);
        assert_eq!(kept.map(|id| pool.template(id).middle.to_vec()), entries);
        assert_eq!(kept.map(|id| pool.template(id).head.to_vec()), heads);
        assert_eq!(pool.intern_profile(profile(node, 4)), kept[0]);
        let (mut copied, mut encoded) = (Vec::new(), Vec::new());
        pool.encode_alive(kept[1], 300, &mut copied);
        crate::wire::swim::encode_alive(&pool.alive_message(kept[1], 300), &mut encoded);
        assert_eq!(copied, encoded);
    }
}
