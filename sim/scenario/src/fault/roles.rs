//! Faults that name roles, such as `leader`. Their lists hold placeholders until the run resolves them.

use super::super::field::Field;
use super::super::problem::Problems;
use super::{Degradation, Fault, FaultKind, Placed};
use crate::{NodeIndex, Role};

impl FaultKind {
    /// All its lists of nodes.
    pub(crate) fn lists(&mut self) -> Vec<&mut Vec<NodeIndex>> {
        match self {
            Self::Crash { nodes }
            | Self::Restart { nodes, .. }
            | Self::AddServer { nodes }
            | Self::ReplaceServer { nodes }
            | Self::Wipe { nodes }
            | Self::Pause { nodes, .. }
            | Self::Block { nodes, .. }
            | Self::Slow { nodes, .. }
            | Self::Clock { nodes, .. }
            | Self::WallClock { nodes, .. }
            | Self::Rekey { nodes, .. } => vec![nodes],
            Self::Partition { groups, .. } => groups.iter_mut().collect(),
            Self::Cut { from, to, .. } | Self::Degrade(Degradation { from, to, .. }) => {
                from.iter_mut().chain(to).collect()
            }
            Self::Move { .. } | Self::Ring { .. } => Vec::new(),
        }
    }

    /// The roles that it names, each once.
    pub fn roles(&self) -> Vec<(Role, &'static str)> {
        let mut kind = self.clone();
        let lists = kind.lists();
        let is_named = |role: Role| lists.iter().any(|list| list.contains(&role.placeholder()));
        Role::ALL.into_iter().filter(|(role, _)| is_named(*role)).collect()
    }

    pub(crate) fn has_roles(&self) -> bool {
        !self.roles().is_empty()
    }

    /// The fault with each role replaced by its hosts. In a partition, a role takes its hosts from the other sides.
    pub fn resolved(&self, hosts: &dyn Fn(Role) -> Vec<NodeIndex>) -> Self {
        let mut kind = self.clone();
        let is_partition = matches!(kind, Self::Partition { .. });
        let mut taken: Vec<(NodeIndex, usize)> = Vec::new();
        for (side, list) in kind.lists().into_iter().enumerate() {
            let roles = list.extract_if(.., |node| Role::of(*node).is_some()).filter_map(Role::of);
            for node in roles.flat_map(|(role, _)| hosts(role)).collect::<Vec<_>>() {
                if !list.contains(&node) {
                    list.push(node);
                }
                taken.push((node, side));
            }
        }
        for (side, list) in kind.lists().into_iter().enumerate().filter(|_| is_partition) {
            let owner = |node: &NodeIndex| taken.iter().find(|it| it.0 == *node).map(|it| it.1);
            list.retain(|node| owner(node).is_none_or(|owner| owner == side));
        }
        kind
    }
}

/// Whether the roles of a fault suit its kind.
pub(super) fn check(fault: &Fault, block: &Field<'_>, problems: &mut Problems<'_>) -> bool {
    let roles = fault.kind.roles();
    let is_restart = fault.kind.restarted().is_some();
    let wrong = if matches!(fault.kind, FaultKind::Rekey { .. }) && !roles.is_empty() {
        "`rekey` takes no role: name the hosts"
    } else if !is_restart && roles.iter().any(|(role, _)| *role == Role::Down) {
        "the role \"down\" is only for `restart` and `replace_server`: name the hosts"
    } else {
        return true;
    };
    block.refuse(wrong, problems);
    false
}

/// The faults with only the hosts that they name directly.
pub(crate) fn without_roles(mut faults: Vec<Placed<Fault>>) -> Vec<Placed<Fault>> {
    for list in faults.iter_mut().flat_map(|fault| fault.value.kind.lists()) {
        list.retain(|node| Role::of(*node).is_none());
    }
    faults
}
