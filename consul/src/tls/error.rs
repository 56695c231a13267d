//! Why TLS settings or files cannot be used. `explain.rs` explains failed handshakes.

use std::io;
use std::path::PathBuf;

use rustls::client::VerifierBuilderError;
use rustls::pki_types::pem;
use thiserror::Error;
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::local::Diagnosis;

use super::explain::Validity;
use crate::config::fault::Fault;
use crate::config::{TlsConflict, listed, unreadable};

#[derive(Debug, Error)]
pub(crate) enum TlsError {
    /// All problems of the agent's settings.
    #[error("{}", listed(.0))]
    Settings(Vec<SettingError>),
    /// All problems of the files of a client.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Files(Vec<SettingError>),
    #[error("TLS cannot be set up: {0}")]
    Setup(#[from] rustls::Error),
    #[error(transparent)]
    Verifier(#[from] VerifierBuilderError),
    #[error("this system has no trusted CAs: install ca-certificates, or configure a CA file")]
    NoSystemCa,
    #[error(
        "the CA must be a certificate in PEM, from its BEGIN line to its END line, and not the name of a file"
    )]
    NoCaInText,
    #[error("{0:?} is not a valid TLS server name: use a DNS name or an IP address")]
    HostName(String),

    #[error("{}", super::explain::go(error, remedy))]
    Handshake { error: io::Error, remedy: &'static str },
    #[error("cannot read the private key: {0}")]
    NoKey(pem::Error),
    #[error("the private key has an unsupported format: use PKCS #8, PKCS #1 or SEC 1")]
    UnknownKey,
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl TlsError {
    /// Why a check or a handler has no TLS connection, for the log.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        let Self::Handshake { error, .. } = self else {
            return Diagnosis::Other("TLS cannot be set up");
        };
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => {
                Diagnosis::Other("the target's certificate is not accepted")
            }
            _ => Diagnosis::Other("the TLS handshake has failed"),
        }
    }

    /// The problems of the agent's settings, for the log.
    pub(crate) fn faults(&self) -> Vec<Fault> {
        let (Self::Settings(all) | Self::Files(all)) = self else {
            return vec![Fault::new("TLS cannot be set up")];
        };
        all.iter().map(SettingError::fault).collect()
    }
}

/// What is wrong with one configuration key or flag.
#[derive(Debug, Error)]
pub(crate) enum SettingError {
    #[error(transparent)]
    Conflict(#[from] TlsConflict),
    #[error("{setting}: {error}")]
    File { setting: &'static str, error: FileError },
    #[error("verify_server_hostname: {0} is not a valid DNS name: change datacenter or domain")]
    ServerName(String),
}

impl SettingError {
    /// The problem for the log. It has no path, because a private key may stand in the place of one.
    pub(crate) fn fault(&self) -> Fault {
        let (setting, error) = match self {
            Self::Conflict(conflict) => return conflict.fault(),
            Self::ServerName(_) => return Fault::of_key("domain", "it makes no valid server name"),
            Self::File { setting, error } => (setting, error),
        };
        let problem = match error {
            FileError::Unreadable(_, error) | FileError::UnreadableDir(_, error) => {
                unreadable(error)
            }
            FileError::EmptyDir(_) => "the directory has no files",
            FileError::NoCertificate(_) => "the file has no certificate",
            FileError::NoKey(_) => "the file has no key",
            FileError::Encrypted(_) => "the key has a passphrase",
            FileError::Damaged(..) => "the file is damaged",
            FileError::Outdated(_, Validity::Expired(_)) => "the certificate has expired",
            FileError::Outdated(_, Validity::NotYetValid(_)) => "the certificate is not valid yet",
            FileError::Unusable(..) => "the certificate cannot be used",
            FileError::KeyMismatch { .. } => "the key is not that of the certificate",
            FileError::UnusableKey(..) => "the key cannot be used",
        };
        Fault::of_key(setting, problem)
    }
}

/// What is wrong with a file.
#[derive(Debug, Error)]
pub(crate) enum FileError {
    #[error("{}: {}: name a file that the agent's user can read", .0.display(), os_text(.1))]
    Unreadable(PathBuf, io::Error),
    #[error("{}: {}: name a directory that the agent's user can read", .0.display(), os_text(.1))]
    UnreadableDir(PathBuf, io::Error),
    #[error("{} contains no files: put your CA certificates there, in PEM format", .0.display())]
    EmptyDir(PathBuf),
    #[error("{} has no certificate: it must be PEM, with a line BEGIN CERTIFICATE", .0.display())]
    NoCertificate(PathBuf),
    #[error("{} has no key: it must be PEM, with a line BEGIN PRIVATE KEY", .0.display())]
    NoKey(PathBuf),
    #[error("{} has a passphrase: remove it with openssl pkey", .0.display())]
    Encrypted(PathBuf),
    #[error("{} is damaged: {}: copy it again", .0.display(), .1)]
    Damaged(PathBuf, pem::Error),

    #[error("the certificate in {} {}: replace it, or set this host's clock", .0.display(), .1)]
    Outdated(PathBuf, Validity),
    #[error("the certificate in {} cannot be used: {}", .0.display(), .1)]
    Unusable(PathBuf, rustls::Error),
    #[error("the key in {} is not that of the certificate in {}: use the private key that belongs to this certificate", key.display(), certificate.display())]
    KeyMismatch { key: PathBuf, certificate: PathBuf },
    #[error("the key in {} cannot be used: {}", .0.display(), .1)]
    UnusableKey(PathBuf, rustls::Error),
}
