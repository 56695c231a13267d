//! Makes and reads the CA, CSRs and certificates.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType, Error,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    PublicKey, SanType,
};
use uuid::Uuid;
use uwasa_consul_core::auto_encrypt::{CA_NAME_PREFIX, LIFETIME, Names};
use uwasa_consul_core::entry::Ca;

/// A certificate is backdated by this, for servers whose clocks are behind.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// The default of `rcgen` is P-384, which some TLS clients, such as Envoy, do not offer.
fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// A CA that does not expire, so that no cluster stops on a date.
///
/// # Errors
/// The system's RNG fails.
pub fn new_ca(id: Uuid) -> Result<Ca, Error> {
    let (key, mut params) = (new_key()?, CertificateParams::default());
    params.distinguished_name.push(DnType::CommonName, format!("{CA_NAME_PREFIX}{id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(Ca { id, certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem().into() })
}

fn named(names: Names) -> Result<CertificateParams, Error> {
    let uris = names.uris.into_iter().map(|it| it.try_into().map(SanType::URI));
    let hosts = names.hosts.into_iter().map(|it| it.try_into().map(SanType::DnsName));
    let addresses = names.addresses.into_iter().map(|it| Ok(SanType::IpAddress(it)));
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "auto_encrypt client");
    params.subject_alt_names = uris.chain(hosts).chain(addresses).collect::<Result<_, _>>()?;
    Ok(params)
}

/// A new P-256 key and its CSR.
///
/// # Errors
/// A name is not ASCII, or the system's RNG fails.
pub fn new_request(names: Names) -> Result<(KeyPair, String), Error> {
    let key = new_key()?;
    let csr = named(names)?.serialize_request(&key)?.pem()?;
    Ok((key, csr))
}

/// Verifies a CSR. Its subject, key usages and constraints are dropped.
///
/// # Errors
/// It is malformed, its signature is wrong, or it has a kind of name that is not certified.
pub fn read_request(csr: &str) -> Result<(PublicKey, Names), Error> {
    let (request, mut names) = (CertificateSigningRequestParams::from_pem(csr)?, Names::default());
    for name in request.params.subject_alt_names {
        match name {
            SanType::URI(uri) => names.uris.push(uri.as_str().to_owned()),
            SanType::DnsName(host) => names.hosts.push(host.as_str().to_owned()),
            SanType::IpAddress(address) => names.addresses.push(address),
            _ => return Err(Error::InvalidNameType),
        }
    }
    Ok((request.public_key, names))
}

/// Issues a client's certificate, in PEM.
///
/// # Errors
/// The stored CA cannot be used.
pub fn sign(
    ca: &Ca,
    key: &PublicKey,
    names: Names,
    serial: [u8; 16],
    now: SystemTime,
) -> Result<String, Error> {
    let issuer = Issuer::from_ca_cert_pem(&ca.certificate, KeyPair::from_pem(ca.key.expose())?)?;
    let (mut params, from) = (named(names)?, now - CLOCK_SKEW);
    (params.not_before, params.not_after) = (from.into(), (from + LIFETIME).into());
    params.serial_number = Some(serial.to_vec().into());
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // The client also serves HTTPS with it.
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params.signed_by(key, &issuer)?.pem())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_of_p256_which_every_tls_client_offers() {
        let (client, _) = new_request(Names::default()).expect("valid");
        let ca = KeyPair::from_pem(new_ca(Uuid::nil()).expect("valid").key.expose());
        for key in [client, ca.expect("valid")] {
            assert_eq!(key.algorithm(), &PKCS_ECDSA_P256_SHA256);
        }
    }

    #[test]
    fn a_csr_chooses_neither_subject_nor_usage() {
        let mut params = CertificateParams::new(["a".to_owned()]).expect("valid");
        params.distinguished_name.push(DnType::CommonName, "server.dc1.consul");
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let csr = params
            .serialize_request(&KeyPair::generate().expect("valid"))
            .expect("valid")
            .pem()
            .expect("valid");
        let ((key, names), ca) =
            (read_request(&csr).expect("valid"), new_ca(Uuid::nil()).expect("valid"));
        let chain = sign(&ca, &key, names, [1; 16], SystemTime::now()).expect("valid");
        let (_, pem) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).expect("valid");
        let signed = pem.parse_x509().expect("valid");
        assert_eq!(signed.subject().to_string(), "CN=auto_encrypt client");
        assert!(
            !signed.is_ca()
                && !signed.key_usage().expect("valid").expect("valid").value.key_cert_sign()
        );
        assert!(!format!("{ca:?}").contains("PRIVATE"));
    }
}
