//! The I/O and the cryptography behind logins: fetches an issuer's keys, and verifies signatures.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use uwasa_catalog::agent::Input;
use uwasa_catalog::jwt::{self, Algorithm, Key, KeySource, Material, Signed};
use uwasa_catalog::login::{Job, Report};
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, X509Certificate};
use x509_parser::public_key::PublicKey;

use super::Agent;
use crate::http_client::{self, Fetch, redacted};
use crate::tls::{ClientOptions, TlsClient};

/// The time for each document of an issuer, and the most bytes of it.
const FETCH_TIMEOUT: Duration = Duration::from_secs(4);
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
/// A signature that has waited so long for its turn is dropped, and its login times out.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// Why there are no keys. No text quotes a response, which may come from any service that the leader reaches.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error("{}: {}", redacted(.0), .1)]
    Fetch(String, Cause),
    #[error(
        "JWTValidationPubKeys[{0}] is not a PUBLIC KEY or CERTIFICATE in PEM with an RSA key of 2048 to 8192 bits, or one on P-256 or P-384"
    )]
    Pem(usize),
}

#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error(transparent)]
    Http(#[from] http_client::Error),
    #[error("the status is {0}, and must be 200; redirects are not followed")]
    Status(u16),
    #[error("the response is cut off, or larger than {DOCUMENT_BYTES_MAX} bytes")]
    Body,
    #[error("no response within {FETCH_TIMEOUT:?}")]
    Timeout,
    #[error(transparent)]
    Document(#[from] jwt::FetchError),
}

pub(super) async fn run(agent: Arc<Agent>, job: Job) {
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

async fn load(source: &KeySource) -> Result<Vec<Key>, LoadError> {
    let client = |ca: &String| {
        let remedy = "give the auth method that CA in JWKSCACert or OIDCDiscoveryCACert";
        TlsClient::new(ClientOptions { ca_pem: ca.clone(), remedy, ..ClientOptions::default() })
    };
    match source {
        KeySource::Pem(texts) => texts
            .iter()
            .enumerate()
            .map(|(at, text)| read_pem(text).ok_or(LoadError::Pem(at)))
            .collect(),
        KeySource::KeySet { url, ca } => fetch(url, &client(ca), jwt::key_set).await,
        KeySource::Discovery { url: issuer, ca } => {
            let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
            let tls = client(ca);
            let url = fetch(&url, &tls, |body| jwt::key_set_url(issuer, body)).await?;
            fetch(&url, &tls, jwt::key_set).await
        }
    }
}

async fn fetch<T>(
    url: &str,
    tls: &TlsClient,
    read: impl FnOnce(&[u8]) -> Result<T, jwt::FetchError>,
) -> Result<T, LoadError> {
    let get = async {
        let headers = vec![("Accept".to_owned(), "application/json".to_owned())];
        // A redirect could lead from HTTPS to HTTP.
        let request = Fetch { method: "GET", url, headers, body: Bytes::new(), follow: false, tls };
        let response = http_client::follow(&request, "").await?;
        if response.status() != 200 {
            return Err(Cause::Status(response.status().as_u16()));
        }
        let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX).collect().await;
        Ok(read(&body.map_err(|_| Cause::Body)?.to_bytes())?)
    };
    let result = timeout(FETCH_TIMEOUT, get).await.unwrap_or(Err(Cause::Timeout));
    result.map_err(|cause| LoadError::Fetch(url.to_owned(), cause))
}

fn read_pem(text: &str) -> Option<Key> {
    let key = |info: &SubjectPublicKeyInfo<'_>| {
        let parsed = info.parsed().ok()?;
        if let PublicKey::RSA(it) = &parsed {
            return Key::new(Material::Rsa {
                modulus: it.modulus.into(),
                exponent: it.exponent.into(),
            });
        }
        let PublicKey::EC(point) = &parsed else { return None };
        Key::new(Material::Ec(point.data().into()))
    };
    if let Ok(der) = SubjectPublicKeyInfoDer::from_pem_slice(text.as_bytes()) {
        return key(&SubjectPublicKeyInfo::from_der(&der).ok()?.1);
    }
    let der = CertificateDer::from_pem_slice(text.as_bytes()).ok()?;
    key(X509Certificate::from_der(&der).ok()?.1.public_key())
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
    })
}
