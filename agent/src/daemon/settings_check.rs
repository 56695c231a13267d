//! Warns when members advertise different gossip settings.

use uwasa_core::trace::MemberStatus;

use crate::agent::AgentHandle;
use crate::config::{Config, summary};
use crate::event::Member;
use crate::filter::Filter;
use crate::task;

/// The capacity of the event queue. Each event triggers a check of all members, so a lost one does no harm.
const EVENTS: usize = 64;
/// Members that are named in one warning.
const NAMED: usize = 5;

/// The tag that advertises the settings of this agent, and its value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SettingsTag {
    tag: String,
    value: String,
}

impl SettingsTag {
    /// `None` if the configuration names no tag.
    pub(super) fn of(config: &Config) -> Option<Self> {
        let tag = config.gossip_tag.clone();
        (!tag.is_empty()).then(|| Self { tag, value: summary(config) })
    }

    /// Adds it to the configured tags.
    pub(super) fn add_to(&self, config: &mut Config) {
        config.tags.insert(self.tag.clone(), self.value.clone());
    }

    /// Warns whenever the set of members with different or missing settings changes.
    pub(super) async fn watch(self, agent: &AgentHandle) {
        let kinds = "member-join,member-update,member-leave,member-failed";
        let filters = Filter::parse_list(kinds).unwrap_or_default();
        let mut events = agent.subscribe(EVENTS, filters, "settings check".to_owned()).await;
        let agent = agent.clone();
        task::spawn(async move {
            let mut known = Vec::new();
            while events.next().await.is_some() {
                let others = self.others(&agent.members().await);
                if others != known {
                    self.log(&others);
                    known = others;
                }
            }
        });
    }

    /// The live members that differ, with their values.
    fn others(&self, members: &[Member]) -> Vec<String> {
        let alive = members.iter().filter(|member| member.status == Some(MemberStatus::Alive));
        alive
            .filter_map(|member| match member.tags.get(&self.tag) {
                Some(value) if value == self.value => None,
                Some(value) => Some(format!("{} ({value})", member.name)),
                None => Some(format!("{} (tells none)", member.name)),
            })
            .collect()
    }

    fn log(&self, others: &[String]) {
        if others.is_empty() {
            tracing::info!(target: "agent", "All members advertise the same gossip settings");
            return;
        }
        let named = others.get(..NAMED).unwrap_or(others).join(", ");
        let more = match others.len().saturating_sub(NAMED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        tracing::warn!(
            target: "agent",
            "Members whose gossip settings differ from this agent's ({}): {named}{more}. They may declare each other \
             failed wrongly or late: give all members the same 'profile' and 'gossip'",
            self.value
        );
    }
}
