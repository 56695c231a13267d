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
}

impl Release {
    /// This one.
    pub const CURRENT: Self = Self::V0_1_5;
    /// Those that a scenario can name. The switches alone tell the earlier ones apart.
    pub const NAMED: [(&str, Self); 2] = [("0.1.4", Self::V0_1_4), ("0.1.5", Self::V0_1_5)];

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
        };
        applies && rules.release >= since
    }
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
