//! The names of the sides of splits. A side is known by its rank: the smallest comes first.

use uwasa_sim_engine::results::metrics::{Side, Split};
use uwasa_sim_scenario::{Scenario, named};

#[derive(Clone)]
pub(crate) struct SideName {
    /// `the 6`, or the name of a zone or of the only host.
    pub(crate) name: String,
    /// `host4 and 5 others`, which scripts read.
    pub(crate) hosts: String,
}

/// The names by rank; empty if the sides of the splits cannot be matched. Sides are named by their hosts if those are always the
/// same, and otherwise by their size.
pub(super) fn names(scenario: &Scenario, splits: &[&Split]) -> Vec<SideName> {
    let all = Vec::from_iter(splits.iter().map(|it| it.ranked_sides()));
    let is_like_first =
        |sides: &Vec<&Side>| sides.iter().map(|it| &it.hosts).eq(all[0].iter().map(|it| &it.hosts));
    let is_uneven = |sides: &Vec<&Side>| matches!(sides[..], [small, large] if small.hosts.len() < large.hosts.len());
    let hosts = |side: &&Side| {
        Vec::from_iter((0..scenario.members_len()).filter(|it| side.hosts.contains(*it)))
    };
    if all.iter().all(is_like_first) {
        let groups = Vec::from_iter(all.iter().take(1).flatten().map(hosts));
        let name = |index| SideName {
            name: crate::split::side_name(scenario, &groups, index).0,
            hosts: crate::split::name(scenario, &groups[index], named).0,
        };
        (0..groups.len()).map(name).collect()
    } else if all.iter().all(is_uneven) {
        ["the smaller side", "the larger side"]
            .map(|it| SideName { name: it.into(), hosts: it.into() })
            .into()
    } else {
        Vec::new()
    }
}
