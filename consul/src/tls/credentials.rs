//! The CAs and the certificate of one port, and what an automatic reload may change about them.

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::CertifiedKey;

use super::error::{FileError, SettingError};
use super::expiry::{Certificates, Usage};
use super::explain::Validity;
use super::files;
use super::flaws::{Flaw, PeerChecks};
use crate::config::fault::Fault;
use crate::config::{PortTls, Warning};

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
    /// The files that the configuration names, and that cannot be used.
    pub(crate) faults: Vec<Fault>,
    /// The changes that wait for an operator's reload, or for their time.
    pub(crate) warnings: Vec<Warning>,
    /// When the certificates that are not valid yet begin.
    pub(crate) starts: Vec<UnixTime>,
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
    ///
    /// `port` has the paths in force, and `named` those of the configuration, if that is valid. The paths of a pair come into force
    /// when it has loaded. Only a named path yields a fault, because the log points at the line that has it.
    pub(super) fn renew(
        &self,
        port: &mut PortTls,
        named: Option<&PortTls>,
        checks: PeerChecks<'_>,
        withheld: &mut Withheld,
    ) -> Self {
        let mut unnamed = Withheld::default();
        let mut next = match named.filter(|named| named.ca_paths() == port.ca_paths()) {
            Some(named) => self.with_added_authorities(named, withheld),
            None => self.with_added_authorities(port, &mut unnamed),
        };
        let offered = named.filter(|named| named.has_pair());
        if let Some(offered) = offered
            && next.take_pair(self, offered, checks, withheld)
        {
            port.take_pair_paths(offered);
        } else if offered.is_some_and(|offered| offered.pair_paths() == port.pair_paths())
            || !next.take_pair(self, port, checks, &mut unnamed)
        {
            next.used.adopt(&self.used, |usage, _| usage == Usage::Own);
        }
        withheld.starts.extend(unnamed.starts);
        // An invalid configuration probably still names the paths in force, so a reload after its repair would apply these changes.
        if named.is_none() {
            withheld.warnings.extend(unnamed.warnings);
        }
        next
    }

    /// Takes the pair that `port` names if it can replace that of `before`, and returns whether it has.
    fn take_pair(
        &mut self,
        before: &Self,
        port: &PortTls,
        checks: PeerChecks<'_>,
        withheld: &mut Withheld,
    ) -> bool {
        let mut used = before.used.successor();
        let mut problems = Vec::new();
        let authorities = self.authorities.as_ref();
        let own =
            files::own([&port.cert_file, &port.key_file], authorities, &mut used, &mut problems);
        for problem in &problems {
            withheld.faults.push(problem.fault());
            if let SettingError::File { error, .. } = problem
                && let FileError::Outdated(_, Validity::NotYetValid(start)) = error
            {
                withheld.starts.push(*start);
            }
        }
        if !problems.is_empty() {
            return false;
        }
        let Some(own) = own else { return false };
        if let Some(present) = &before.own
            && let Some(flaw) = checks.setback(&present.cert, &own.cert, authorities)
        {
            withheld.warnings.push(flaw.warning(port.cert_file.0));
            if let Flaw::NotValidBefore(start) = flaw {
                withheld.starts.push(start);
            }
            return false;
        }
        self.own = Some(own);
        self.used.adopt(&used, |_, _| true);
        true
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

    /// Whether both have the same certificate and the same CAs.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let [ours, theirs] =
            [self, other].map(|it| it.authorities.as_ref().map_or(&[][..], |known| &known.roots));
        self.own.as_ref().map(|own| &own.cert) == other.own.as_ref().map(|own| &own.cert)
            && ours.iter().all(|anchor| theirs.contains(anchor))
            && theirs.iter().all(|anchor| ours.contains(anchor))
    }
}
