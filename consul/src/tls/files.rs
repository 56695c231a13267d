//! Loads certificates and keys. Errors name the setting, the file, the problem and the remedy.

use std::fs;
use std::path::{Path, PathBuf};

use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, Error, InconsistentKeys};
use uwasa_agent::file::{ReadError, read_text};
use uwasa_core::collections::Order as _;

use super::client::Named;
use super::error::{FileError, SettingError, TlsError};
use super::expiry::{Certificates, Usage};
use super::explain::Validity;
use super::{explain, provider};

/// The agent's own certificate may begin so many seconds from now, because this host's clock may be behind the issuer's.
const CLOCK_SKEW_MAX: u64 = 3_600;

fn text(path: &Path) -> Result<String, FileError> {
    read_text(path).map_err(|(ReadError::Open(error) | ReadError::Read(error))| {
        FileError::Unreadable(path.to_owned(), error)
    })
}

/// The certificates in a file, at least one.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let text = text(path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => Err(FileError::NoCertificate(path.to_owned())),
        Ok(found) => Ok(found),
        Err(error) => Err(FileError::Damaged(path.to_owned(), error)),
    }
}

fn key(path: &Path) -> Result<PrivateKeyDer<'static>, FileError> {
    let text = text(path)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        if text.contains("ENCRYPTED") {
            return FileError::Encrypted(path.to_owned());
        }
        if matches!(error, pem::Error::NoItemsFound) {
            return FileError::NoKey(path.to_owned());
        }
        FileError::Damaged(path.to_owned(), error)
    })
}

/// Verifies a chain as a peer that trusts these CAs would.
pub(super) fn verify(
    certificates: &[CertificateDer<'_>],
    authorities: &RootCertStore,
) -> Result<(), CertificateError> {
    let Some((first, others)) = certificates.split_first() else { return Ok(()) };
    let algorithms = provider().signature_verification_algorithms.all;
    let verified = ParsedCertificate::try_from(first).and_then(|certificate| {
        let now = UnixTime::now();
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            authorities,
            others,
            now,
            algorithms,
        )
    });
    match verified {
        Err(Error::InvalidCertificate(error)) => Err(error),
        _ => Ok(()),
    }
}

/// Why a certificate is expired or not yet valid. An empty root store suffices, because validity is checked before the
/// issuer.
pub(super) fn outdated(certificate: &CertificateDer<'static>) -> Option<Validity> {
    let verified = verify(std::slice::from_ref(certificate), &RootCertStore::empty());
    verified.err().as_ref().and_then(Validity::of)
}

/// Adds the CAs of a file, skipping expired ones that are not in use already. One that is not valid yet is added: the file is not read
/// again when its time has come, and a certificate that it signs has a start of its own.
fn add(
    authorities: &mut RootCertStore,
    path: &Path,
    used: &mut Certificates,
) -> Result<(), FileError> {
    let (mut last, before) = (None, authorities.len());
    for certificate in certificates(path)? {
        if let Some(why @ Validity::Expired(_)) = outdated(&certificate)
            && !used.was_in_use(Usage::Authority, &certificate)
        {
            used.add(Usage::Skipped, path, &certificate);
            last = Some(FileError::Outdated(path.to_owned(), why));
        } else if let Err(error) = authorities.add(certificate.clone()) {
            last = Some(FileError::Unusable(path.to_owned(), error));
        } else {
            used.add(Usage::Authority, path, &certificate);
        }
    }
    last.filter(|_| authorities.len() == before).map_or(Ok(()), Err)
}

/// The CAs of a file or, if none is named, of all files in a directory. Errors are added to `problems`.
pub(super) fn authorities(
    file: &Named,
    dir: &Named,
    used: &mut Certificates,
    problems: &mut Vec<SettingError>,
) -> Option<RootCertStore> {
    if file.1.is_empty() {
        given(dir, |dir| authorities_in_dir(dir, used), problems)
    } else {
        given(file, |path| authorities_in_file(path, used), problems)
    }
}

fn authorities_in_file(path: &Path, used: &mut Certificates) -> Result<RootCertStore, FileError> {
    let mut found = RootCertStore::empty();
    add(&mut found, path, used).map(|()| found)
}

fn authorities_in_dir(dir: &Path, used: &mut Certificates) -> Result<RootCertStore, FileError> {
    let entries =
        fs::read_dir(dir).map_err(|error| FileError::UnreadableDir(dir.to_owned(), error))?;
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.is_file());
    paths.order();
    // The directory may also hold other files.
    let mut found = RootCertStore::empty();
    let read: Vec<_> = paths.iter().map(|path| add(&mut found, path, used)).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    Err(read
        .into_iter()
        .find_map(Result::err)
        .unwrap_or_else(|| FileError::EmptyDir(dir.to_owned())))
}

/// Reads a file if one is named; errors are added to `problems`.
fn given<T>(
    (setting, path): &Named,
    read: impl FnOnce(&Path) -> Result<T, FileError>,
    problems: &mut Vec<SettingError>,
) -> Option<T> {
    let found = (!path.is_empty()).then(|| read(Path::new(path)))?;
    found.map_err(|error| problems.push(SettingError::File { setting, error })).ok()
}

/// The certificate of this agent with its key. `None`: it has none, or something is wrong, which is added to `problems`.
pub(super) fn own(
    [certificate, private]: [&Named; 2],
    authorities: Option<&RootCertStore>,
    used: &mut Certificates,
    problems: &mut Vec<SettingError>,
) -> Option<CertifiedKey> {
    let chain = given(certificate, certificates, problems);
    let key = given(private, key, problems);
    // From here on the log may have the value of `cert_file`: it has named a file with a certificate, so it is no misplaced secret.
    let chain = chain?;
    let ((setting, certificate), (key_setting, private)) = (certificate, private);
    chain.iter().for_each(|link| used.add(Usage::Own, Path::new(certificate), link));
    if let Some(why) = outdated(&chain[0])
        && !used.was_in_use(Usage::Own, &chain[0])
    {
        let latest = UnixTime::now().as_secs() + CLOCK_SKEW_MAX;
        if matches!(why, Validity::NotYetValid(start) if start.as_secs() <= latest) {
            tracing::warn!(target: "agent", "{setting}: the certificate in {certificate} {why}: check this host's clock, since peers with the same time refuse it until then");
        } else {
            let error = FileError::Outdated(certificate.into(), why);
            problems.push(SettingError::File { setting, error });
        }
    }
    let verified = authorities.map(|known| verify(&chain, known));
    if let Some(Err(error @ (CertificateError::UnknownIssuer | CertificateError::BadSignature))) =
        verified
    {
        let why = explain::about(&error);
        tracing::warn!(target: "agent", "{setting}: the certificate in {certificate} {why}: agents that know no other CA refuse it");
    }
    let own = CertifiedKey::from_der(chain, key?, &provider());
    let failed = |error| {
        if error == Error::InconsistentKeys(InconsistentKeys::KeyMismatch) {
            return FileError::KeyMismatch { key: private.into(), certificate: certificate.into() };
        }
        FileError::UnusableKey(private.into(), error)
    };
    own.map_err(|error| {
        problems.push(SettingError::File { setting: key_setting, error: failed(error) })
    })
    .ok()
}

/// Checks that a certificate is currently valid and matches the key.
///
/// # Errors
/// All problems found.
pub(crate) fn check_pair(pair: [&Named; 2]) -> Result<(), TlsError> {
    let mut problems = Vec::new();
    own(pair, None, &mut Certificates::default(), &mut problems);
    if problems.is_empty() { Ok(()) } else { Err(TlsError::Files(problems)) }
}
