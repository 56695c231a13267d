//! Why peers would refuse this agent's certificate. They are assumed to have the same CAs and the same clock as this agent.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};

use super::explain::Validity;
use super::files;
use super::verify::client_verifier;
use crate::config::Warning;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flaw {
    NotValidBefore(UnixTime),
    Expired,
    Issuer,
    Purpose,
    Name,
    Other,
}

impl Flaw {
    fn of(error: &CertificateError) -> Self {
        use CertificateError::{
            BadSignature, InvalidPurpose, InvalidPurposeContext, UnknownIssuer,
        };
        match Validity::of(error) {
            Some(validity) => Self::of_dates(validity),
            None if matches!(error, UnknownIssuer | BadSignature) => Self::Issuer,
            None if matches!(error, InvalidPurpose | InvalidPurposeContext { .. }) => Self::Purpose,
            None => Self::Other,
        }
    }

    const fn of_dates(validity: Validity) -> Self {
        match validity {
            Validity::NotYetValid(start) => Self::NotValidBefore(start),
            Validity::Expired(_) => Self::Expired,
        }
    }

    /// What the log says when this flaw holds back the certificate that `key` names.
    pub(super) const fn warning(self, key: &'static str) -> Warning {
        let why = match self {
            Self::NotValidBefore(_) => return Warning::CertificateIsEarly { key },
            Self::Expired => "has an expired certificate in its chain",
            Self::Issuer => "is from no CA that this agent trusts",
            Self::Purpose => "lacks an extended key usage that this agent needs",
            Self::Name => "lacks the name of this datacenter's servers",
            Self::Other => "fails verification, as a self-signed one does",
        };
        Warning::CertificateWaits { key, why }
    }
}

/// What the peers of a port check about this agent's certificate, besides its dates.
#[derive(Clone, Copy, Default)]
pub(super) struct PeerChecks<'a> {
    /// Whether they verify it when they call this agent, and when this agent calls them.
    pub(super) as_server: bool,
    pub(super) as_client: bool,
    pub(super) name: Option<&'a ServerName<'static>>,
}

impl PeerChecks<'_> {
    /// A flaw of the chain `new` that `present` lacks. No chain is worse than one that has expired.
    pub(super) fn setback(
        self,
        present: &[CertificateDer<'static>],
        new: &[CertificateDer<'static>],
        authorities: Option<&RootCertStore>,
    ) -> Option<Flaw> {
        let known = self.flaws(present, authorities);
        if known.contains(&Some(Flaw::Expired)) {
            return None;
        }
        let mut pairs = self.flaws(new, authorities).into_iter().zip(known);
        pairs.find_map(|(flaw, before)| if flaw == before { None } else { flaw })
    }

    /// The result of each check. They are kept apart, because a verification stops at its first error.
    fn flaws(
        self,
        chain: &[CertificateDer<'static>],
        authorities: Option<&RootCertStore>,
    ) -> [Option<Flaw>; 4] {
        let Some((first, others)) = chain.split_first() else { return [None; 4] };
        let dates = files::outdated(first).map(Flaw::of_dates);
        let mut as_server = None;
        if self.as_server
            && let Some(known) = authorities
        {
            as_server = files::verify(chain, known).err().as_ref().map(Flaw::of);
        }
        let mut as_client = None;
        if self.as_client
            && let Some(Ok(verifier)) = authorities.cloned().map(client_verifier)
            && let Err(Error::InvalidCertificate(error)) =
                verifier.verify_client_cert(first, others, UnixTime::now())
        {
            as_client = Some(Flaw::of(&error));
        }
        let lacks_name = self.name.is_some_and(|name| {
            ParsedCertificate::try_from(first)
                .and_then(|own| verify_server_name(&own, name))
                .is_err()
        });
        [dates, as_server, as_client, lacks_name.then_some(Flaw::Name)]
    }
}
