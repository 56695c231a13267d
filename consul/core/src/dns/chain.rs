//! CNAME chains inside the zone.
//!
//! A service may offer many host names, and any of them may be a loop or a dead end. A depth-first search that visits each
//! name once finds a chain that leads somewhere, if there is one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::lookup::Targets;
use super::name::{NameKind, parse};
use super::zone::Zone;

/// Most CNAME records in an answer.
pub(super) const CHAIN_MAX: usize = 256;
/// Names and instances that one question may examine while following host names.
const COST_MAX: usize = 32_768;

/// CNAME records, each for the target of the one before.
pub(super) struct Chain {
    pub(super) aliases: Vec<Record>,
    /// The target of the last record.
    pub(super) last: Name,
    pub(super) end: End,
}

/// What the last name of a chain is.
pub(super) enum End {
    /// A name seen before, or one past the limits.
    Loop,
    NoSuchName,
    /// A name without an address of the family that was asked.
    NoData,
    /// A name of another datacenter.
    Elsewhere,
    /// A name in another zone.
    Outside,
    Addresses {
        ttl: u32,
        addresses: Vec<IpAddr>,
    },
}

impl End {
    const USABLE: u8 = 4;

    fn rank(&self) -> u8 {
        match self {
            Self::Loop => 0,
            Self::NoSuchName => 1,
            Self::NoData => 2,
            Self::Elsewhere => 3,
            Self::Outside | Self::Addresses { .. } => Self::USABLE,
        }
    }
}

/// A name on the current path, and its host names that have not been tried.
struct Step<'a> {
    name: Name,
    ttl: u32,
    hosts: std::vec::IntoIter<&'a str>,
}

impl<'a> Zone<'a> {
    /// Whether this question may not look up further names.
    pub(super) fn is_exhausted(&self) -> bool {
        self.cost >= COST_MAX
    }

    /// The best chain from `name` through one of `hosts`; `None` if DNS cannot carry any of them.
    pub(super) fn chain(
        &mut self,
        (name, ttl): (&Name, u32),
        hosts: Vec<&'a str>,
        kind: RecordType,
    ) -> Option<Chain> {
        let mut path = vec![Step { name: name.clone(), ttl, hosts: hosts.into_iter() }];
        let mut visited = BTreeSet::from([name.clone()]);
        let mut best: Option<Chain> = None;
        while let Some(step) = path.last_mut() {
            let Some(host) = step.hosts.next() else {
                path.pop();
                continue;
            };
            let Some(target) = parse(host) else { continue };
            let end = match NameKind::new(&target, self.settings) {
                NameKind::Reverse(_) | NameKind::Other => End::Outside,
                NameKind::Zone(_) if self.is_exhausted() || !visited.insert(target.clone()) => {
                    End::Loop
                }
                NameKind::Zone(labels) if self.is_elsewhere(&labels) => End::Elsewhere,
                NameKind::Zone(labels) => {
                    match self.find(&labels).map(|subject| self.targets(&subject, kind)) {
                        None => End::NoSuchName,
                        Some((_, Targets::Addresses(found))) if found.is_empty() => End::NoData,
                        Some((ttl, Targets::Addresses(addresses))) => {
                            End::Addresses { ttl, addresses }
                        }
                        Some((_, Targets::Aliases(_))) if path.len() >= CHAIN_MAX => End::Loop,
                        Some((ttl, Targets::Aliases(hosts))) => {
                            path.push(Step { name: target, ttl, hosts: hosts.into_iter() });
                            continue;
                        }
                    }
                }
            };
            let rank = end.rank();
            if best.as_ref().is_none_or(|best| best.end.rank() < rank) {
                best = Some(Chain { aliases: records(&path, &target), last: target, end });
            }
            if rank == End::USABLE || self.is_exhausted() {
                break;
            }
        }
        best
    }
}

fn records(path: &[Step<'_>], last: &Name) -> Vec<Record> {
    let targets = path.iter().skip(1).map(|step| &step.name).chain([last]);
    let alias = |(step, target): (&Step<'_>, &Name)| {
        Record::from_rdata(step.name.clone(), step.ttl, RData::CNAME(CNAME(target.clone())))
    };
    path.iter().zip(targets).map(alias).collect()
}
