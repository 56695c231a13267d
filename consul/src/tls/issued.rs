//! The certificates that `auto_encrypt` issues to clients.

use std::ops::Range;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, Error, RootCertStore};
use uwasa_consul_core::auto_encrypt::{CA_NAME_PREFIX, is_client_uri};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use super::{TlsError, provider};

pub(super) const MALFORMED: Error = Error::InvalidCertificate(CertificateError::BadEncoding);

/// This client's certificate and key.
#[derive(Clone, Debug)]
pub(crate) struct Issued {
    pub(super) own: CertifiedKey,
    /// Its period of validity, as times since 1970.
    pub(crate) valid: Range<Duration>,
    /// The `verify_server_hostname` of the server that has issued it, if that has told.
    pub(super) verifies_server_name: Option<bool>,
}

impl Issued {
    pub(crate) fn new(
        chain: &str,
        key: &rcgen::KeyPair,
        verifies_server_name: Option<bool>,
    ) -> Result<Self, TlsError> {
        let chain = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<_, _>>();
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let own = CertifiedKey::from_der(chain.map_err(|_| MALFORMED)?, key, &provider())?;
        let (_, parsed) = parse_x509_certificate(own.end_entity_cert()?).map_err(|_| MALFORMED)?;
        let date = |at: ASN1Time| Duration::from_secs(u64::try_from(at.timestamp()).unwrap_or(0));
        let valid = date(parsed.validity.not_before)..date(parsed.validity.not_after);
        Ok(Self { own, valid, verifies_server_name })
    }
}

/// Whether a distinguished name, in DER, is that of a CA of `auto_encrypt`.
fn is_clients_ca(name: &[u8]) -> bool {
    name.windows(CA_NAME_PREFIX.len()).any(|it| it == CA_NAME_PREFIX.as_bytes())
}

/// The CAs that may vouch for a server. An operator may have added that of `auto_encrypt` to `ca_file` for HTTPS, but every backup
/// holds its key.
pub(super) fn without_clients_ca(mut authorities: RootCertStore) -> RootCertStore {
    authorities.roots.retain(|anchor| !is_clients_ca(&anchor.subject));
    authorities
}

/// Fails for a certificate that `auto_encrypt` has issued. Under Consul's servers, only its URI tells.
pub(super) fn refuse_as_server(certificate: &CertificateDer<'_>) -> Result<(), Error> {
    let is_issued = parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| {
        let mut names = parsed
            .subject_alternative_name()
            .into_iter()
            .flatten()
            .flat_map(|it| &it.value.general_names);
        is_clients_ca(parsed.issuer().as_raw())
            || names.any(|it| matches!(it, GeneralName::URI(uri) if is_client_uri(uri)))
    });
    if is_issued {
        return Err(Error::General(
            "it acts as a server, but has a client's certificate from auto_encrypt".to_owned(),
        ));
    }
    Ok(())
}
