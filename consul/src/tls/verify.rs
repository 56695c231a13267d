//! Verifiers of certificates.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;

use super::TlsError;

fn algorithms() -> WebPkiSupportedAlgorithms {
    super::provider().signature_verification_algorithms
}

/// Requires a client's certificate from one of these CAs.
pub(super) fn client_verifier(
    known: RootCertStore,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let provider = Arc::new(super::provider());
    Ok(WebPkiClientVerifier::builder_with_provider(Arc::new(known), provider).build()?)
}

/// Requires a certificate from a trusted CA. Servers are dialled by address, so a name is verified only if one is given
/// here.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    algorithms: WebPkiSupportedAlgorithms,
    authorities: RootCertStore,
    name: Option<ServerName<'static>>,
}

impl ServerVerifier {
    pub(super) fn new(authorities: RootCertStore, name: Option<ServerName<'static>>) -> Self {
        Self { algorithms: algorithms(), authorities, name }
    }

    /// The same CAs for another name.
    pub(super) fn for_name(&self, name: Option<ServerName<'static>>) -> Self {
        Self::new(self.authorities.clone(), name)
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        super::issued::refuse_as_server(certificate)?;
        let certificate = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.authorities,
            others,
            now,
            algorithms,
        )?;
        self.name.iter().try_for_each(|name| verify_server_name(&certificate, name))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// `tls_skip_verify`. The certificate is not even parsed, so any version and key will do; a signature by a key that anybody may
/// choose would prove nothing.
#[derive(Debug)]
pub(super) struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        [algorithms().supported_schemes(), vec![SignatureScheme::ECDSA_NISTP521_SHA512]].concat()
    }
}

/// Asks for a certificate that a trusted CA has issued for the name, or that is trusted itself. The latter are self-signed,
/// and often marked as a CA or of version 1, which webpki refuses in a server's certificate.
#[derive(Debug)]
pub(super) struct Trusted {
    authorities: Arc<RootCertStore>,
    chains: Arc<WebPkiServerVerifier>,
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding.into())
}

fn verify_validity(certificate: &X509Certificate<'_>, time: UnixTime) -> Result<(), Error> {
    let unix = |at: ASN1Time| {
        UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(at.timestamp()).unwrap_or(0)))
    };
    let validity = certificate.validity();
    let (not_before, not_after) = (unix(validity.not_before), unix(validity.not_after));
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before }.into());
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after }.into());
    }
    Ok(())
}

/// For a certificate without alternative names.
fn verify_common_name(
    certificate: &X509Certificate<'_>,
    name: &ServerName<'_>,
) -> Result<(), Error> {
    let names = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    let presented: Vec<String> = names.map(str::to_owned).collect();
    if presented.iter().any(|presented| presented.eq_ignore_ascii_case(&name.to_str())) {
        return Ok(());
    }
    Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
}

impl Trusted {
    pub(super) fn new(authorities: RootCertStore) -> Result<Self, TlsError> {
        let (authorities, provider) = (Arc::new(authorities), Arc::new(super::provider()));
        let chains =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(&authorities), provider);
        Ok(Self { authorities, chains: chains.build()? })
    }

    /// Whether subject and key are those of a trust anchor. The handshake proves that the server holds that key, with which it
    /// could issue any certificate, unless the anchor has name constraints.
    fn is_anchor(&self, certificate: &CertificateDer<'_>) -> bool {
        let mut own = RootCertStore::empty();
        own.add_parsable_certificates([certificate.clone()]);
        let own = own.roots.first().filter(|own| own.name_constraints.is_none());
        own.is_some_and(|own| self.authorities.roots.contains(own))
    }
}

impl ServerCertVerifier for Trusted {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.is_anchor(certificate) {
            let verified = self.chains.verify_server_cert(certificate, others, name, ocsp, now);
            return verified.map_err(|error| match parse(certificate) {
                Ok(parsed) if parsed.subject() == parsed.issuer() && (parsed.is_ca() || parsed.version().0 == 0) => {
                    CertificateError::UnknownIssuer.into()
                }
                Ok(parsed) if parsed.version().0 == 0 => Error::General(
                    "x509: the certificate is X.509 version 1 and has no subjectAltName: issue one with a subjectAltName, or skip verification".to_owned(),
                ),
                _ => error,
            });
        }
        let parsed = parse(certificate)?;
        verify_validity(&parsed, now)?;
        match parsed.subject_alternative_name() {
            Ok(None) => verify_common_name(&parsed, name)?,
            _ => verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return self.chains.verify_tls12_signature(message, certificate, signed);
        }
        // rustls has no function for a bare key in TLS 1.2. Each algorithm refuses a key of another type.
        let parsed = parse(certificate)?;
        let key = &parsed.public_key().subject_public_key.data;
        let known = algorithms().mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut candidates = known.flat_map(|(_, candidates)| *candidates);
        if candidates.any(|it| it.verify_signature(key, message, signed.signature()).is_ok()) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return self.chains.verify_tls13_signature(message, certificate, signed);
        }
        let key =
            SubjectPublicKeyInfoDer::from(parse(certificate)?.tbs_certificate.subject_pki.raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
