//! Runs the jobs of logins: loads an issuer's keys, and verifies signatures.

use std::sync::Arc;
use std::time::Duration;

use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use uwasa_consul_core::agent::Input;
use uwasa_consul_core::jwt::{Algorithm, Material, Signed};
use uwasa_consul_core::login::{Job, Report};

use super::RunningAgent;
use crate::issuer::load;

/// A signature that has waited so long for its turn is dropped, and its login times out.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run(agent: Arc<RunningAgent>, job: Job) {
    // Anybody can ask for a verification, so all of them together get one core.
    static TURN: Semaphore = Semaphore::const_new(1);
    let report = match job {
        Job::Load(ticket, source) => {
            Report::Loaded(ticket, load(&source).await.map_err(|error| error.to_string()))
        }
        Job::Verify(ticket, signed) => {
            let Ok(_turn) = timeout(TURN_TIMEOUT, TURN.acquire()).await else { return };
            let is_valid = tokio::task::spawn_blocking(move || verify(&signed)).await;
            Report::Verified(ticket, is_valid.unwrap_or(false))
        }
    };
    agent.driver.handle(Input::Login(report));
}

fn verify(Signed { algorithm, keys, message, signature }: &Signed) -> bool {
    let rsa = |key: &Material, parameters| {
        let Material::Rsa { modulus: n, exponent: e } = key else { return false };
        RsaPublicKeyComponents { n, e }.verify(parameters, message, signature).is_ok()
    };
    let ec = |key: &Material, curve: &'static signature::EcdsaVerificationAlgorithm| {
        let Material::Ec(point) = key else { return false };
        UnparsedPublicKey::new(curve, point).verify(message, signature).is_ok()
    };
    keys.iter().any(|key| match algorithm {
        Algorithm::Rs256 => rsa(key, &signature::RSA_PKCS1_2048_8192_SHA256),
        Algorithm::Rs384 => rsa(key, &signature::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::Rs512 => rsa(key, &signature::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::Ps256 => rsa(key, &signature::RSA_PSS_2048_8192_SHA256),
        Algorithm::Ps384 => rsa(key, &signature::RSA_PSS_2048_8192_SHA384),
        Algorithm::Ps512 => rsa(key, &signature::RSA_PSS_2048_8192_SHA512),
        Algorithm::Es256 => ec(key, &signature::ECDSA_P256_SHA256_FIXED),
        Algorithm::Es384 => ec(key, &signature::ECDSA_P384_SHA384_FIXED),
        Algorithm::EdDsa => matches!(&**key, Material::Ed25519(point)
            if UnparsedPublicKey::new(&signature::ED25519, point).verify(message, signature).is_ok()),
    })
}
