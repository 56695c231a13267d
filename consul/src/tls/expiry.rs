//! When the certificates in use expire: gauges and warnings.

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::{CertificateDer, UnixTime};
use uwasa_consul_core::doctor::{Certificate, CertificateKind};

use crate::clock;

const DAY: u64 = 24 * 3_600;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Usage {
    /// The agent presents it.
    Own,
    /// The agent trusts it.
    Authority,
    /// A CA that the agent does not trust, because it had expired when it was read.
    Skipped,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Loaded {
    usage: Usage,
    path: PathBuf,
    der: CertificateDer<'static>,
    subject: String,
    /// Seconds since 1970.
    expires: u64,
    /// The seconds for which it is valid in all.
    lifetime: u64,
}

impl Loaded {
    fn described(&self) -> Certificate {
        let is_own = self.usage == Usage::Own;
        let kind = if is_own { CertificateKind::Own } else { CertificateKind::Authority };
        Certificate { kind, expires: self.expires, lifetime: Some(self.lifetime) }
    }

    /// When the warnings begin, in seconds since 1970.
    fn due(&self) -> u64 {
        self.expires.saturating_sub(self.described().notice())
    }
}

/// The certificates that were read at the start or at one reload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates {
    loaded: Vec<Loaded>,
    previous: Vec<(Usage, CertificateDer<'static>)>,
}

impl Certificates {
    /// An empty list for a reload.
    pub(super) fn successor(&self) -> Self {
        let previous = self.loaded.iter().map(|it| (it.usage, it.der.clone())).collect();
        Self { loaded: Vec::new(), previous }
    }

    /// Whether the agent used it before this reload. Such a certificate stays in use after it has expired: otherwise the
    /// first reload of a late rotation would fail, or cut the agent off.
    pub(super) fn was_in_use(&self, usage: Usage, der: &CertificateDer<'_>) -> bool {
        self.previous.iter().any(|(its, known)| *its == usage && known == der)
    }

    pub(super) fn add(&mut self, usage: Usage, path: &Path, der: &CertificateDer<'static>) {
        let Ok((_, parsed)) = x509_parser::parse_x509_certificate(der) else { return };
        let expires = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0);
        let begins = u64::try_from(parsed.validity().not_before.timestamp()).unwrap_or(0);
        let (subject, lifetime) = (parsed.subject().to_string(), expires.saturating_sub(begins));
        let loaded =
            Loaded { usage, path: path.to_owned(), der: der.clone(), subject, expires, lifetime };
        if !self.loaded.contains(&loaded) {
            self.loaded.push(loaded);
        }
    }

    /// Adds those certificates of `other` that `is_wanted` accepts.
    pub(super) fn adopt(
        &mut self,
        other: &Self,
        is_wanted: impl Fn(Usage, &CertificateDer<'static>) -> bool,
    ) {
        for loaded in &other.loaded {
            if is_wanted(loaded.usage, &loaded.der) && !self.loaded.contains(loaded) {
                self.loaded.push(loaded.clone());
            }
        }
    }

    /// When the first certificate of a usage expires, in seconds since 1970.
    fn first_expiry(&self, usage: Usage) -> Option<u64> {
        self.loaded.iter().filter(|it| it.usage == usage).map(|it| it.expires).min()
    }

    /// Of the certificates of a usage, the first to expire and the first whose warnings begin.
    pub(super) fn most_urgent(&self, usage: Usage) -> Vec<Certificate> {
        let all = || self.loaded.iter().filter(|it| it.usage == usage);
        let firsts = [all().min_by_key(|it| it.expires), all().min_by_key(|it| it.due())];
        let mut found: Vec<_> = firsts.into_iter().flatten().map(Loaded::described).collect();
        found.dedup();
        found
    }

    /// The seconds until the first certificate of each usage expires.
    pub(crate) fn gauges(&self, now: UnixTime) -> impl Iterator<Item = (&'static str, u64)> {
        let names =
            [(Usage::Own, "agent.tls.cert.expiry"), (Usage::Authority, "agent.tls.ca.expiry")];
        names.into_iter().filter_map(move |(usage, name)| {
            Some((name, self.first_expiry(usage)?.saturating_sub(now.as_secs())))
        })
    }

    pub(super) fn warnings(&self, now: UnixTime) -> impl Iterator<Item = String> {
        let now = now.as_secs();
        self.loaded.iter().filter(move |it| it.due() <= now).map(move |it| {
            let remedy = if it.usage == Usage::Skipped {
                "it is not trusted; remove it, or set this host's clock and reload"
            } else {
                "replace it and reload"
            };
            format!(
                "the {} {:?} in {} {} on {}: {remedy}; see docs/consul/tls.md",
                if it.usage == Usage::Own { "certificate" } else { "CA certificate" },
                it.subject,
                it.path.display(),
                if it.expires <= now { "has expired" } else { "expires" },
                clock::rfc3339(UNIX_EPOCH + Duration::from_secs(it.expires)),
            )
        })
    }

    /// The time until the warnings change, or are repeated.
    pub(super) fn next_check(&self, now: UnixTime) -> Duration {
        let changes = self.loaded.iter().flat_map(|it| [it.due(), it.expires]);
        let pauses = changes.map(|at| at.saturating_sub(now.as_secs())).filter(|pause| *pause > 0);
        Duration::from_secs(pauses.fold(DAY, u64::min))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_begin_30_days_before_the_expiry_and_recur_daily() {
        let (path, der, expires) = ("cert.pem".into(), Vec::new().into(), 100 * DAY);
        let (subject, lifetime) = ("CN=a".to_owned(), 365 * DAY);
        let own = Loaded { usage: Usage::Own, path, der, subject, expires, lifetime };
        let all = Certificates { loaded: vec![own], previous: Vec::new() };
        for (left, warning, pause) in [
            (30 * DAY + 5, None, 5),
            (30 * DAY, Some("cert.pem expires on 1970-04-11"), DAY),
            (7, Some("expires"), 7),
            (0, Some("has expired"), DAY),
        ] {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(expires - left));
            let found = all.warnings(now).next();
            assert_eq!(found.is_some(), warning.is_some());
            assert!(found.unwrap_or_default().contains(warning.unwrap_or_default()));
            assert_eq!(all.next_check(now).as_secs(), pause);
            assert!(all.gauges(now).eq([("agent.tls.cert.expiry", left)]));
        }
    }
}
