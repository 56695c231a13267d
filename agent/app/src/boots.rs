//! Tells restarts by a tag that each process draws anew.

use std::collections::BTreeMap;

pub use uwasa_core::tags::BOOT_TAG as TAG;

use crate::event::Event;

/// The value of the tag.
#[must_use]
pub fn id(random: u64) -> String {
    format!("{random:016x}")
}

/// The last tag of each member that has one.
#[derive(Debug, Default)]
pub struct Boots(BTreeMap<String, String>);

impl Boots {
    /// The [`Event::Restarted`] that follows this event, if any.
    pub fn observe(&mut self, event: &Event) -> Option<Event> {
        if let Event::Reaped(member) = event {
            self.0.remove(member.name());
        }
        let (Event::Joined(member) | Event::Updated(member)) = event else { return None };
        let boot = member.tag(TAG)?;
        let before = self.0.insert(member.name().into(), boot.into())?;
        (before != boot).then(|| Event::Restarted(member.clone()))
    }
}
