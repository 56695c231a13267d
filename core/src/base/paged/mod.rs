//! A map from dense ids that takes little more memory than its values. It is for Uwasa's crates, and no API.
//!
//! In a partition every node keeps several values about half of the members. A hash table would take up to four times as much,
//! and keep it afterwards.

mod group;
mod set;

use core::marker::PhantomData;

pub(crate) use self::group::Group;
pub(crate) use self::set::IdSet;
use crate::base::ids::NodeId;

/// A page grows by at least about so many bytes: smaller steps spend their time in the allocator.
const GROWTH_BYTES: usize = 128;

/// The key of a [`PagedMap`].
pub trait Id: Copy {
    /// Its position among all ids.
    fn number(self) -> u64;
}

impl Id for u64 {
    fn number(self) -> u64 {
        self
    }
}

impl Id for NodeId {
    fn number(self) -> u64 {
        self.0.into()
    }
}

/// The values of 64 consecutive ids.
#[derive(Clone, Debug)]
struct Page<V> {
    present: Group,
    /// The ids that have a place in `values`: also forgotten ones.
    placed: u64,
    values: Vec<V>,
}

impl<V> Page<V> {
    const STEP: usize = (GROWTH_BYTES / size_of::<V>().next_multiple_of(2)).next_power_of_two();

    /// Where the value of the one id in `id` is, or belongs.
    #[inline]
    fn rank(&self, id: Group) -> Result<usize, usize> {
        let rank = (self.placed & (id.bits - 1)).count_ones() as usize;
        if self.present.bits & id.bits == 0 { Err(rank) } else { Ok(rank) }
    }

    /// For each of `values`, whether it is present.
    fn marks(&self) -> impl Iterator<Item = bool> + use<V> {
        let present = self.present.bits;
        Group { page: 0, bits: self.placed }.map(move |at| present >> at & 1 != 0)
    }

    fn values(&self) -> impl Iterator<Item = &V> {
        self.marks().zip(&self.values).filter_map(|(is_present, it)| is_present.then_some(it))
    }

    fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.marks().zip(&mut self.values).filter_map(|(is_present, it)| is_present.then_some(it))
    }

    /// Moves the values to a block with room for half as many again.
    fn refit(&mut self) {
        let len = self.values.len();
        let capacity =
            if len == 0 { 2 } else { (len + 1 + len / 2).next_multiple_of(Self::STEP).min(64) };
        self.move_to(capacity);
    }

    /// Moves the values to a new block. glibc's `realloc` would bypass its cache of free blocks.
    #[inline(never)]
    fn move_to(&mut self, capacity: usize) {
        let mut values = Vec::with_capacity(capacity);
        values.append(&mut self.values);
        self.values = values;
    }
}

/// An ordered map from dense ids.
#[derive(Clone, Debug)]
pub struct PagedMap<V, K = NodeId> {
    /// In order; none is empty.
    pages: Vec<Page<V>>,
    key: PhantomData<K>,
}

impl<V, K> Default for PagedMap<V, K> {
    fn default() -> Self {
        Self { pages: Vec::new(), key: PhantomData }
    }
}

impl<V, K: Id> PagedMap<V, K> {
    /// Where the page of `ids` is, or belongs.
    #[inline]
    fn page(&self, ids: Group) -> Result<usize, usize> {
        // Pages are mostly consecutive, but need not begin at 0.
        let last = self.pages.last().ok_or(0_usize)?.present.page;
        let after = last.checked_sub(ids.page).ok_or(self.pages.len())?;
        let guess = (self.pages.len() - 1).saturating_sub(after.try_into().unwrap_or(usize::MAX));
        match self.pages.get(guess) {
            Some(page) if page.present.page == ids.page => Ok(guess),
            _ => self.pages.binary_search_by_key(&ids.page, |page| page.present.page),
        }
    }

    /// Whether there is no value.
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// The memory with which every lookup begins.
    pub(crate) fn directory(&self) -> &[impl Sized] {
        &self.pages
    }

    /// The value of `id`.
    #[inline]
    pub fn get(&self, id: &K) -> Option<&V> {
        let id = Group::of(id.number());
        let page = &self.pages[self.page(id).ok()?];
        page.values.get(page.rank(id).ok()?)
    }

    /// The values of `ids`, in order.
    #[inline]
    pub(crate) fn get_group(&self, ids: Group) -> impl DoubleEndedIterator<Item = &V> {
        let page = self.page(ids).ok().map(|at| &self.pages[at]);
        ids.filter_map(move |id| page?.values.get(page?.rank(Group::of(id)).ok()?))
    }

    /// The value of `id`.
    #[inline]
    pub fn get_mut(&mut self, id: &K) -> Option<&mut V> {
        let id = Group::of(id.number());
        let at = self.page(id).ok()?;
        let page = &mut self.pages[at];
        let rank = page.rank(id).ok()?;
        page.values.get_mut(rank)
    }

    /// Sets the value of `id`, and returns the former one.
    pub fn insert(&mut self, id: K, value: V) -> Option<V> {
        let id = Group::of(id.number());
        let at = self.page(id).unwrap_or_else(|at| {
            if self.pages.is_empty() {
                self.pages.reserve_exact(1);
            }
            self.pages.insert(
                at,
                Page { present: Group { bits: 0, ..id }, placed: 0, values: Vec::new() },
            );
            at
        });
        let page = &mut self.pages[at];
        match page.rank(id) {
            Ok(rank) => Some(core::mem::replace(&mut page.values[rank], value)),
            Err(rank) if page.placed & id.bits != 0 => {
                page.values[rank] = value;
                page.present.bits |= id.bits;
                None
            }
            Err(rank) => {
                page.placed |= id.bits;
                if page.values.len() == page.values.capacity() {
                    page.refit();
                }
                page.values.insert(rank, value);
                page.present.bits |= id.bits;
                None
            }
        }
    }

    /// Takes the value of `id` out.
    pub fn remove(&mut self, id: &K) -> Option<V> {
        let id = Group::of(id.number());
        let at = self.page(id).ok()?;
        let page = &mut self.pages[at];
        let value = page.values.remove(page.rank(id).ok()?);
        page.present.bits &= !id.bits;
        page.placed &= !id.bits;
        if page.present.bits == 0 {
            self.pages.remove(at);
        } else if page.values.capacity() - page.values.len()
            > Page::<V>::STEP * 3 / 2 + page.values.len()
        {
            page.refit();
        }
        Some(value)
    }

    /// Like [`PagedMap::remove`], but reads and moves no value until half of a page is forgotten.
    pub(crate) fn forget(&mut self, id: &K) {
        let id = Group::of(id.number());
        let Ok(at) = self.page(id) else { return };
        let page = &mut self.pages[at];
        page.present.bits &= !id.bits;
        if page.present.bits == 0 {
            self.pages.remove(at);
        } else if page.values.len() > (2 * page.present.len()).max(Page::<V>::STEP) {
            let mut marks = page.marks();
            page.values.retain(|_| marks.next() == Some(true));
            page.placed = page.present.bits;
            // A page that empties rarely grows again.
            page.move_to(page.values.len());
        }
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.pages.iter().flat_map(Page::values)
    }
}

fn node_ids(group: Group) -> impl Iterator<Item = NodeId> {
    group.map(|number| NodeId(u32::try_from(number).expect("the number of a node id")))
}

impl<V> PagedMap<V> {
    /// All entries, by id.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (NodeId, &mut V)> {
        self.pages.iter_mut().flat_map(|page| node_ids(page.present).zip(page.values_mut()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::base::rng::Rng;

    #[test]
    fn it_equals_a_tree() {
        let mut rng = Rng::from_seed([3; 32]);
        for span in [2, 200, 50_000] {
            let (mut paged, mut tree) = (PagedMap::default(), BTreeMap::new());
            for value in 0..5_000 {
                let id = NodeId(u32::try_from(rng.index(span)).expect("small").wrapping_sub(1));
                match rng.index(if value / 500 % 2 == 0 { 4 } else { 20 }) {
                    4.. => {
                        paged.forget(&id);
                        tree.remove(&id);
                    }
                    0 => assert_eq!(paged.remove(&id), tree.remove(&id)),
                    1 => assert_eq!(paged.get_mut(&id), tree.get_mut(&id)),
                    _ => assert_eq!(paged.insert(id, value), tree.insert(id, value)),
                }
                assert_eq!((paged.get(&id), paged.is_empty()), (tree.get(&id), tree.is_empty()));
            }
            assert!(paged.iter_mut().map(|(id, value)| (id, *value)).eq(tree));
        }
    }
}
