//! The CAs and the certificate of one port, and what an automatic reload may change about them.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore};

use super::error::SettingError;
use super::expiry::{Certificates, Usage};
use super::files;
use crate::config::fault::Fault;
use crate::config::{PortTls, Warning};

const UNKNOWN_ISSUER: &str = "the new certificate is from no CA that this agent trusts, so peers might refuse it: add its CA, or run `consul reload`";
const OTHER_NAME: &str =
    "the new certificate lacks the name of this datacenter's servers, so peers would refuse it";

/// The contents of the files of a port.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials {
    pub(super) authorities: Option<RootCertStore>,
    pub(super) own: Option<CertifiedKey>,
    /// The paths and dates of both.
    pub(super) used: Certificates,
}

/// What an automatic reload has left as it was.
#[derive(Debug, Default)]
pub(crate) struct Withheld {
    /// The files that cannot be used.
    pub(crate) faults: Vec<Fault>,
    /// The CAs that are still trusted.
    pub(crate) warnings: Vec<Warning>,
}

/// What the peers of a port check about this agent's certificate.
#[derive(Clone, Copy, Default)]
pub(super) struct PeerChecks<'a> {
    pub(super) issuer: bool,
    pub(super) name: Option<&'a ServerName<'static>>,
}

impl Credentials {
    /// Reads the files of a port. `before` has the certificates that are in use.
    pub(super) fn read(
        port: &PortTls,
        before: &Certificates,
        problems: &mut Vec<SettingError>,
    ) -> Self {
        let mut used = before.successor();
        let authorities = files::authorities(&port.ca_file, &port.ca_path, &mut used, problems);
        let pair = [&port.cert_file, &port.key_file];
        let own = files::own(pair, authorities.as_ref(), &mut used, problems);
        Self { authorities, own, used }
    }

    /// Reads the files again for an automatic reload. No CA is lost, and the certificate stays unless the new one can take its place.
    pub(super) fn renew(
        &self,
        port: &PortTls,
        checks: PeerChecks<'_>,
        withheld: &mut Withheld,
    ) -> Self {
        let mut next = self.with_added_authorities(port, withheld);
        let (pair, mut problems) = ([&port.cert_file, &port.key_file], Vec::new());
        let mut used = self.used.successor();
        let own = files::own(pair, next.authorities.as_ref(), &mut used, &mut problems);
        let mut faults = Vec::from_iter(problems.iter().map(SettingError::fault));
        if let Some(problem) = own.as_ref().and_then(|own| next.setback(&own.cert, checks)) {
            faults.push(Fault::of_key(port.cert_file.0, problem));
        }
        if faults.is_empty() {
            next.own = own;
            next.used.adopt(&used, |_, _| true);
        } else {
            next.used.adopt(&self.used, |usage, _| usage == Usage::Own);
        }
        withheld.faults.extend(faults);
        next
    }

    /// These credentials with the CAs that the files have now in addition. `used` has only the CAs.
    fn with_added_authorities(&self, port: &PortTls, withheld: &mut Withheld) -> Self {
        let (mut used, mut problems) = (self.used.successor(), Vec::new());
        let found = files::authorities(&port.ca_file, &port.ca_path, &mut used, &mut problems);
        withheld.faults.extend(problems.iter().map(SettingError::fault));
        let mut all = found.unwrap_or_else(RootCertStore::empty);
        // A CA that was issued again with the same name and key replaces its earlier certificate.
        let is_gone = |der: &CertificateDer<'static>| {
            let mut alone = RootCertStore::empty();
            alone.add(der.clone()).is_ok() && !alone.roots.iter().all(|it| all.roots.contains(it))
        };
        used.adopt(&self.used, |usage, der| usage == Usage::Authority && is_gone(der));
        let count = all.len();
        for anchor in self.authorities.iter().flat_map(|known| &known.roots) {
            if !all.roots.contains(anchor) {
                all.roots.push(anchor.clone());
            }
        }
        if all.len() > count && problems.is_empty() {
            let key = if port.ca_file.1.is_empty() { port.ca_path.0 } else { port.ca_file.0 };
            withheld.warnings.push(Warning::RemovalWaits { key });
        }
        Self { authorities: (!all.is_empty()).then_some(all), own: self.own.clone(), used }
    }

    /// Why peers that accept the present certificate would refuse `chain`. They are assumed to trust the same CAs as this agent.
    fn setback(
        &self,
        chain: &[CertificateDer<'static>],
        checks: PeerChecks<'_>,
    ) -> Option<&'static str> {
        let present = &self.own.as_ref()?.cert;
        let is_foreign = |chain: &[CertificateDer<'static>]| {
            let verified = self.authorities.as_ref().map(|known| files::verify(chain, known));
            matches!(
                verified,
                Some(Err(CertificateError::UnknownIssuer | CertificateError::BadSignature))
            )
        };
        let has_name = |chain: &[CertificateDer<'static>]| {
            let parsed = chain.first().and_then(|first| ParsedCertificate::try_from(first).ok());
            parsed
                .zip(checks.name)
                .is_some_and(|(own, name)| verify_server_name(&own, name).is_ok())
        };
        if checks.issuer && is_foreign(chain) && !is_foreign(present) {
            return Some(UNKNOWN_ISSUER);
        }
        (has_name(present) && !has_name(chain)).then_some(OTHER_NAME)
    }

    /// Whether both have the same certificate and the same CAs.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let [ours, theirs] =
            [self, other].map(|it| it.authorities.as_ref().map_or(&[][..], |known| &known.roots));
        self.own.as_ref().map(|own| &own.cert) == other.own.as_ref().map(|own| &own.cert)
            && ours.iter().all(|anchor| theirs.contains(anchor))
            && theirs.iter().all(|anchor| ours.contains(anchor))
    }
}
