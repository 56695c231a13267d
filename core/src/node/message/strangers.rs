//! The return addresses of senders that this node does not list as alive. A message can be faster than the gossip about its sender.

use core::net::SocketAddr;
use std::collections::BTreeMap;

/// Beyond this number, a new stranger replaces the one that has been silent longest.
pub const STRANGERS_MAX: usize = 4_096;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stranger {
    /// The address that it has named on a connection.
    advertised: Option<SocketAddr>,
    /// Where its last datagram came from.
    source: Option<SocketAddr>,
    /// Its key in `by_age`.
    number: u64,
}

impl Stranger {
    pub(super) fn addr(&self) -> Option<SocketAddr> {
        self.advertised.or(self.source)
    }
}

#[derive(Debug, Default)]
pub(super) struct Strangers {
    by_name: BTreeMap<Box<str>, Stranger>,
    by_age: BTreeMap<u64, Box<str>>,
}

impl Strangers {
    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub(super) fn get(&self, name: &str) -> Option<&Stranger> {
        self.by_name.get(name)
    }

    pub(super) fn remember(
        &mut self,
        name: &str,
        advertised: Option<SocketAddr>,
        source: Option<SocketAddr>,
    ) {
        let known = self.forget(name).unwrap_or_default();
        if self.by_age.len() >= STRANGERS_MAX
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.by_name.remove(&oldest);
        }
        let number = self.by_age.last_key_value().map_or(0, |(number, _)| number + 1);
        let (advertised, source) = (advertised.or(known.advertised), source.or(known.source));
        self.by_name.insert(name.into(), Stranger { advertised, source, number });
        self.by_age.insert(number, name.into());
    }

    pub(super) fn forget(&mut self, name: &str) -> Option<Stranger> {
        let stranger = self.by_name.remove(name)?;
        self.by_age.remove(&stranger.number);
        Some(stranger)
    }
}
