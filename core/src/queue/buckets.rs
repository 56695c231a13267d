//! The order of a broadcast queue. It holds only ids, as bitmaps, so a transmission moves no entry.

use core::cmp::Reverse;

use smallvec::SmallVec;

use crate::base::paged::Group;

/// Broadcasts that only their age tells apart. The order is that of sending.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Class {
    pub(super) transmits: u32,
    bytes: Reverse<u32>,
}

impl Class {
    pub(super) const fn new(transmits: u32, bytes: u32) -> Self {
        Self { transmits, bytes: Reverse(bytes) }
    }

    pub(super) const fn bytes(self) -> u32 {
        self.bytes.0
    }

    /// The class after one more transmission.
    pub(super) const fn next(self) -> Self {
        Self { transmits: self.transmits + 1, ..self }
    }
}

/// The broadcasts of one class.
#[derive(Clone, Debug)]
pub(super) struct Bucket {
    pub(super) class: Class,
    /// Oldest first; none is empty.
    groups: SmallVec<[Group; 2]>,
}

impl Bucket {
    /// Oldest first.
    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.groups.iter().copied().flatten()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    fn search(&self, group: Group) -> Result<usize, usize> {
        self.groups.binary_search_by_key(&group.page, |it| it.page)
    }

    /// Takes out the newest ids up to `id_max`, at most `count_max` of them. Returns their number.
    #[inline]
    pub(super) fn take_newest(
        &mut self,
        id_max: u64,
        count_max: usize,
        mut taken: impl FnMut(Group),
    ) -> usize {
        let mut left = count_max;
        for at in (0..self.groups.len()).rev() {
            if left == 0 {
                break;
            }
            let mut group = self.groups[at].up_to(id_max);
            let len = group.len();
            for _ in left..len {
                group.next();
            }
            if len > 0 {
                left -= len.min(left);
                self.clear(at, group);
                taken(group);
            }
        }
        count_max - left
    }

    fn clear(&mut self, at: usize, group: Group) {
        self.groups[at].bits &= !group.bits;
        if self.groups[at].bits == 0 {
            self.groups.remove(at);
        }
    }
}

/// By class. No bucket is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Buckets(pub(super) Vec<Bucket>);

impl Buckets {
    pub(super) fn insert(&mut self, class: Class, group: Group) {
        let at = self.0.binary_search_by_key(&class, |it| it.class).unwrap_or_else(|at| {
            self.0.insert(at, Bucket { class, groups: SmallVec::new() });
            at
        });
        let bucket = &mut self.0[at];
        match bucket.search(group) {
            Ok(at) => bucket.groups[at].bits |= group.bits,
            Err(at) => bucket.groups.insert(at, group),
        }
    }

    /// Removes the broadcast `id`, whose message is `bytes` long.
    pub(super) fn remove(&mut self, bytes: u32, id: u64) {
        let group = Group::of(id);
        for (index, bucket) in self.0.iter_mut().enumerate() {
            if bucket.class.bytes() == bytes
                && let Ok(at) = bucket.search(group)
                && bucket.groups[at].bits & group.bits != 0
            {
                bucket.clear(at, group);
                if bucket.is_empty() {
                    self.0.remove(index);
                }
                return;
            }
        }
    }

    /// Removes the broadcast that would be sent last.
    pub(super) fn pop(&mut self) -> Option<u64> {
        let last = self.0.last_mut()?;
        let id = last.ids().next()?;
        last.clear(0, Group::of(id));
        self.0.pop_if(|it| it.is_empty());
        Some(id)
    }
}
