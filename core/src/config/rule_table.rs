//! Which release has which gossip rules. `state_rules.rs` has a row for each rule with a switch. Serf has every rule off.
//!
//! A correction gets no switch. It holds from its release on, and only replays select an earlier one.

use serde::{Deserialize, Serialize};

use super::StateRules;

/// A release that has changed rules.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Release {
    V0_1_1,
    V0_1_2,
    V0_1_3,
    V0_1_4,
    V0_1_5,
    V0_1_6,
    V0_1_7,
}

impl Release {
    /// This one.
    pub const CURRENT: Self = Self::V0_1_7;
    /// Those that a scenario can name. The switches alone tell the earlier ones apart.
    pub const NAMED: [(&str, Self); 4] = [
        ("0.1.4", Self::V0_1_4),
        ("0.1.5", Self::V0_1_5),
        ("0.1.6", Self::V0_1_6),
        ("0.1.7", Self::V0_1_7),
    ];

    /// That of a capsule or flight recording that names none.
    #[must_use]
    pub const fn unnamed() -> Self {
        Self::V0_1_4
    }
}

/// A rule with a switch.
#[doc(hidden)]
pub struct Rule {
    pub name: &'static str,
    /// The release that has added it.
    pub since: Release,
    /// Whether it is on unless a setting says otherwise.
    pub default: bool,
    /// The value that a scenario's hash leaves out, since runs had it before the switch existed.
    pub unhashed: Option<bool>,
    pub switch: fn(&mut StateRules) -> &mut bool,
}

/// A corrected rule.
#[derive(Clone, Copy, Debug)]
pub enum Correction {
    /// A member runs the events that were sent while it was one, no matter which side dials.
    OwnEvents,
    /// A coalescable event does not run after a newer one of its name.
    LateEvents,
    /// A seed's new address is no evidence of the same cluster, and a seed that returns unchanged is.
    SeedEvidence,
    /// A member of the snapshot whose address a live member has is not reported as failed.
    ReplacedMembers,
    /// No broadcast queue starves another.
    FairQueues,
    /// Under loss, queries and user events are sent twice as often.
    RepeatsUnderLoss,
    /// The sides of a large partition merge by push/pull.
    Merges,
    /// Of the events that Serf would run, a node leaves out only the history of an established cluster that it has not joined itself.
    History,
    /// `LateEvents` drops only events that Serf would not run.
    AddedEvents,
    /// A node that has live members does not join a lone agent at a new address of a seed's name.
    NewSeeds,
    /// A node that is cut off from most members searches for those that it can reach, and gossips to them.
    Search,
    /// A `dead` message from another member leaves the suspect the shortest timeout for its refutation.
    TimeToRefute,
    /// At the first answer of a `Search`, a node queues its recent user events and queries again.
    Resend,
    /// A node without a snapshot drops a resent query unless it is known to be newer than the node's first join.
    ResentQueries,
    /// A join without replay skips the events of a peer that lists members whom the node has not seen join.
    Strangers,
    /// While acks arrive late, the ping of a suspect waits longer for its answer, and a probe that fails meanwhile starts no search.
    LateAcks,
    /// `TimeToRefute` is at most that of a LAN, if the suspect leaves several pings unanswered.
    FasterVerdicts,
}

impl Correction {
    /// Whether these rules have it.
    #[must_use]
    pub fn holds(self, rules: &StateRules) -> bool {
        let (since, applies) = match self {
            Self::OwnEvents => (Release::V0_1_5, rules.catch_up_events),
            Self::LateEvents => (Release::V0_1_5, rules.ordered_events),
            Self::RepeatsUnderLoss => (Release::V0_1_5, rules.spreads_bursts()),
            Self::Merges => (Release::V0_1_5, rules.heal_partitions && !rules.legacy_rules),
            Self::SeedEvidence | Self::ReplacedMembers | Self::FairQueues => {
                (Release::V0_1_5, !rules.is_serf())
            }
            Self::History => (Release::V0_1_6, rules.catch_up_events),
            Self::AddedEvents => (Release::V0_1_6, rules.ordered_events),
            Self::NewSeeds => (Release::V0_1_6, !rules.is_serf()),
            Self::Search => (Release::V0_1_6, rules.ring_gossip && !rules.legacy_rules),
            Self::TimeToRefute => (Release::V0_1_6, rules.verify_deaths && !rules.legacy_rules),
            Self::Resend => (Release::V0_1_7, rules.ring_gossip && !rules.legacy_rules),
            Self::ResentQueries => (Release::V0_1_7, rules.skip_old_queries),
            Self::Strangers => (Release::V0_1_7, rules.catch_up_events),
            Self::LateAcks | Self::FasterVerdicts => {
                (Release::V0_1_7, rules.verify_deaths && !rules.legacy_rules)
            }
        };
        applies && rules.release >= since
    }
}

/// Whether these rules cannot be those of an earlier release than this. Serf's are the same in all.
#[must_use]
pub fn are_since(rules: &StateRules, release: Release) -> bool {
    !rules.is_serf() && rules.release >= release
}

/// These rules with the corrections of a release. Serf's have none.
#[must_use]
pub fn as_released(rules: StateRules, release: Release) -> StateRules {
    if rules.is_serf() { StateRules::serf() } else { StateRules { release, ..rules } }
}

/// The name of the release whose corrections these rules have; `None` if they have none.
#[must_use]
pub fn corrected_by(rules: &StateRules) -> Option<&'static str> {
    let named = Release::NAMED[1..].iter().find(|it| it.1 == rules.release);
    named.filter(|_| !rules.is_serf()).map(|it| it.0)
}

#[cfg(test)]
mod tests {
    use super::Correction::*;
    use super::*;

    /// The simulator's model asks the same function, so it cannot find a mistake there.
    #[test]
    fn each_correction_needs_its_switch_and_its_release() {
        let on = StateRules::default();
        let some = StateRules { pace_leaves: true, ..StateRules::serf() };
        let table = [
            (OwnEvents, Release::V0_1_5, StateRules { catch_up_events: false, ..on }),
            (LateEvents, Release::V0_1_5, StateRules { ordered_events: false, ..on }),
            (RepeatsUnderLoss, Release::V0_1_5, StateRules { eager_gossip: false, ..on }),
            (RepeatsUnderLoss, Release::V0_1_5, StateRules { legacy_rules: true, ..on }),
            (Merges, Release::V0_1_5, StateRules { heal_partitions: false, ..on }),
            (Merges, Release::V0_1_5, StateRules { legacy_rules: true, ..on }),
            (SeedEvidence, Release::V0_1_5, StateRules::serf()),
            (ReplacedMembers, Release::V0_1_5, StateRules::serf()),
            (FairQueues, Release::V0_1_5, StateRules::serf()),
            (History, Release::V0_1_6, StateRules { catch_up_events: false, ..on }),
            (AddedEvents, Release::V0_1_6, StateRules { ordered_events: false, ..on }),
            (NewSeeds, Release::V0_1_6, StateRules::serf()),
            (Search, Release::V0_1_6, StateRules { ring_gossip: false, ..on }),
            (Search, Release::V0_1_6, StateRules { legacy_rules: true, ..on }),
            (TimeToRefute, Release::V0_1_6, StateRules { verify_deaths: false, ..on }),
            (TimeToRefute, Release::V0_1_6, StateRules { legacy_rules: true, ..on }),
            (Resend, Release::V0_1_7, StateRules { ring_gossip: false, ..on }),
            (Resend, Release::V0_1_7, StateRules { legacy_rules: true, ..on }),
            (ResentQueries, Release::V0_1_7, StateRules { skip_old_queries: false, ..on }),
            (Strangers, Release::V0_1_7, StateRules { catch_up_events: false, ..on }),
            (LateAcks, Release::V0_1_7, StateRules { verify_deaths: false, ..on }),
            (LateAcks, Release::V0_1_7, StateRules { legacy_rules: true, ..on }),
            (FasterVerdicts, Release::V0_1_7, StateRules { verify_deaths: false, ..on }),
            (FasterVerdicts, Release::V0_1_7, StateRules { legacy_rules: true, ..on }),
        ];
        for (correction, since, without) in table {
            assert!(!correction.holds(&without) && !correction.holds(&StateRules::serf()));
            assert_eq!(correction.holds(&some), without == StateRules::serf(), "{correction:?}");
            for (_, release) in Release::NAMED {
                assert_eq!(correction.holds(&as_released(on, release)), release >= since);
            }
        }
    }
}
