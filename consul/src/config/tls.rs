//! The TLS settings of each port, from the `tls` block and the flat keys.

use std::collections::BTreeSet;

use rustls::NamedGroup;

use super::declare::key;
use super::{Config, RawConfig, TlsConflict};

/// A key as the user wrote it, and its value.
type Setting = (&'static str, String);

/// The TLS settings of one port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PortTls {
    pub(crate) ca_file: Setting,
    pub(crate) ca_path: Setting,
    pub(crate) cert_file: Setting,
    pub(crate) key_file: Setting,
    min_version: Setting,
    pub(crate) cipher_suites: Setting,
    pub(crate) curves: Setting,
    /// Each holds the key that switches it on.
    pub(crate) verify_incoming: Option<&'static str>,
    pub(crate) verify_outgoing: Option<&'static str>,
    pub(crate) verify_server_hostname: Option<&'static str>,
}

const TLS13: [&str; 2] = ["tls13", "TLSv1_3"];
/// Nothing older than TLS 1.2 is spoken, whichever of these is set.
const TLS12: [&str; 8] =
    ["", "tls10", "tls11", "tls12", "TLS_AUTO", "TLSv1_0", "TLSv1_1", "TLSv1_2"];

/// The key exchanges in a value of `tls_ecdh_curves` that this agent has, in their order.
pub(crate) fn offered_curves(names: &str) -> impl Iterator<Item = NamedGroup> {
    names.split(',').filter_map(|name| {
        match name.trim().to_ascii_uppercase().replace('-', "").trim_start_matches("CURVE") {
            "X25519" => Some(NamedGroup::X25519),
            "P256" | "SECP256R1" => Some(NamedGroup::secp256r1),
            "P384" | "SECP384R1" => Some(NamedGroup::secp384r1),
            _ => None,
        }
    })
}

/// How specific a key is: a flat one, one of `tls.defaults`, or one of a port's own block.
fn rank(key: &str) -> u8 {
    match key.strip_prefix("tls.") {
        None => 0,
        Some(rest) if rest.starts_with("defaults.") => 1,
        Some(_) => 2,
    }
}

impl Config {
    /// The HTTPS settings of `new` for an automatic reload. They have no pair if HTTPS would only fall back to the certificate that
    /// the server port has now: that follows the loss of a file, and the callers of HTTPS may refuse that certificate.
    pub(crate) fn offered_https(&self, new: &Self) -> PortTls {
        let mut offered = new.https_tls.clone();
        if rank(offered.cert_file.0) < rank(self.https_tls.cert_file.0)
            && offered.pair_paths() == self.rpc_tls.pair_paths()
            && offered.pair_paths() != self.https_tls.pair_paths()
        {
            offered.cert_file.1.clear();
            offered.key_file.1.clear();
        }
        offered
    }

    /// The keys whose change in `new` an automatic reload does not take. It takes only the paths of a certificate and its key, since
    /// any other change could cut peers off, or let strangers in after the loss of a file.
    pub(crate) fn waiting_tls_keys(&self, new: &Self) -> BTreeSet<&'static str> {
        let mut waiting = BTreeSet::from_iter(self.rpc_tls.waiting_keys(&new.rpc_tls));
        waiting.extend(self.https_tls.waiting_keys(&self.offered_https(new)));
        if self.tls.for_checks != new.tls.for_checks {
            waiting.insert(key!("enable_agent_tls_for_checks"));
        }
        // The domain is a part of the name that servers must prove.
        let proves_name = self.rpc_tls.verify_server_hostname.is_some() || self.auto_encrypt.tls;
        if proves_name && self.dns.domain != new.dns.domain {
            waiting.insert("the domain in the servers' certificates");
        }
        waiting
    }
}

impl PortTls {
    /// For port 8300, in both directions, and for checks with `enable_agent_tls_for_checks`.
    pub(super) fn rpc(raw: &RawConfig) -> Self {
        Self::read(raw, "internal_rpc", key!("verify_incoming_rpc"))
    }

    pub(super) fn https(raw: &RawConfig) -> Self {
        let https = Self::read(raw, "https", key!("verify_incoming_https"));
        Self { verify_outgoing: None, verify_server_hostname: None, ..https }
    }

    /// The port's own block wins over `tls.defaults`. A flat key supplies a file or version that both leave unset, and
    /// a flat switch that is on stays on.
    fn read(raw: &RawConfig, port: &str, own_switch: &'static str) -> Self {
        let names = |key: &str| [format!("tls.{port}.{key}"), format!("tls.defaults.{key}")];
        let of_blocks = |key: &str| {
            let found = names(key).into_iter().filter_map(|name| raw.texts.get_key_value(&*name));
            found.map(|(name, value)| (*name, value.clone())).find(|it| !it.1.is_empty())
        };
        let text =
            |key: &'static str| of_blocks(key).unwrap_or_else(|| (key, raw.text(key).to_owned()));
        let flat = |key: &'static str| raw.is(key).then_some(key);
        let switch = |key: &'static str| {
            let found = names(key).into_iter().find_map(|name| raw.switches.get_key_value(&*name));
            found.and_then(|(name, is_on)| is_on.then_some(*name)).or_else(|| flat(key))
        };
        let (mut ca_file, ca_path) = (text(key!("ca_file")), text(key!("ca_path")));
        // A directory for this port replaces a file that was named for all ports.
        if rank(ca_path.0) > rank(ca_file.0) {
            ca_file.1.clear();
        }
        Self {
            ca_file,
            ca_path,
            cert_file: text(key!("cert_file")),
            key_file: text(key!("key_file")),
            min_version: text(key!("tls_min_version")),
            cipher_suites: text(key!("tls_cipher_suites")),
            curves: of_blocks("tls_ecdh_curves").unwrap_or_default(),
            verify_incoming: switch(key!("verify_incoming")).or_else(|| flat(own_switch)),
            verify_outgoing: switch(key!("verify_outgoing"))
                .or_else(|| flat(key!("auto_encrypt.tls"))),
            verify_server_hostname: switch(key!("verify_server_hostname")),
        }
    }

    /// The files and directories that these settings name.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &String> {
        let named = [&self.ca_file, &self.ca_path, &self.cert_file, &self.key_file];
        named.into_iter().map(|(_, path)| path).filter(|path| !path.is_empty())
    }

    pub(crate) const fn ca_paths(&self) -> [&String; 2] {
        [&self.ca_file.1, &self.ca_path.1]
    }

    /// The paths of the certificate and its key.
    pub(crate) const fn pair_paths(&self) -> [&String; 2] {
        [&self.cert_file.1, &self.key_file.1]
    }

    pub(crate) const fn has_pair(&self) -> bool {
        !self.cert_file.1.is_empty() && !self.key_file.1.is_empty()
    }

    pub(crate) fn take_pair_paths(&mut self, other: &Self) {
        self.cert_file.clone_from(&other.cert_file);
        self.key_file.clone_from(&other.key_file);
    }

    /// The keys whose change in `new` an automatic reload does not take.
    fn waiting_keys(&self, new: &Self) -> Vec<&'static str> {
        let mut kept = vec![
            (&self.ca_file, &new.ca_file),
            (&self.ca_path, &new.ca_path),
            (&self.min_version, &new.min_version),
            (&self.cipher_suites, &new.cipher_suites),
            (&self.curves, &new.curves),
        ];
        if !new.has_pair() {
            kept.extend([(&self.cert_file, &new.cert_file), (&self.key_file, &new.key_file)]);
        }
        let mut waiting = Vec::new();
        for (old, new) in kept {
            if old.1 != new.1 {
                waiting.push(if rank(new.0) > rank(old.0) || old.1.is_empty() {
                    new.0
                } else {
                    old.0
                });
            }
        }
        for (old, new) in [
            (self.verify_incoming, new.verify_incoming),
            (self.verify_outgoing, new.verify_outgoing),
            (self.verify_server_hostname, new.verify_server_hostname),
        ] {
            waiting.extend(old.xor(new));
        }
        waiting
    }

    pub(crate) fn tls13_only(&self) -> bool {
        TLS13.contains(&self.min_version.1.as_str())
    }

    pub(super) fn has_certificate(&self) -> bool {
        !self.cert_file.1.is_empty() || !self.key_file.1.is_empty()
    }

    fn conflicts(&self) -> Vec<TlsConflict> {
        let mut found = Vec::new();
        if self.ca_file.1.is_empty() && self.ca_path.1.is_empty() {
            let asking = [self.verify_incoming, self.verify_outgoing, self.verify_server_hostname];
            found.extend(asking.into_iter().flatten().map(|key| TlsConflict::NoCa { key }));
        }
        found.extend(TlsConflict::of_pair(&self.cert_file, &self.key_file));
        let (key, version) = &self.min_version;
        if !self.tls13_only() && !TLS12.contains(&version.as_str()) {
            found.push(TlsConflict::Version { key, value: version.clone() });
        }
        let (key, suites) = &self.cipher_suites;
        let is_offered = |name: &str| {
            name.trim().starts_with("TLS_ECDHE_")
                && (name.contains("_GCM_") || name.contains("_CHACHA20_"))
        };
        if !suites.is_empty() && !suites.split(',').any(is_offered) {
            found.push(TlsConflict::Ciphers { key, value: suites.clone() });
        }
        let (key, curves) = &self.curves;
        if !curves.is_empty() && offered_curves(curves).next().is_none() {
            found.push(TlsConflict::Curves { key, value: curves.clone() });
        }
        found
    }
}

impl TlsConflict {
    /// The conflict if only one of a certificate and its private key is set.
    pub(crate) fn of_pair(certificate: &Setting, key: &Setting) -> Option<Self> {
        match (certificate.1.is_empty(), key.1.is_empty()) {
            (false, true) => Some(Self::HalfPair { key: certificate.0, missing: key.0 }),
            (true, false) => Some(Self::HalfPair { key: key.0, missing: certificate.0 }),
            _ => None,
        }
    }
}

/// TLS settings that do not go together, whatever their files hold.
pub(crate) fn tls_conflicts(config: &Config) -> Vec<TlsConflict> {
    let (rpc, https) = (&config.rpc_tls, &config.https_tls);
    let (mut found, mut of_https) = (rpc.conflicts(), https.conflicts());
    of_https.retain(|problem| !found.contains(problem));
    found.extend(of_https);
    if let Some(key) = rpc.verify_incoming.filter(|_| config.server && !rpc.has_certificate()) {
        found.push(TlsConflict::NoServerCertificate { key });
    }
    // Where nothing depends on it, `rules` has switched the port off.
    if config.ports.https > 0 && !https.has_certificate() && !config.requests_certificate() {
        found.push(
            https
                .verify_incoming
                .map_or(TlsConflict::NoApi, |key| TlsConflict::NoHttpsToVerify { key }),
        );
    }
    found
}
