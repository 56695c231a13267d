//! Who worked under a lock, from when to when.

use std::collections::BTreeMap;

use crate::results::metrics::servers::{Change, ServerHistory};

/// A period in which a client considered itself the holder, in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tenure {
    pub host: u32,
    pub from: u64,
    pub until: u64,
}

/// The tenures of `key` in a run of this length, in order of their start.
pub fn tenures(servers: &ServerHistory, key: u32, duration: u64) -> Vec<Tenure> {
    let mut all = Vec::new();
    let mut open = BTreeMap::new();
    for event in &servers.events {
        let Change::Lock { key: found, client, holds } = event.change else { continue };
        if found != key {
            continue;
        }
        if holds {
            open.insert(client, all.len());
            all.push(Tenure { host: event.host, from: event.at, until: duration });
        } else if let Some(index) = open.remove(&client) {
            all[index].until = event.at;
        }
    }
    all
}
