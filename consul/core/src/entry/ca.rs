//! The CA of `auto_encrypt`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::acl::Secret;

/// A self-signed CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ca {
    /// Clients renew when it changes.
    pub id: Uuid,
    /// In PEM.
    pub certificate: String,
    /// In PEM.
    pub key: Secret,
}

impl Ca {
    /// The host of the URIs in the certificates that it signs.
    #[must_use]
    pub fn trust_domain(&self) -> String {
        format!("{}.consul", self.id)
    }

    /// The size of its key. A CA that 0.1.5 has made has one of P-384, and later ones have P-256.
    pub(crate) fn key_bits(&self) -> u32 {
        /// The object identifier of P-384 in DER.
        const P384: [u8; 7] = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];
        let text: String = self.certificate.lines().filter(|it| !it.starts_with('-')).collect();
        let der = BASE64_STANDARD.decode(text).unwrap_or_default();
        if der.windows(P384.len()).any(|it| it == P384) { 384 } else { 256 }
    }
}

/// A change of the stored CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CaChange {
    /// Stores this one, unless there is one.
    Create(Ca),
    /// Deletes it. The leader then creates the next.
    Delete,
}
