//! Which process holds each server id. A copy that was not recognized as one must not take the place of a live peer.

use std::collections::BTreeMap;

use crate::entry::ServerId;
use crate::rpc::Hello;

/// The name and the place of each server of this cluster that has answered a dial.
#[derive(Default)]
pub(in crate::agent) struct Holders(BTreeMap<ServerId, (String, Option<u64>)>);

impl Holders {
    /// Takes the greeting from the address of the member `dialled`. Returns whether its sender gets the id. Between two
    /// servers of one name, gossip has decided.
    pub(in crate::agent) fn admit(
        &mut self,
        dialled: &str,
        hello: &Hello,
        is_alive: &dyn Fn(&str) -> bool,
    ) -> bool {
        self.0.retain(|_, (name, _)| name != dialled);
        let is_free =
            self.0.get(&hello.id).is_none_or(|(name, _)| *name == hello.name || !is_alive(name));
        if is_free {
            self.0.insert(hello.id, (hello.name.clone(), hello.place));
        }
        is_free
    }

    /// Whether a process at another place holds this id.
    pub(in crate::agent) fn is_taken(&self, id: ServerId, place: Option<u64>) -> bool {
        self.0.get(&id).is_some_and(|holder| holder.1 != place)
    }
}
