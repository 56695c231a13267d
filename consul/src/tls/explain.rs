//! Texts for TLS errors that say which side must change what.

use std::borrow::Cow;
use std::io;
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};
use uwasa_agent::go::errors::os_text;
use uwasa_core::text::shown;

use crate::clock;

/// Most names of a peer's certificate that an error shows.
const NAMES: usize = 4;

/// An error that [`refusal`] recognizes.
pub(crate) fn refused(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}

/// Why one side refused the other; `None`: the connection ended for another reason.
pub(crate) fn refusal(error: &io::Error) -> Option<String> {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    let is_refused = error.kind() == io::ErrorKind::PermissionDenied;
    cause.map(text).or_else(|| is_refused.then(|| os_text(error)))
}

/// The text of a failed client handshake, in Go's wording where it has one, because users search for that.
pub(super) fn go(error: &io::Error, remedy: &str) -> String {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    let Some(Error::InvalidCertificate(cause)) = cause else {
        return refusal(error).unwrap_or_else(|| os_text(error));
    };
    if matches!(cause, CertificateError::UnknownIssuer | CertificateError::BadSignature) {
        return format!("x509: certificate signed by unknown authority: {remedy}");
    }
    if let CertificateError::NotValidForNameContext { expected, presented } = cause {
        let (expected, names) = (expected.to_str(), names(presented));
        return format!("x509: certificate is valid for {names}, not {expected}");
    }
    match Validity::of(cause) {
        Some(validity) => {
            format!("x509: certificate has expired or is not yet valid: it {validity}")
        }
        None => format!("x509: {cause}"),
    }
}

/// The names in a peer's certificate.
fn names(presented: &[String]) -> String {
    let names: Vec<_> = presented.iter().take(NAMES).map(|name| plain(name)).collect();
    names.join(", ")
}

fn text(error: &Error) -> String {
    if let Error::InvalidCertificate(error) = error {
        return format!("its certificate {}", about(error));
    }
    if let Error::AlertReceived(alert) = error {
        return alert_text(*alert);
    }
    if *error == Error::NoCertificatesPresented {
        return "it shows no certificate: set cert_file and key_file there (on the TLS client)"
            .to_owned();
    }
    if let Error::General(text) = error {
        return text.clone();
    }
    if let Error::PeerIncompatible(_) = error {
        return format!("{error}: see tls_min_version");
    }
    error.to_string()
}

/// Explains a TLS alert from the peer.
fn alert_text(alert: AlertDescription) -> String {
    let known = [
        (
            AlertDescription::UnknownCA,
            "does not know the CA of this agent's certificate: both need one of the same CA (unknown certificate authority)",
        ),
        (
            AlertDescription::DecryptError,
            "does not know the CA of this agent's certificate: both need one of the same CA (unknown certificate authority)",
        ),
        (
            AlertDescription::CertificateRequired,
            "asks for a certificate: set cert_file and key_file here, or give a command -client-cert and -client-key (client certificate required)",
        ),
        (
            AlertDescription::CertificateExpired,
            "says that this agent's certificate has expired: replace it, or set the clock there",
        ),
        (
            AlertDescription::BadCertificate,
            "does not take this agent's certificate: it may be for another name (bad certificate)",
        ),
        (
            AlertDescription::UnsupportedCertificate,
            "does not take this agent's certificate: it is for another purpose (unsupported certificate or key usage)",
        ),
        (
            AlertDescription::ProtocolVersion,
            "speaks no version of TLS that is spoken here: see tls_min_version (no common protocol version)",
        ),
    ];
    let text = known.iter().find(|(known, _)| *known == alert);
    text.map_or_else(
        || format!("it ends the handshake: {alert:?} (TLS alert)"),
        |(_, text)| format!("it {text}"),
    )
}

/// What is wrong with a certificate.
pub(super) fn about(error: &CertificateError) -> String {
    // A bad signature means that a CA has a trusted CA's name but another key.
    if matches!(error, CertificateError::UnknownIssuer | CertificateError::BadSignature) {
        return "is of none of the CAs in ca_file or ca_path (unknown certificate authority)"
            .to_owned();
    }
    if let CertificateError::NotValidForNameContext { expected, presented } = error {
        return format!(
            "is not for {} but for {} (hostname mismatch)",
            expected.to_str(),
            names(presented)
        );
    }
    match Validity::of(error) {
        Some(validity) => validity.to_string(),
        None => format!("cannot be used: {error}"),
    }
}

/// A name without what the library writes around it: `DnsName("a")`.
fn plain(name: &str) -> Cow<'_, str> {
    shown(name.split('"').nth(1).unwrap_or(name), "")
}

/// How a certificate misses its period of validity.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum Validity {
    #[error("has expired on {}", date(.0))]
    Expired(UnixTime),
    #[error("is not valid before {}", date(.0))]
    NotYetValid(UnixTime),
}

impl Validity {
    /// `None` for an error that has another cause.
    pub(super) fn of(error: &CertificateError) -> Option<Self> {
        if let CertificateError::ExpiredContext { not_after, .. } = error {
            return Some(Self::Expired(*not_after));
        }
        if let CertificateError::NotValidYetContext { not_before, .. } = error {
            return Some(Self::NotYetValid(*not_before));
        }
        None
    }
}

fn date(time: &UnixTime) -> String {
    clock::rfc3339(UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}
