//! Counts what applications are told wrongly: messages that arrive twice or too late, and leaves that look like failures.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::event::{Event, MemberEventKind};
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_engine::fact::{Fact, Moment, WorldView};
use uwasa_sim_engine::observer::Observer;

#[derive(Debug, Default)]
pub(super) struct Mistakes {
    /// Host, Lamport time, and the id of a query. Each situation has only one sender of events.
    delivered: BTreeSet<(NodeIndex, u64, Option<u32>)>,
    leaving: BTreeSet<NodeIndex>,
    first_starts: BTreeMap<NodeIndex, Nanos>,
    /// When each event was first delivered, by Lamport time.
    sent: BTreeMap<u64, Nanos>,
    /// The Lamport time of the newest coalescable event of a name that a host has handled.
    newest: BTreeMap<(NodeIndex, Box<str>), u64>,
    pub(super) old_events: usize,
    pub(super) late_events: usize,
    pub(super) duplicates: usize,
    pub(super) failed_leaves: usize,
}

impl Observer for &mut Mistakes {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other facts are no mistakes")]
    fn observe(&mut self, Moment { node, at }: Moment, fact: &Fact<'_>, _: WorldView<'_>) {
        match fact {
            Fact::LeaveAsked => _ = self.leaving.insert(node),
            Fact::Started { .. } => {
                self.leaving.remove(&node);
                self.first_starts.entry(node).or_insert(at);
            }
            Fact::Event(Event::User(it)) => {
                self.duplicates += usize::from(!self.delivered.insert((node, it.ltime, None)));
                let sent = *self.sent.entry(it.ltime).or_insert(at);
                self.old_events +=
                    usize::from(self.first_starts.get(&node).is_some_and(|start| sent < *start));
                let newest = self.newest.entry((node, it.name.clone())).or_default();
                self.late_events += usize::from(it.ltime < *newest);
                if it.coalesce {
                    *newest = it.ltime.max(*newest);
                }
            }
            Fact::Event(Event::Query(it)) => {
                self.duplicates +=
                    usize::from(!self.delivered.insert((node, it.id.ltime, Some(it.id.id))));
            }
            Fact::Event(Event::Members(it)) if it.kind == MemberEventKind::Failed => {
                self.failed_leaves +=
                    it.members.iter().filter(|it| self.leaving.contains(&it.node.0)).count();
            }
            _ => {}
        }
    }
}
