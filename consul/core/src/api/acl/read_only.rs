//! When the policy `builtin/global-read-only` is stored.
//!
//! The leader stores it as an ordinary policy when a write first names it. Servers and secondary datacenters of every version
//! then treat it alike, and the state of a cluster that does not use it stays as it is.

use std::sync::LazyLock;

use super::{AclMutation, AclWrite, Reference, TokenDraft};
pub(super) use crate::acl::read_only::NAME;
use crate::acl::read_only::POLICY;
use crate::acl::{GLOBAL_READ_ONLY, Object, Policy};
use crate::entry::AclChange;
use crate::store::{AclRow, Acls};

static ROW: LazyLock<AclRow<Policy>> =
    LazyLock::new(|| AclRow { object: POLICY.clone(), create_index: 1, modify_index: 1 });

/// The policy, if this names it and it is not stored yet.
pub(super) fn unstored(acls: &Acls, reference: &Reference) -> Option<&'static AclRow<Policy>> {
    let is_named = match reference {
        Reference::Id(id) => *id == GLOBAL_READ_ONLY,
        Reference::Name(name) => name.eq_ignore_ascii_case(NAME),
    };
    let stored = acls.policies.get(GLOBAL_READ_ONLY).or_else(|| acls.policies.named(NAME));
    (is_named && stored.is_none()).then(|| &*ROW)
}

impl AclWrite {
    /// The change that must be applied before this write is prepared.
    pub(crate) fn prerequisite(&self, acls: &Acls) -> Option<AclChange> {
        let row = match &*self.0 {
            AclMutation::Role { links, .. }
            | AclMutation::Token { draft: TokenDraft { links, .. }, .. } => {
                links.policies.iter().find_map(|link| unstored(acls, link))
            }
            AclMutation::Policy { id, .. } => unstored(acls, &Reference::Id((*id)?)),
            AclMutation::Bootstrap(_)
            | AclMutation::CloneToken { .. }
            | AclMutation::Delete(..)
            | AclMutation::Login(_) => None,
        };
        Some(AclChange::Create(Object::Policy(row?.object.clone())))
    }
}
