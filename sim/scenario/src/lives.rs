//! Follows every node through crashes, restarts and leaves, and refuses what can only be a mistake: a crash of a
//! node that is down, an event from a node that is switched off.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use uwasa_core::collections::{CollectTree as _, Order as _};

use super::fault::Placed;
use super::nodes::Taker;
use super::problem::Problems;
use super::select::Names;
use super::units::format_duration;
use crate::{
    Effect, Fault, Nanos, Nature, NodeIndex, NodeSpec, Query, Role, Start, Work, WorkKind,
};

#[derive(Clone, Copy)]
enum Life {
    Up,
    NotBooted,
    /// Switched off at this time.
    Off(Nanos),
    /// Has asked to leave; the process is gone from this time on.
    Leaving(Nanos),
}

/// Checks `faults` and `workload`, both in order of time.
pub(super) fn check(
    (start, arrivals): (&Start, &BTreeMap<NodeIndex, Nanos>),
    specs: &[NodeSpec],
    takers: &[Taker],
    faults: &[Placed<Fault>],
    workload: &[Placed<Work>],
    names: &Names,
    problems: &mut Problems<'_>,
) {
    let boot = (0..).zip(specs).map(|(node, spec)| match (spec.claim, start) {
        (Some(claim), _) => claim.boot,
        (None, _) if arrivals.contains_key(&node) => arrivals[&node],
        (None, Start::Cold { boot, .. }) => boot.get(node as usize).copied().unwrap_or(0),
        (None, Start::Warm) => 0,
    });
    let lives = specs.iter().map(|_| Life::NotBooted).collect();
    let claims = takers.iter().filter_map(|taker| {
        let claim = specs.get(taker.node as usize)?.claim?;
        Some((claim.boot, claim.owner, taker))
    });
    let mut claims: Vec<_> = claims.collect();
    claims.order_by_key(|(at, ..)| *at);
    let strangers: BTreeSet<NodeIndex> = takers.iter().map(|taker| taker.node).collect_tree();
    let holders = (0..).zip(specs).filter(|(node, _)| !strangers.contains(node));
    let mut walk = Walk {
        lives,
        boot: boot.collect(),
        names,
        told: BTreeSet::new(),
        addrs: holders.map(|(node, spec)| (spec.addr, node)).collect_tree(),
        taken: BTreeMap::new(),
    };
    let mut works = workload.iter().peekable();
    let mut claims = claims.into_iter().peekable();
    for fault in faults {
        let at = fault.value.at;
        while let Some(work) = works.next_if(|work| work.value.at < at) {
            while let Some(claim) = claims.next_if(|claim| claim.0 <= work.value.at) {
                walk.take_over(claim, problems);
            }
            walk.work(work, problems);
        }
        while let Some(claim) = claims.next_if(|claim| claim.0 <= at) {
            walk.take_over(claim, problems);
        }
        walk.fault(fault, problems);
    }
    for work in works {
        while let Some(claim) = claims.next_if(|claim| claim.0 <= work.value.at) {
            walk.take_over(claim, problems);
        }
        walk.work(work, problems);
    }
    for claim in claims {
        walk.take_over(claim, problems);
    }
}

struct Walk<'a> {
    lives: Vec<Life>,
    boot: Vec<Nanos>,
    names: &'a Names,
    /// Repeated work that has been refused: once is enough.
    told: BTreeSet<String>,
    /// Who has each address.
    addrs: BTreeMap<SocketAddr, NodeIndex>,
    /// Who has taken over the address of a node, and when.
    taken: BTreeMap<NodeIndex, (NodeIndex, Nanos)>,
}

impl Walk<'_> {
    fn life(&self, node: NodeIndex, at: Nanos) -> Life {
        let index = node as usize;
        let booted = self.boot[index] <= at;
        match self.lives[index] {
            Life::NotBooted if booted => Life::Up,
            life @ (Life::Up | Life::NotBooted | Life::Off(_) | Life::Leaving(_)) => life,
        }
    }

    /// A host takes over an address, which nobody must use any more.
    fn take_over(
        &mut self,
        (at, owner, taker): (Nanos, NodeIndex, &Taker),
        problems: &mut Problems<'_>,
    ) {
        let wrong = match (self.taken.get(&owner), self.life(owner, at)) {
            (Some((other, _)), _) => {
                Some(format!("has already lost its address to {}", self.names.name(*other)))
            }
            (None, Life::Off(_)) => None,
            (None, Life::Leaving(gone)) if gone < at => None,
            (None, Life::NotBooted) => Some(self.not_booted(owner)),
            (None, Life::Up | Life::Leaving(_)) => {
                Some("still uses its address: crash it earlier, or choose a later `at`".into())
            }
        };
        if let Some(wrong) = wrong {
            self.refuse(taker.place, &format!("{}.takes", taker.path), owner, at, &wrong, problems);
            return;
        }
        self.taken.insert(owner, (taker.node, at));
        for holder in self.addrs.values_mut().filter(|holder| **holder == owner) {
            *holder = taker.node;
        }
    }

    fn fault(&mut self, fault: &Placed<Fault>, problems: &mut Problems<'_>) {
        let at = fault.value.at;
        let Nature { key, nodes: Some(nodes), effect, .. } = fault.value.kind.nature() else {
            return;
        };
        for &node in nodes {
            if let Some((role, _)) = Role::of(node) {
                self.role_fault(role);
                continue;
            }
            if let Some(wrong) = self.wrong(effect, node, at) {
                let path = format!("{}.{key}", fault.path);
                self.refuse(fault.place, &path, node, at, &wrong, problems);
            }
            match effect {
                Effect::Ends => self.lives[node as usize] = Life::Off(at),
                Effect::Starts { .. } => self.lives[node as usize] = Life::Up,
                Effect::Moves { to, .. } => {
                    self.addrs.retain(|_, holder| *holder != node);
                    self.addrs.entry(to).or_insert(node);
                }
                Effect::Suffers => {}
            }
        }
    }

    fn role_fault(&mut self, role: Role) {
        if role == Role::Down {
            for (node, life) in (0..).zip(&mut self.lives) {
                if matches!(life, Life::Off(_) | Life::Leaving(_))
                    && !self.taken.contains_key(&node)
                {
                    *life = Life::Up;
                }
            }
        }
    }

    /// Why this cannot happen to `node` then.
    fn wrong(&self, effect: Effect, node: NodeIndex, at: Nanos) -> Option<String> {
        let life = self.life(node, at);
        match (effect, life) {
            (Effect::Starts { .. }, _) if self.taken.contains_key(&node) => {
                let (taker, since) = self.taken[&node];
                Some(format!(
                    "lost its address to {} at {}: do not restart it",
                    self.names.name(taker),
                    format_duration(since)
                ))
            }
            (Effect::Ends, Life::Leaving(gone)) if gone <= at => Some(format!(
                "left at {}: restart it first, or crash it earlier",
                format_duration(gone)
            )),
            (Effect::Moves { to, .. }, Life::Up) => self.addrs.get(&to).map(|holder| {
                format!(
                    "cannot move to {to}, the address of {}: choose an unused address",
                    self.names.name(*holder)
                )
            }),
            (Effect::Moves { .. }, Life::Leaving(_)) => {
                Some("has already left: move it earlier, or restart it first".to_owned())
            }
            (Effect::Starts { .. }, Life::Up | Life::Off(_) | Life::Leaving(_))
            | (Effect::Ends | Effect::Suffers, Life::Up | Life::Leaving(_)) => None,
            (Effect::Starts { .. }, Life::NotBooted) => Some(self.not_booted(node)),
            (
                Effect::Ends | Effect::Moves { .. } | Effect::Suffers,
                Life::Off(_) | Life::NotBooted,
            ) => Some(self.absent(node, life)),
        }
    }

    fn work(&mut self, work: &Placed<Work>, problems: &mut Problems<'_>) {
        let at = work.value.at;
        let mut gone = at;
        let (key, nodes) = match &work.value.kind {
            WorkKind::Event { from, .. }
            | WorkKind::Query(Query { from, .. })
            | WorkKind::Keys { from, .. }
            | WorkKind::ForceLeave { from, .. } => ("from", from.as_slice()),
            WorkKind::Leave { nodes, exit_after } => {
                gone = at.saturating_add(*exit_after);
                ("leave", nodes.as_slice())
            }
            WorkKind::Join { nodes, .. } => ("join", nodes.as_slice()),
            WorkKind::SetTags { nodes, .. } => ("nodes", nodes.as_slice()),
        };
        for node in nodes {
            let life = self.life(*node, at);
            if let Life::Off(_) | Life::NotBooted = life
                && (key != "from" || self.told.insert(work.path.clone()))
            {
                let wrong = self.absent(*node, life);
                self.refuse(
                    work.place,
                    &format!("{}.{key}", work.path),
                    *node,
                    at,
                    &wrong,
                    problems,
                );
            }
            if key == "leave" && !matches!(life, Life::Off(_)) {
                self.lives[*node as usize] = Life::Leaving(gone);
            }
        }
    }

    fn absent(&self, node: NodeIndex, life: Life) -> String {
        match life {
            Life::Off(since) => {
                format!("has been down since {}: restart it first", format_duration(since))
            }
            Life::NotBooted | Life::Up | Life::Leaving(_) => self.not_booted(node),
        }
    }

    fn not_booted(&self, node: NodeIndex) -> String {
        let boot = self.boot[node as usize];
        format!("does not boot until {}: choose a later time", format_duration(boot))
    }

    fn refuse(
        &self,
        place: super::problem::Place,
        path: &str,
        node: NodeIndex,
        at: Nanos,
        wrong: &str,
        problems: &mut Problems<'_>,
    ) {
        let name = self.names.name(node);
        problems.add(place, path, format!("at {}: {name} {wrong}", format_duration(at)));
    }
}
