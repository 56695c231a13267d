//! Whether all members have the same settings of the protocol, as far as they tell each other.

use uwasa_core::trace::MemberStatus;

use crate::agent::Agent;
use crate::config::{Config, summary};
use crate::event::Member;
use crate::filter::Filter;
use crate::task;

/// Events that may wait: each is answered by a look at all members, so that one that is lost does no harm.
const EVENTS: usize = 64;
/// Members that are named in one warning.
const NAMED: usize = 5;

/// The tag that tells the settings of this agent, and its value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Told {
    tag: String,
    value: String,
}

impl Told {
    /// What this configuration says; nothing if it names no tag.
    pub(super) fn of(config: &Config) -> Option<Self> {
        let tag = config.gossip_tag.clone();
        (!tag.is_empty()).then(|| Self { tag, value: summary(config) })
    }

    /// Puts it among the configured tags.
    pub(super) fn add_to(&self, config: &mut Config) {
        config.tags.insert(self.tag.clone(), self.value.clone());
    }

    /// Warns of members that tell other settings or none, each time that they are others than before.
    pub(super) async fn watch(self, agent: &Agent) {
        let kinds = "member-join,member-update,member-leave,member-failed";
        let filters = Filter::parse_list(kinds).unwrap_or_default();
        let mut events = agent.subscribe(EVENTS, filters, "settings check".to_owned()).await;
        let agent = agent.clone();
        task::spawn(async move {
            let mut known = Vec::new();
            while events.next().await.is_some() {
                let others = self.others(&agent.members().await);
                if others != known {
                    self.tell(&others);
                    known = others;
                }
            }
        });
    }

    /// Who lives and tells something else, and what.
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

    fn tell(&self, others: &[String]) {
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
