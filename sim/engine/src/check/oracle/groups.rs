//! The groups of members that a scenario's faults keep together.

use uwasa_sim_base::PPM;
use uwasa_sim_scenario::{Degradation, FaultKind, NodeIndex, Scenario};

use crate::net::cells::Cells;

/// More groups make no readable picture.
pub(super) const GROUPS_MAX: usize = 4;

/// The senders and the receivers of a cut, or of a loss of 100 %.
pub(super) const fn cut_ends(kind: &FaultKind) -> Option<[&Option<Vec<NodeIndex>>; 2]> {
    match kind {
        FaultKind::Cut { from, to, .. }
        | FaultKind::Degrade(Degradation { from, to, loss_ppm: Some(PPM), .. }) => Some([from, to]),
        _ => None,
    }
}

pub(super) fn has_dead_links(scenario: &Scenario) -> bool {
    scenario.network.links.iter().any(|it| it.loss_ppm >= PPM)
}

pub(super) fn severs_links(pool: &Scenario) -> bool {
    pool.has_cuts() || has_dead_links(pool) || pool.fault_kinds().any(|it| cut_ends(it).is_some())
}

/// The groups, as far as they are few.
pub fn groups(scenario: &Scenario) -> Vec<Vec<NodeIndex>> {
    survey(scenario).0
}

/// Also tells whether faults deal the hosts anew, so that these groups say little.
pub(super) fn survey(scenario: &Scenario) -> (Vec<Vec<NodeIndex>>, bool) {
    let (mut cells, mut refinements, mut are_many) =
        (Cells::whole(scenario.members().len()), 0, false);
    for fault in &scenario.faults {
        let lists = match &fault.kind {
            FaultKind::Partition { groups, .. } => groups.iter().collect(),
            kind => match cut_ends(kind) {
                Some(ends) => Vec::from_iter(ends.into_iter().flatten()),
                None => continue,
            },
        };
        let (mut finer, mut labels) = (cells.clone(), vec![0; scenario.nodes.len()]);
        for (label, hosts) in (1..).zip(lists) {
            hosts.iter().for_each(|host| labels[*host as usize] = label);
        }
        finer.refine(&|host| labels[host as usize]);
        are_many = finer.hosts().len() > GROUPS_MAX;
        if are_many {
            break;
        }
        refinements += usize::from(finer.hosts().len() > cells.hosts().len());
        cells = finer;
    }
    let groups = members_by(&cells, scenario.members().len());
    let is_scattered = |it: &&Vec<NodeIndex>| it.windows(2).any(|pair| pair[1] > pair[0] + 1);
    let is_shuffled = are_many || refinements > 1 && groups.iter().filter(is_scattered).count() > 1;
    (groups, is_shuffled)
}

pub(super) fn members_by(cells: &Cells, members: usize) -> Vec<Vec<NodeIndex>> {
    let mut groups = vec![Vec::new(); cells.hosts().len()];
    (0..).take(members).for_each(|host| groups[cells.of(host)].push(host));
    groups.retain(|it| !it.is_empty());
    groups
}
