//! Public keys, their algorithms, and where they come from.

use std::sync::Arc;

use thiserror::Error;

/// The length of an uncompressed point on P-256, and on P-384.
const P256_BYTES: usize = 65;
const P384_BYTES: usize = 97;
const ED25519_BYTES: usize = 32;

/// A signature algorithm of RFC 7518 or RFC 8037.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Algorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    EdDsa,
}

impl Algorithm {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rs256,
            "RS384" => Self::Rs384,
            "RS512" => Self::Rs512,
            "PS256" => Self::Ps256,
            "PS384" => Self::Ps384,
            "PS512" => Self::Ps512,
            "ES256" => Self::Es256,
            "ES384" => Self::Es384,
            "EdDSA" => Self::EdDsa,
            _ => return None,
        })
    }
}

/// Where the keys of an auth method come from. `ca` is PEM; if it is empty, the system's CAs are trusted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum KeySource {
    /// Public keys or certificates in PEM.
    Pem(Vec<String>),
    /// The URL of a key set.
    KeySet { url: String, ca: String },
    /// The URL of an issuer whose discovery document names its key set.
    Discovery { url: String, ca: String },
}

/// The numbers of a public key, in big-endian order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Material {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// An uncompressed point. Its length tells the curve.
    Ec(Vec<u8>),
    Ed25519(Vec<u8>),
}

/// Why a key verifies nothing. Each text continues the name of the key.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Unusable {
    /// It is of a kind or on a curve that is not supported.
    #[error("is of another kind than RSA, P-256, P-384 and Ed25519")]
    Kind,
    /// Its modulus has this many bits.
    #[error("is an RSA key of {0} bits, and must have 2048 to 8192")]
    Size(usize),
    /// Its `use` or its `alg` says so.
    #[error("is meant for encryption")]
    Encryption,
    /// Its `use` or its `alg`, which has this value, names something that is not done with it here.
    #[error("has the {0} {1:?}, and so is not meant for a signature that it can verify")]
    Purpose(&'static str, String),
    /// This part of it is missing or invalid.
    #[error("has no valid {0}")]
    Malformed(&'static str),
}

/// A public key that can verify one of the [`Algorithm`]s.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Key {
    /// The `kid` of a key from a key set, which may be empty. A key from PEM has none, and is tried for every JWT.
    id: Option<String>,
    /// The only algorithm for which its issuer allows it (RFC 8725, 3.1). Consul ignores that.
    algorithm: Option<Algorithm>,
    material: Arc<Material>,
}

impl Key {
    /// A key without an id.
    ///
    /// # Errors
    /// [`Unusable`].
    pub fn new(mut material: Material) -> Result<Self, Unusable> {
        match &mut material {
            Material::Rsa { modulus, exponent } => {
                for number in [&mut *modulus, &mut *exponent] {
                    number.drain(..number.iter().take_while(|byte| **byte == 0).count());
                }
                if !(256..=1_024).contains(&modulus.len()) {
                    return Err(Unusable::Size(8 * modulus.len()));
                }
                (1..=5)
                    .contains(&exponent.len())
                    .then_some(())
                    .ok_or(Unusable::Malformed("exponent"))?;
            }
            Material::Ec(point) if [P256_BYTES, P384_BYTES].contains(&point.len()) => {}
            Material::Ed25519(point) if point.len() == ED25519_BYTES => {}
            Material::Ec(_) | Material::Ed25519(_) => return Err(Unusable::Malformed("point")),
        }
        Ok(Self { id: None, algorithm: None, material: Arc::new(material) })
    }

    /// The key with the `kid` and the `alg` that it has in a key set.
    pub(super) fn published(self, id: &str, algorithm: Option<Algorithm>) -> Self {
        Self { id: Some(id.to_owned()), algorithm, ..self }
    }

    pub(super) fn is_of_kind(&self, algorithm: Algorithm) -> bool {
        match (&*self.material, algorithm) {
            (Material::Ec(point), Algorithm::Es256) => point.len() == P256_BYTES,
            (Material::Ec(point), Algorithm::Es384) => point.len() == P384_BYTES,
            (Material::Ed25519(_), Algorithm::EdDsa) => true,
            (_, Algorithm::Es256 | Algorithm::Es384 | Algorithm::EdDsa) => false,
            (material, _) => matches!(material, Material::Rsa { .. }),
        }
    }

    /// Whether it verifies signatures of this algorithm.
    pub(crate) fn is_meant_for(&self, algorithm: Algorithm) -> bool {
        self.is_of_kind(algorithm) && self.algorithm.is_none_or(|own| own == algorithm)
    }

    /// Whether only its `alg` keeps it from verifying one of these algorithms. `None` stands for all of them.
    pub(crate) fn is_narrower_than(&self, algorithms: Option<&[Algorithm]>) -> bool {
        // Only RSA has several algorithms, and an `alg` excludes at least one of any two.
        let algorithms = algorithms.unwrap_or(&[Algorithm::Rs256, Algorithm::Ps256]);
        algorithms.iter().any(|it| self.is_of_kind(*it) && !self.is_meant_for(*it))
    }

    /// Its numbers, if it may have signed a JWT with this `alg` and `kid`.
    pub(super) fn fitting(&self, algorithm: Algorithm, id: Option<&str>) -> Option<Arc<Material>> {
        let has_id = self.id.as_deref().zip(id).is_none_or(|(own, wanted)| own == wanted);
        (has_id && self.is_meant_for(algorithm)).then(|| Arc::clone(&self.material))
    }
}

/// A signature to verify. It is valid if one of the keys has made it.
#[derive(Debug)]
pub struct Signed {
    pub algorithm: Algorithm,
    pub keys: Vec<Arc<Material>>,
    pub message: Vec<u8>,
    pub signature: Vec<u8>,
}
