//! The issuer of the JWTs with which token clients log in, and the stand-in for the cryptography of `consul`.
//!
//! A stand-in signature is the public key followed by the message. The issuer adds a key every 20 s, and is down for one second in 16.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine as _};
use serde_json::{Value, json};
use uwasa_consul_core::jwt::{Material, key_set};
use uwasa_consul_core::login::{Job, Report};
use uwasa_sim_scenario::Nanos;

use super::SECOND;

const ROTATION: Nanos = 20 * SECOND;
/// How many keys it publishes. An older one is withdrawn, which no login in flight lives to see.
const PUBLISHED: u64 = 100;

/// Both coordinates of the key with this number.
fn coordinate(key: u64) -> Vec<u8> {
    key.to_be_bytes().repeat(4)
}

/// A JWT under the id of the issuer's newest key. A forged one is signed with another key.
pub(super) fn sign(claims: &Value, is_forged: bool, now: Nanos) -> String {
    let key = now / ROTATION;
    let header = json!({"alg": "ES256", "kid": key.to_string()});
    let message = [&header, claims].map(|it| BASE64.encode(it.to_string())).join(".");
    let signer = coordinate(if is_forged { u64::MAX } else { key });
    let signature = [&[4], &*signer, &signer, message.as_bytes()].concat();
    format!("{message}.{}", BASE64.encode(signature))
}

pub(super) fn run(job: Job, now: Nanos) -> Report {
    match job {
        Job::Load(ticket, _) if now / SECOND % 16 == 15 => {
            Report::Loaded(ticket, Err("the issuer is down".to_owned()))
        }
        Job::Load(ticket, _) => {
            let newest = now / ROTATION;
            let keys = (newest.saturating_sub(PUBLISHED - 1)..=newest).map(|key| {
                let coordinate = BASE64.encode(coordinate(key));
                json!({"kty": "EC", "crv": "P-256", "kid": key.to_string(), "x": coordinate, "y": coordinate})
            });
            let published = json!({"keys": Value::from_iter(keys)}).to_string();
            Report::Loaded(ticket, key_set(published.as_bytes()).map_err(|it| it.to_string()))
        }
        Job::Verify(ticket, signed) => {
            let signer = signed.signature.strip_suffix(&*signed.message);
            let has_signed =
                |key: &Material| matches!(key, Material::Ec(it) if Some(&**it) == signer);
            Report::Verified(ticket, signed.keys.iter().any(|it| has_signed(it)))
        }
    }
}
