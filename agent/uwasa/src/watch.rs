//! The live members as a value that changes.

use std::sync::Arc;

use tokio::sync::watch;
use uwasa_app::Member;
use uwasa_app::runtime::View as _;

use crate::events::Hub;

/// The live members, each time that they have changed. [`Node::watch_members`](crate::Node::watch_members) creates it.
///
/// It has no queue: a slow reader skips to the latest list, and cannot lag. It never delays gossip or the senders of messages, and
/// does not keep the member running.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), uwasa::Error> {
/// let (node, _) = uwasa::Node::builder("web1").bind(([127, 0, 0, 1], 0)).start().await?;
/// let mut watch = node.watch_members();
/// node.set_tag("version", "2").await?;
/// while let Some(members) = watch.next().await {
///     if members.iter().all(|member| member.tag("version") == Some("2")) {
///         break;
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct MemberWatch {
    hub: Arc<Hub>,
    changes: watch::Receiver<bool>,
    /// The list that `next` has returned last.
    last: Option<Vec<Member>>,
}

impl MemberWatch {
    pub(crate) fn new(hub: &Arc<Hub>) -> Self {
        Self { hub: Arc::clone(hub), changes: hub.changes.subscribe(), last: None }
    }

    /// The live members with their tags, including this one, sorted by name; `None` once the member has stopped.
    ///
    /// The first call returns at once. Each later one waits until the list differs from the last that was returned. Cancelling
    /// the call loses no change.
    pub async fn next(&mut self) -> Option<Vec<Member>> {
        loop {
            let has_stopped = *self.changes.borrow_and_update();
            if has_stopped {
                return None;
            }
            let mut live = self.hub.members();
            live.retain(Member::is_alive);
            if self.last.as_ref() != Some(&live) {
                self.last = Some(live.clone());
                return Some(live);
            }
            self.changes.changed().await.ok()?;
        }
    }
}
