//! `tls`: a certificate authority, and certificates for agents.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints,
};
use uwasa_agent::file::read_text;
use uwasa_agent::go::errors::os_text;
use uwasa_platform_runtime::files;

use super::call::{Call, CommandResult};
use super::say;
use crate::{rng, tls};

/// Modes of files: certificates are for everybody, keys for their owner.
const PUBLIC: u32 = 0o644;
const SECRET: u32 = 0o600;
/// The longest validity of a certificate, in days.
const DAYS_MAX: i64 = 36_500;
const DAY: Duration = Duration::from_secs(24 * 3_600);

const WARNING: &str = "==> WARNING: Server Certificates grants authority to become a
    server and access all state in the cluster including root keys
    and all ACL tokens. Do not distribute them to production hosts
    that are not server nodes. Store them as securely as CA keys.";

/// Why a CA or a certificate is not created.
#[derive(Debug, thiserror::Error)]
pub(super) enum CertificateError {
    #[error("Please provide either -server, -client, or -cli")]
    Kind,
    #[error("-days cannot be {0}: use 1 to {DAYS_MAX}")]
    Days(i64),
    #[error("-additional-ipaddress: \"{0}\" is not an IP address")]
    Address(String),
    #[error(
        "-additional-name-constraint needs -name-constraint: without it the CA may sign any name"
    )]
    ConstraintsOff,
    #[error("{path} already exists.")]
    Exists { path: String },
    #[error("all numbered file names are taken: use another directory")]
    NoFreeName,
    #[error("Error reading {what}: open {path}: {}", os_text(error))]
    Read { what: &'static str, path: String, error: io::Error },
    #[error("cannot write {path}: {}", os_text(error))]
    Write { path: String, error: io::Error },
    #[error(transparent)]
    Authority(tls::TlsError),
    #[error("cannot create the certificate: {0}")]
    Generate(rcgen::Error),
}

/// Writes a file that does not exist yet.
fn write(path: &str, text: &str, mode: u32) -> Result<(), CertificateError> {
    let file = files::open(OpenOptions::new().write(true).create_new(true), path.as_ref(), mode);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| CertificateError::Write { path: path.to_owned(), error })?;
    say(&format!("==> Saved {path}"));
    Ok(())
}

/// Makes a certificate valid from now for `-days` days.
fn set_validity(
    params: &mut CertificateParams,
    call: &Call,
    default: i64,
) -> Result<(), CertificateError> {
    let days = call.number("days").unwrap_or(default);
    let whole = u32::try_from(days).ok().filter(|_| (1..=DAYS_MAX).contains(&days));
    let whole = whole.ok_or(CertificateError::Days(days))?;
    let now = SystemTime::now();
    (params.not_before, params.not_after) = (now.into(), (now + whole * DAY).into());
    Ok(())
}

fn subject(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

pub(super) fn authority(call: &Call) -> CommandResult {
    let domain = call.text("domain");
    let files = [format!("{domain}-agent-ca.pem"), format!("{domain}-agent-ca-key.pem")];
    if let Some(file) = files.iter().find(|file| Path::new(file).exists()) {
        return Err(CertificateError::Exists { path: file.clone() }.into());
    }
    if call.has("additional-name-constraint") && !call.is("name-constraint") {
        return Err(CertificateError::ConstraintsOff.into());
    }
    let mut params = CertificateParams::default();
    set_validity(&mut params, call, 1_825)?;
    // The random number keeps the subjects of two CAs distinct.
    params.distinguished_name = subject(&format!("Consul Agent CA {}", rng::id().as_u128()));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyCertSign,
        KeyUsagePurpose::CrlSign,
    ];
    if call.is("name-constraint") {
        let names =
            call.list("additional-name-constraint").into_iter().chain([domain, "localhost"]);
        let permitted_subtrees =
            names.map(|name| GeneralSubtree::DnsName(name.to_owned())).collect();
        params.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    }
    let (key, key_text) = tls::new_key().map_err(CertificateError::Generate)?;
    let certificate = params.self_signed(&key).map_err(CertificateError::Generate)?;
    write(&files[0], &certificate.pem(), PUBLIC)?;
    write(&files[1], &key_text, SECRET)?;
    Ok(0)
}

/// The kind of certificate; exactly one must be requested.
fn kind(call: &Call) -> Result<&'static str, CertificateError> {
    let mut asked = ["server", "client", "cli"].into_iter().filter(|kind| call.is(kind));
    match (asked.next(), asked.next()) {
        (Some(kind), None) => Ok(kind),
        _ => Err(CertificateError::Kind),
    }
}

/// All names and addresses of a certificate, and its primary name.
fn names(call: &Call, kind: &str) -> Result<(Vec<String>, String), CertificateError> {
    let own = format!("{kind}.{}.{}", call.text("dc"), call.text("domain"));
    let mut names: Vec<String> =
        call.list("additional-dnsname").into_iter().map(str::to_owned).collect();
    if kind == "server" && !call.text("node").is_empty() {
        names.push(format!("{}.{own}", call.text("node")));
    }
    names.extend([own.clone(), "localhost".to_owned()]);
    for address in call.list("additional-ipaddress") {
        let known: IpAddr =
            address.parse().map_err(|_| CertificateError::Address(address.to_owned()))?;
        names.push(known.to_string());
    }
    if kind != "cli" {
        names.push("127.0.0.1".to_owned());
    }
    Ok((names, own))
}

pub(super) fn certificate(call: &Call) -> CommandResult {
    let kind = kind(call)?;
    if kind != "server" {
        call.warn_unused(&["node"], "it needs -server");
    }
    let (dc, domain) = (call.text("dc"), call.text("domain"));
    let path = |flag: &str, end: &str| match call.text(flag) {
        "" => format!("{domain}-agent-{end}.pem"),
        path => path.to_owned(),
    };
    let (ca, ca_key) = (path("ca", "ca"), path("key", "ca-key"));
    let read = |what, path: &str| {
        let failed = |error| CertificateError::Read { what, path: path.to_owned(), error };
        read_text(Path::new(path)).map_err(|error| failed(error.into()))
    };
    let (ca_text, key_text) = (read("CA", &ca)?, read("CA key", &ca_key)?);
    if kind == "server" {
        say(WARNING);
    }
    say(&format!("==> Using {ca} and {ca_key}"));
    tls::check_pair([&("-ca", ca), &("-key", ca_key)]).map_err(CertificateError::Authority)?;
    let signing = tls::pkcs8(&key_text).map_err(CertificateError::Authority)?;
    let signing = KeyPair::try_from(signing).map_err(CertificateError::Generate)?;
    let issuer = Issuer::from_ca_cert_pem(&ca_text, signing).map_err(CertificateError::Generate)?;
    let (names, own) = names(call, kind)?;
    let mut params = CertificateParams::new(names).map_err(CertificateError::Generate)?;
    set_validity(&mut params, call, 365)?;
    params.distinguished_name = subject(&own);
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    if kind != "cli" {
        // Servers call each other, and clients may serve HTTPS.
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    }
    let (key, key_text) = tls::new_key().map_err(CertificateError::Generate)?;
    let certificate = params.signed_by(&key, &issuer).map_err(CertificateError::Generate)?;
    let files = (0..).map(|number| {
        let start = format!("{dc}-{kind}-{domain}-{number}");
        [format!("{start}.pem"), format!("{start}-key.pem")]
    });
    let free = |files: &[String; 2]| !files.iter().any(|file| Path::new(file).exists());
    let [file, key_file] = files.into_iter().find(free).ok_or(CertificateError::NoFreeName)?;
    write(&file, &certificate.pem(), PUBLIC)?;
    write(&key_file, &key_text, SECRET)?;
    Ok(0)
}
