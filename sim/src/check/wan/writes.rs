//! `right_datacenter`: a write is applied only in the datacenter that it names, and an answer holds only data of the
//! datacenters that were asked. `at_most_once`: a write is applied once, even if its response was lost.

use std::collections::BTreeMap;

use crate::check::Finding;
use crate::engine::fact::{RemoteCall, WriteId};
use crate::scenario::{Nanos, RemoteClients, RemoteVerb};

/// A datacenter, one of its Raft clusters, and a log index.
type Place = (usize, (u64, u64));

#[derive(Debug, Default)]
pub(super) struct Writes {
    pub(super) right_datacenter: Finding,
    pub(super) at_most_once: Finding,
    applied: BTreeMap<WriteId, Place>,
}

impl Writes {
    pub(super) fn apply<'a>(
        &mut self,
        at: Nanos,
        place: Place,
        write: WriteId,
        name: &dyn Fn(usize) -> &'a str,
    ) {
        let (here, (_, index)) = place;
        match self.applied.insert(write, place) {
            Some(known) if known == place => return,
            Some((there, (_, first))) => self.at_most_once.violate(at, || {
                let (value, there, here) = (write.0, name(there), name(here));
                format!("write {value} was applied at log index {first} in {there}, and again at {index} in {here}")
            }),
            None => self.at_most_once.exercise(),
        }
        self.right_datacenter.exercise();
        if write.datacenter() != here {
            self.right_datacenter.violate(at, || {
                format!(
                    "write {} for {} was applied in {}",
                    write.0,
                    name(write.datacenter()),
                    name(here)
                )
            });
        }
    }

    pub(super) fn answer<'a>(
        &mut self,
        (from, group): (usize, &RemoteClients),
        call: &RemoteCall,
        name: &dyn Fn(usize) -> &'a str,
    ) {
        for origin in &call.origins {
            self.right_datacenter.exercise();
            if !group.datacenters.contains(origin)
                && (group.verb, *origin) != (RemoteVerb::Failover, from)
            {
                self.right_datacenter.violate(call.ended, || {
                    format!(
                        "a client in {} got an answer with data of {}, which it did not ask",
                        name(from),
                        name(*origin)
                    )
                });
            }
        }
    }
}
