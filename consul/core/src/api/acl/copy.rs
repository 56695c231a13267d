//! The ACL objects of the primary datacenter on their way to a secondary.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;
use uwasa_core::collections::CollectTree as _;

use crate::acl::{Kind, Object};
use crate::entry;
use crate::store::Acls;

/// What the primary datacenter has: the objects that have changed since an index, and the ids of all.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct AclCopy {
    pub(crate) changed: Vec<Object>,
    pub(crate) all: Vec<(Kind, Uuid)>,
    /// The digest of the objects that are left out; `None` in a full copy. The index may be one of a history that is lost.
    #[serde(default)]
    pub(super) omitted: Option<[u8; 32]>,
}

impl AclCopy {
    /// Whether `acls` has all the objects that this copy leaves out, with the primary's content.
    pub(crate) fn completes(&self, acls: &Acls) -> bool {
        self.omitted.is_none_or(|digest| digest == self.digest_of_omitted(acls))
    }

    pub(super) fn digest_of_omitted(&self, acls: &Acls) -> [u8; 32] {
        let sent: BTreeSet<_> = self.changed.iter().map(Object::key).collect_tree();
        let (mut digest, mut bytes) = (Sha256::new(), Vec::new());
        for &(kind, id) in self.all.iter().filter(|key| !sent.contains(key)) {
            bytes.clear();
            match kind {
                Kind::Policy => {
                    entry::encode(&acls.policies.get(id).map(|row| &row.object), &mut bytes)
                }
                Kind::Role => entry::encode(&acls.roles.get(id).map(|row| &row.object), &mut bytes),
                Kind::Token => {
                    entry::encode(&acls.token(id).map(|row| row.object.replica()), &mut bytes)
                }
            }
            digest.update(&bytes);
        }
        digest.finalize().into()
    }
}
