//! The stored CA of `auto_encrypt`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Store, Watched};
use crate::entry::{Ca, CaChange};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct CaRow {
    /// The row outlives a deletion, so that its index never falls.
    ca: Option<Ca>,
    pub(super) modify_index: u64,
}

impl Store {
    /// The CA, with its key.
    #[must_use]
    pub fn ca(&self) -> Option<&Ca> {
        self.ca.as_ref()?.ca.as_ref()
    }

    /// The body of `/v1/connect/ca/roots`.
    pub(crate) fn ca_roots(&self) -> Value {
        let Some(ca) = self.ca() else {
            return json!({"ActiveRootID": "", "TrustDomain": "", "Roots": []});
        };
        let (id, index) = (ca.id.to_string(), self.watched_index(&Watched::Ca));
        json!({"ActiveRootID": id, "TrustDomain": ca.trust_domain(), "Roots": [{
            "ID": id, "Name": "auto_encrypt CA", "RootCert": ca.certificate, "IntermediateCerts": null, "Active": true,
            "PrivateKeyType": "ec", "PrivateKeyBits": ca.key_bits(), "CreateIndex": index, "ModifyIndex": index,
        }]})
    }

    /// Returns whether anything has changed.
    pub(super) fn change_ca(&mut self, index: u64, change: &CaChange) -> bool {
        let ca = match (change, self.ca()) {
            (CaChange::Create(ca), None) => Some(ca.clone()),
            (CaChange::Delete, Some(_)) => None,
            _ => return false,
        };
        self.ca = Some(CaRow { ca, modify_index: index }.into());
        self.changed.push(Watched::Ca);
        true
    }
}
