//! A member table that many nodes started from, and their tables as differences from it.

use super::rows::{Row, Rows};
use super::{Member, Record};
use crate::collections::Order as _;
use crate::pool::{NodeId, Pool};
use crate::swim::{Swim, WarmView};
use crate::trace::{MemberState, MemberStatus};
use crate::wire::msgpack::{raw_len, unsigned_len};

/// Bytes of one difference: the id and the row.
const DIFFERENCE_BYTES: usize = 20;

/// The table of a warm start.
#[derive(Debug)]
pub(crate) struct Baseline {
    rows: Rows,
    sizes: Sizes,
}

/// Bytes that a table takes in a full state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sizes {
    /// The member entries.
    pub(crate) entries: usize,
    /// The names and Lamport times in the Serf state.
    pub(crate) statuses: usize,
}

impl Sizes {
    fn of(id: NodeId, row: Row, pool: &Pool) -> Self {
        let entry = |member: Member| {
            let template = pool.template(member.profile);
            let numbers = unsigned_len(member.incarnation.into()) + 1;
            template.head.len() + template.middle.len() + template.tail.len() + numbers
        };
        let status = |record: Record| raw_len(pool.name(id).len()) + unsigned_len(record.ltime);
        Self { entries: row.member().map_or(0, entry), statuses: row.record().map_or(0, status) }
    }

    fn replace(&mut self, old: Self, new: Self) {
        self.entries = self.entries + new.entries - old.entries;
        self.statuses = self.statuses + new.statuses - old.statuses;
    }
}

impl Baseline {
    pub(crate) fn new(view: &WarmView, pool: &Pool) -> Self {
        let (rows, mut sizes) = (view.table.rows.clone(), Sizes::default());
        for (id, row) in rows.iter() {
            sizes.replace(Sizes::default(), Sizes::of(id, row, pool));
        }
        Self { rows, sizes }
    }

    /// Appends the rows of `swim` that differ. Returns the sizes of its whole table.
    pub(crate) fn write_differences(&self, swim: &Swim, pool: &Pool, out: &mut Vec<u8>) -> Sizes {
        let mut sizes = self.sizes;
        for (id, row) in swim.table.rows.differences(&self.rows) {
            sizes.replace(Sizes::of(id, self.rows.get(id), pool), Sizes::of(id, row, pool));
            out.extend_from_slice(&id.0.to_le_bytes());
            out.extend_from_slice(&row.to_bytes());
        }
        sizes
    }

    /// The rows of a peer that can change anything at `swim`, by id. A merge ignores the others: both hold them equal and alive.
    pub(crate) fn relevant_rows(
        &self,
        differences: &[u8],
        swim: &Swim,
    ) -> Vec<(NodeId, Option<Member>, Option<Record>)> {
        let read = |bytes: &[u8; DIFFERENCE_BYTES]| {
            let [a, b, c, d, row @ ..] = *bytes;
            (NodeId(u32::from_le_bytes([a, b, c, d])), Row::from_bytes(row))
        };
        let mut rows: Vec<_> = differences.as_chunks().0.iter().map(read).collect();
        let own = &swim.table.rows;
        rows.extend(own.differences(&self.rows).into_iter().map(|(id, _)| (id, self.rows.get(id))));
        // The sort is stable, so the peer's own row precedes that of the baseline.
        rows.order_by_key(|(id, _)| *id);
        rows.dedup_by_key(|(id, _)| *id);
        let is_alive = |row: Row| {
            row.member().is_some_and(|member| member.state == MemberState::Alive)
                && row.record().is_some_and(|record| record.status == MemberStatus::Alive)
        };
        rows.retain(|(id, row)| *row != own.get(*id) || !is_alive(*row));
        rows.into_iter().map(|(id, row)| (id, row.member(), row.record())).collect()
    }
}
