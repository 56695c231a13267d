//! The latest changes of the catalog with their wall-clock times. The log has only cluster time, which stands still without a
//! leader, so each server notes when it applies a change. It knows none from before its start.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use super::Requests;
use crate::acl::Authorizer;
use crate::api::{Body, Format};
use crate::store::{RECENT_MAX, RecentChange};

/// The latest first, with the time since the Unix epoch.
pub(super) type Recent = VecDeque<(Duration, Arc<RecentChange>)>;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Dated<'a> {
    unix_ms: u128,
    #[serde(flatten)]
    change: &'a RecentChange,
}

impl Requests<'_> {
    /// Dates the changes after this modify index. A server that catches up applies old ones, so they count back from the last.
    pub(in crate::agent) fn date_changes(&mut self, known: u64) {
        let (store, now) = (&self.shared.view.store, self.shared.wall(self.now));
        let new: Vec<_> = store.changes_after(known).collect();
        for change in new.into_iter().rev() {
            let age = Duration::from_nanos(store.at().saturating_sub(change.at));
            self.recent.push_front((now.saturating_sub(age), Arc::clone(change)));
        }
        self.recent.truncate(RECENT_MAX);
    }

    pub(super) fn recent_changes(&self, caller: &Authorizer, format: Format<'_>) -> Body {
        let dated = self
            .recent
            .iter()
            .filter(|(_, change)| change.is_visible(caller))
            .map(|(at, change)| Dated { unix_ms: at.as_millis(), change });
        format.json(&dated.collect::<Vec<_>>())
    }
}
