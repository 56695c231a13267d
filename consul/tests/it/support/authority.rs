//! A certificate authority for tests.

use std::fs;
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use serde_json::json;

use crate::support::agent::Agent;

/// The name in server certificates.
pub(crate) const SERVER: &str = "server.dc1.consul";

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

fn subject(params: &mut CertificateParams, name: &str) {
    params.distinguished_name.push(DnType::CommonName, name);
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        subject(&mut params, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        Self(CertifiedIssuer::self_signed(params, key).expect("a certificate"))
    }

    /// Writes `ca.pem`, and `cert.pem` and `key.pem` for these names. The certificate expires on January 1 of `year`.
    pub(crate) fn issue(&self, dir: &Path, names: &[&str], year: i32) {
        let all: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(all).expect("names");
        subject(&mut params, names[0]);
        params.not_after = date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.0).expect("a certificate");
        let files = [
            ("ca.pem", self.0.pem()),
            ("cert.pem", certificate.pem()),
            ("key.pem", key.serialize_pem()),
        ];
        files.iter().for_each(|(file, text)| fs::write(dir.join(file), text).expect("a file"));
    }

    /// Issues a certificate for `name` and the agent's address. It takes effect at the next start or reload.
    pub(crate) fn certify(&self, agent: &mut Agent, name: &str) {
        self.issue(agent.dir.path(), &[name, &agent.ip.to_string()], 2100);
        for (key, file) in
            [("ca_file", "ca.pem"), ("cert_file", "cert.pem"), ("key_file", "key.pem")]
        {
            agent.config[key] = json!(agent.dir.path().join(file));
        }
    }
}
