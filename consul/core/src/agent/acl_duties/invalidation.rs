//! Ends cached tokens, here and at the agents that ask this server, when ACL objects change.

use super::AclDuties;
use crate::agent::io::{LinkId, Output};
use crate::mutant::Mutant;
use crate::rpc::{Hello, Invalidation, Message};
use crate::store::Store;

impl AclDuties<'_> {
    /// Ends cached tokens at the agents that ask this server.
    fn broadcast(&mut self, invalidation: &Invalidation) {
        let is_primary = self.shared.gate.primary().is_none();
        let callers = self.shared.links.accepted.iter();
        let callers =
            callers.filter(|(_, it)| it.server == 0 && (is_primary || it.foreign.is_none()));
        self.shared.outputs.extend(
            callers.map(|(link, _)| Output::Send(*link, Message::Invalidate(invalidation.clone()))),
        );
    }

    /// A server of another datacenter reports changed tokens.
    pub(in crate::agent) fn on_remote_invalidation(
        &mut self,
        link: LinkId,
        invalidation: &Invalidation,
    ) {
        if self.shared.gate.primary() == Some(self.shared.peer_datacenter(link)) {
            self.requests().invalidate(invalidation);
            self.broadcast(&Invalidation { index: 0, ..invalidation.clone() });
        }
    }

    /// A server of another datacenter has been connected. The primary may have changed anything meanwhile, even its history.
    pub(in crate::agent) fn meet_remote_acls(&mut self, link: LinkId, hello: &Hello) {
        if self.shared.gate.primary() == Some(self.shared.peer_datacenter(link)) {
            self.requests().meet_token_source(hello);
            self.broadcast(&Invalidation { is_total: true, ..Invalidation::default() });
            if !self.shared.settings.mutant.is(Mutant::PrimaryRebuiltAcls) {
                self.replicate_all();
            }
        }
    }

    /// Follows a new state of this server.
    pub(in crate::agent) fn on_acl_changes(&mut self, before: &Store) {
        let store = &self.shared.view.store;
        let is_restored =
            store.restored_at() != before.restored_at() || before.has_acls() && !store.has_acls();
        if !self.shared.gate.settings.is_enabled
            || !is_restored && store.acls().index == before.acls().index
        {
            return;
        }
        let (accessors, is_total) = store.acls().changed_after(before.acls().index);
        let (is_total, index) = (is_total || is_restored, store.modify_index());
        if is_total || !accessors.is_empty() {
            // This server's cache follows the primary, which has reported changed rules before they were replicated.
            let named = Invalidation { accessors, ..Invalidation::default() };
            self.requests().invalidate(&named);
            if is_total {
                self.requests().expire_tokens();
            }
            self.broadcast(&Invalidation { is_total, index, ..named });
        }
        if is_restored {
            self.begin_acl_duties();
        }
    }
}
