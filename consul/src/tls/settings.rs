//! Builds the rustls configurations from the agent's configuration.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, Error, ServerConfig, SupportedProtocolVersion};
use uwasa_consul_core::doctor::{Certificate, CertificateKind};

use super::client::{ClientOptions, TlsClient};
use super::credentials::{Credentials, Withheld};
use super::error::SettingError;
use super::expiry::{Certificates, Usage};
use super::flaws::PeerChecks;
use super::issued::{Issued, refuse_as_server, without_clients_ca};
use super::peer::{Handshake, Peer, Role};
use super::verify::{ServerVerifier, client_verifier};
use super::{TlsError, provider_with};
use crate::config::{self, Config, PortTls, Warning};

/// The TLS settings of all connections. The default is no TLS.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// For outgoing RPC connections, if they use TLS.
    pub(crate) outgoing: Option<Arc<ClientConfig>>,
    /// For incoming RPC connections, if this server has a certificate.
    pub(crate) incoming: Option<Arc<ServerConfig>>,
    /// For the HTTPS listener.
    pub(crate) https: Option<Arc<ServerConfig>>,
    /// The requirements for clients of the server port, and of HTTPS.
    rpc_clients: ClientPolicy,
    https_clients: ClientPolicy,
    /// Checks the certificates of the servers that this agent calls.
    servers: Option<Arc<ServerVerifier>>,
    /// Checks those of the servers that call this agent. Unlike `rpc_clients`, it never trusts the CA of `auto_encrypt`.
    calling_servers: Option<Arc<dyn ClientCertVerifier>>,
    /// The name that the certificates of this datacenter's servers must have, and its parts.
    server: Option<ServerName<'static>>,
    datacenter: String,
    domain: String,
    /// Whether the configuration asks for that name. Otherwise a client with `auto_encrypt` follows its servers.
    is_name_configured: bool,
    /// The TLS clients of checks and watches, with and without verification.
    client: Arc<TlsClient>,
    insecure_client: Arc<TlsClient>,
    pub(crate) certificates: Arc<Certificates>,
    /// For callers that ask this server for a certificate.
    pub(crate) anonymous: Option<Arc<ServerConfig>>,
    /// Whether this client asks for one, and has none to present yet.
    pub(crate) awaits_certificate: bool,
    /// What the files hold, which [`Self::with`] adds to.
    rpc_files: Credentials,
    https_files: Credentials,
    pub(super) automatic: Automatic,
}

/// What `auto_encrypt` adds to the files. It outlives a reload.
#[derive(Clone, Debug, Default)]
pub(super) struct Automatic {
    /// On a client.
    pub(super) issued: Option<Issued>,
    /// On a server. It is trusted only for clients of the server port.
    pub(super) ca: Option<CertificateDer<'static>>,
}

/// What a port requires of its clients.
#[derive(Clone, Debug, Default)]
struct ClientPolicy {
    /// Checks their certificates, if they must show one.
    verifier: Option<Arc<dyn ClientCertVerifier>>,
    tls13_only: bool,
    cipher_suites: String,
    curves: String,
}

fn have_same_files(one: &PortTls, other: &PortTls) -> bool {
    let [one, other] =
        [one, other].map(|port| [&port.ca_file, &port.ca_path, &port.cert_file, &port.key_file]);
    one == other
}

impl ClientPolicy {
    fn new(port: &PortTls, credentials: &Credentials) -> Result<Self, TlsError> {
        let trusted = credentials.authorities.clone().filter(|_| port.verify_incoming.is_some());
        Ok(Self {
            verifier: trusted.map(client_verifier).transpose()?,
            tls13_only: port.tls13_only(),
            cipher_suites: port.cipher_suites.1.clone(),
            curves: port.curves.1.clone(),
        })
    }

    fn serve(&self, own: CertifiedKey) -> Result<Arc<ServerConfig>, Error> {
        let builder = ServerConfig::builder_with_provider(Arc::new(provider_with(
            &self.cipher_suites,
            &self.curves,
        )));
        let builder = builder.with_protocol_versions(&versions(self.tls13_only))?;
        let builder = match &self.verifier {
            Some(verifier) => builder.with_client_cert_verifier(Arc::clone(verifier)),
            None => builder.with_no_client_auth(),
        };
        Ok(Arc::new(builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)))))
    }

    fn serve_https(&self, own: CertifiedKey) -> Result<Arc<ServerConfig>, Error> {
        let mut config = self.serve(own)?;
        // A client that offers protocols, and none of these, fails its handshake.
        Arc::make_mut(&mut config).alpn_protocols =
            ["h2", "http/1.1", "http/1.0"].map(Vec::from).into();
        Ok(config)
    }

    fn are_met_by(&self, handshake: &Handshake) -> bool {
        let is_trusted = self.verifier.as_ref().is_none_or(|verifier| {
            handshake.chain.split_first().is_some_and(|(first, others)| {
                verifier.verify_client_cert(first, others, handshake.at).is_ok()
            })
        });
        is_trusted && (handshake.is_tls13 || !self.tls13_only)
    }
}

impl Settings {
    /// Reads the files that the configuration names.
    ///
    /// # Errors
    /// All problems found.
    pub(crate) fn read(config: &Config) -> Result<Self, TlsError> {
        Self::default().reload(config)
    }

    /// Reads the settings that replace these.
    ///
    /// # Errors
    /// All problems found.
    pub(crate) fn reload(&self, config: &Config) -> Result<Self, TlsError> {
        let mut problems: Vec<SettingError> =
            config::tls_conflicts(config).into_iter().map(Into::into).collect();
        let (rpc, https) = (&config.rpc_tls, &config.https_tls);
        let rpc_files = Credentials::read(rpc, &self.certificates, &mut problems);
        let https_files = if have_same_files(https, rpc) {
            rpc_files.clone()
        } else {
            Credentials::read(https, &self.certificates, &mut problems)
        };
        problems.extend(server_name(config).err());
        if !problems.is_empty() {
            return Err(TlsError::Settings(problems));
        }
        Self::build(config, rpc_files, https_files)
    }

    /// The settings after an automatic reload, which only adds CAs and renews certificates. A file that cannot be used holds back no
    /// other. `config` is the configuration of these settings, and gets the paths of the pairs that load. `new` is that of the files,
    /// if they are valid.
    ///
    /// # Errors
    /// rustls refuses the result.
    pub(crate) fn renew(
        &self,
        config: &mut Config,
        new: Option<&Config>,
        withheld: &mut Withheld,
    ) -> Result<Self, TlsError> {
        let waiting = new.into_iter().flat_map(|new| config.waiting_tls_keys(new));
        withheld.warnings.extend(waiting.map(|key| Warning::NeedsReload { key }));
        let named_rpc = new.map(|new| &new.rpc_tls);
        let named_https = new.map(|new| config.offered_https(new));
        let is_shared = have_same_files(&config.https_tls, &config.rpc_tls)
            && named_rpc
                .zip(named_https.as_ref())
                .is_none_or(|(rpc, https)| have_same_files(rpc, https))
            && self.https_files.is_like(&self.rpc_files);
        let checks = self.peer_checks(config);
        let rpc_files = self.rpc_files.renew(&mut config.rpc_tls, named_rpc, checks, withheld);
        let https_files = if is_shared {
            config.https_tls.take_pair_paths(&config.rpc_tls);
            rpc_files.clone()
        } else {
            // The callers of HTTPS have CAs of their own.
            let checks = PeerChecks::default();
            self.https_files.renew(&mut config.https_tls, named_https.as_ref(), checks, withheld)
        };
        withheld.warnings.dedup();
        Self::build(config, rpc_files, https_files)
    }

    /// What the peers of the server port check, as far as this agent's own configuration tells.
    fn peer_checks(&self, config: &Config) -> PeerChecks<'_> {
        let rpc = &config.rpc_tls;
        let switches = [rpc.verify_incoming, rpc.verify_outgoing, rpc.verify_server_hostname];
        let is_verified = switches.iter().any(Option::is_some) || config.issues_certificates();
        if config.server {
            let as_client = rpc.verify_incoming.is_some();
            PeerChecks { as_server: is_verified, as_client, name: self.server.as_ref() }
        } else {
            // Servers often have `verify_incoming` while their clients do not.
            PeerChecks { as_client: is_verified, ..PeerChecks::default() }
        }
    }

    /// Whether both have the same certificates and CAs.
    pub(crate) fn has_files_of(&self, other: &Self) -> bool {
        self.rpc_files.is_like(&other.rpc_files) && self.https_files.is_like(&other.https_files)
    }

    fn build(
        config: &Config,
        rpc_credentials: Credentials,
        https_credentials: Credentials,
    ) -> Result<Self, TlsError> {
        let (rpc, https) = (&config.rpc_tls, &config.https_tls);
        let server = server_name(config).map_err(|error| TlsError::Settings(vec![error]))?;
        let mut certificates = rpc_credentials.used.clone();
        certificates.adopt(&https_credentials.used, |_, _| true);
        let rpc_clients = ClientPolicy::new(rpc, &rpc_credentials)?;
        let https_clients = ClientPolicy::new(https, &https_credentials)?;
        let Credentials { authorities, own, .. } = rpc_credentials.clone();
        let anyone = ClientPolicy { verifier: None, ..rpc_clients.clone() };
        let anonymous = own.clone().filter(|_| config.server).map(|own| anyone.serve(own));
        let incoming = own.clone().filter(|_| config.server).map(|own| rpc_clients.serve(own));
        let dials_with_tls = server.is_some() || rpc.verify_outgoing.is_some();
        let authorities = authorities.map(without_clients_ca);
        let calling_servers = authorities.clone().filter(|it| config.server && !it.is_empty());
        let servers = authorities.filter(|_| dials_with_tls);
        let servers = servers.map(|known| Arc::new(ServerVerifier::new(known, server.clone())));
        let outgoing = servers.clone().map(|check| {
            let mut config = client_config(
                &versions(rpc.tls13_only()),
                provider_with(&rpc.cipher_suites.1, &rpc.curves.1),
                check,
                own,
            )?;
            // Connections are long-lived, and each must present its certificates, so resumption is off.
            config.resumption = Resumption::disabled();
            Ok::<_, Error>(Arc::new(config))
        });
        Ok(Self {
            outgoing: outgoing.transpose()?,
            incoming: incoming.transpose()?,
            anonymous: anonymous.transpose()?,
            awaits_certificate: config.requests_certificate() && rpc_credentials.own.is_none(),
            automatic: Automatic::default(),
            https: https_credentials
                .own
                .clone()
                .map(|own| https_clients.serve_https(own))
                .transpose()?,
            rpc_clients,
            https_clients,
            servers,
            calling_servers: calling_servers.map(client_verifier).transpose()?,
            is_name_configured: server.is_some(),
            server,
            datacenter: config.datacenter.clone(),
            domain: config.dns.domain.clone(),
            client: TlsClient::new(client(config, &rpc_credentials, false)).into(),
            insecure_client: TlsClient::new(client(config, &rpc_credentials, true)).into(),
            certificates: certificates.into(),
            rpc_files: rpc_credentials,
            https_files: https_credentials,
        })
    }

    /// The same with this part of `auto_encrypt`. As in Consul, its certificate wins over `cert_file` for RPC, but not for HTTPS.
    pub(super) fn with(&self, automatic: Automatic) -> Result<Self, TlsError> {
        let mut next = self.clone();
        if let Some(Issued { own, verifies_server_name, .. }) = &automatic.issued {
            next.awaits_certificate = false;
            if !self.is_name_configured {
                let server = (*verifies_server_name == Some(true))
                    .then(|| name(&self.datacenter, &self.domain));
                next.server = server.transpose().map_err(|it| TlsError::Settings(vec![it]))?;
                next.servers =
                    self.servers.as_ref().map(|it| it.for_name(next.server.clone()).into());
            }
            if let Some(outgoing) = &mut next.outgoing {
                Arc::make_mut(outgoing).client_auth_cert_resolver =
                    Arc::new(SingleCertAndKey::from(own.clone()));
            }
            if self.https_files.own.is_none() {
                next.https = Some(self.https_clients.serve_https(own.clone())?);
            }
        }
        if automatic.ca != self.automatic.ca
            && self.verifies()
            && let Credentials { authorities: Some(mut known), own: Some(own), .. } =
                self.rpc_files.clone()
        {
            automatic.ca.iter().try_for_each(|ca| known.add(ca.clone()))?;
            next.rpc_clients.verifier = Some(client_verifier(known)?);
            next.incoming = Some(next.rpc_clients.serve(own)?);
        }
        Ok(Self { automatic, ..next })
    }

    pub(super) fn present_file(&mut self) {
        if let Some((outgoing, own)) = self.outgoing.as_mut().zip(self.rpc_files.own.clone()) {
            Arc::make_mut(outgoing).client_auth_cert_resolver =
                Arc::new(SingleCertAndKey::from(own));
        }
    }

    pub(crate) const fn has_issued_certificate(&self) -> bool {
        self.automatic.issued.is_some()
    }

    /// The certificates of each kind that need replacing first.
    pub(crate) fn expiries(&self) -> Vec<Certificate> {
        let issued = self.automatic.issued.as_ref().map(|Issued { valid, .. }| {
            let kind = CertificateKind::Issued(valid.end.saturating_sub(valid.start).as_secs());
            Certificate { kind, expires: valid.end.as_secs(), lifetime: None }
        });
        let files = [Usage::Own, Usage::Authority].map(|it| self.certificates.most_urgent(it));
        files.into_iter().flatten().chain(issued).collect()
    }

    /// The seconds until the certificate of `auto_encrypt` expires; 0 without one.
    pub(crate) fn issued_seconds_left(&self, now: UnixTime) -> u64 {
        let expiry = self.automatic.issued.as_ref().map_or(0, |it| it.valid.end.as_secs());
        expiry.saturating_sub(now.as_secs())
    }

    /// The same for a client that has got this certificate.
    pub(crate) fn with_certificate(&self, issued: &Issued) -> Result<Self, TlsError> {
        // A server that does not tell its setting must not switch the check off during a rolling upgrade.
        let before = self.automatic.issued.as_ref().and_then(|it| it.verifies_server_name);
        let verifies_server_name = issued.verifies_server_name.or(before);
        let issued = Some(Issued { verifies_server_name, ..issued.clone() });
        self.with(Automatic { issued, ca: None })
    }

    /// Whether `verify_server_hostname` is in force.
    pub(crate) const fn verifies_server_name(&self) -> bool {
        self.server.is_some()
    }

    /// Whether clients of the server port must present a certificate.
    pub(crate) fn verifies(&self) -> bool {
        self.rpc_clients.verifier.is_some()
    }

    /// What checks the servers of another datacenter, or of this one.
    fn verifier_for(
        &self,
        foreign: Option<&str>,
    ) -> Result<Option<Arc<ServerVerifier>>, SettingError> {
        match (&self.servers, foreign.filter(|_| self.server.is_some())) {
            (Some(own), Some(datacenter)) => {
                Ok(Some(Arc::new(own.for_name(Some(name(datacenter, &self.domain)?)))))
            }
            (own, _) => Ok(own.clone()),
        }
    }

    /// The configuration for a connection to a server of another datacenter, or of this one; `None` without TLS.
    ///
    /// # Errors
    /// The datacenter makes no valid name for a certificate.
    pub(crate) fn outgoing_to(
        &self,
        foreign: Option<&str>,
    ) -> Result<Option<Arc<ClientConfig>>, TlsError> {
        let verifier =
            self.verifier_for(foreign).map_err(|error| TlsError::Settings(vec![error]))?;
        Ok(self.outgoing.as_deref().zip(verifier).map(|(config, verifier)| {
            let mut config = config.clone();
            config.dangerous().set_certificate_verifier(verifier);
            Arc::new(config)
        }))
    }

    /// Whether these settings would have accepted the connection with this peer.
    pub(super) fn admits(&self, peer: &Peer) -> bool {
        let Some(handshake) = &peer.handshake else {
            return if peer.role == Role::RpcServer {
                self.outgoing.is_none()
            } else {
                !self.verifies()
            };
        };
        let may_call = || self.incoming.is_some() && self.rpc_clients.are_met_by(handshake);
        match peer.role {
            Role::HttpsClient => self.https.is_some() && self.https_clients.are_met_by(handshake),
            Role::RpcClient => may_call(),
            Role::RaftPeer => may_call() && self.prove_server(peer, false).is_ok(),
            Role::RpcServer => self.verifier_for(peer.foreign.as_deref()).is_ok_and(|check| {
                let Some(check) = check else { return true };
                // Servers are called by address, so the check ignores the name that is passed.
                let address = ServerName::from(IpAddr::from(Ipv4Addr::UNSPECIFIED));
                let is_trusted = handshake.chain.split_first().is_some_and(|(first, others)| {
                    check.verify_server_cert(first, others, &address, &[], handshake.at).is_ok()
                });
                // One minimum version holds for both directions of the server port.
                is_trusted && (handshake.is_tls13 || !self.rpc_clients.tls13_only)
            }),
        }
    }

    /// The TLS client of checks and watches.
    pub(crate) fn client(&self, skip_verify: bool) -> &TlsClient {
        if skip_verify { &self.insecure_client } else { &self.client }
    }

    /// Checks that a caller may act as a server. One of another datacenter has only a client's rights, so it needs no server's name.
    ///
    /// # Errors
    /// Its certificate is not from a CA in `ca_file`, is from `auto_encrypt`, or lacks the name that is required.
    pub(crate) fn prove_server(&self, peer: &Peer, is_foreign: bool) -> Result<(), Error> {
        if !self.verifies() {
            return Ok(());
        }
        let handshake = peer.handshake.as_ref().ok_or(Error::NoCertificatesPresented)?;
        let (first, others) =
            handshake.chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        refuse_as_server(first)?;
        let verifier = self.calling_servers.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        verifier.verify_client_cert(first, others, handshake.at)?;
        let Some(name) = self.server.as_ref().filter(|_| !is_foreign) else { return Ok(()) };
        verify_server_name(&ParsedCertificate::try_from(first)?, name)
    }
}

/// The client options of checks and watches: the system's CAs, or with `enable_agent_tls_for_checks` the CAs and the
/// certificate that the agent has loaded.
fn client(config: &Config, files: &Credentials, skip_verify: bool) -> ClientOptions {
    let remedy =
        "install its CA on this host, or see tls_skip_verify and enable_agent_tls_for_checks";
    let options = ClientOptions { skip_verify, remedy, ..ClientOptions::default() };
    if !config.tls.for_checks {
        return options;
    }
    ClientOptions {
        authorities: files.authorities.clone(),
        own: files.own.clone(),
        tls13_only: config.rpc_tls.tls13_only(),
        ..options
    }
}

/// The name that servers must prove, if the configuration asks for that.
fn server_name(config: &Config) -> Result<Option<ServerName<'static>>, SettingError> {
    let asked = config.rpc_tls.verify_server_hostname;
    asked.map(|_| name(&config.datacenter, &config.dns.domain)).transpose()
}

/// The name in server certificates, such as `server.dc1.consul`.
fn name(datacenter: &str, domain: &str) -> Result<ServerName<'static>, SettingError> {
    let name = format!("server.{datacenter}.{}", domain.trim_matches('.'));
    ServerName::try_from(name.clone()).map_err(|_| SettingError::ServerName(name))
}

fn versions(tls13_only: bool) -> Vec<&'static SupportedProtocolVersion> {
    if tls13_only { vec![&TLS13] } else { vec![&TLS13, &TLS12] }
}

pub(super) fn client_config(
    versions: &[&'static SupportedProtocolVersion],
    provider: CryptoProvider,
    verifier: Arc<dyn ServerCertVerifier>,
    own: Option<CertifiedKey>,
) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(versions)?.dangerous();
    let builder = builder.with_custom_certificate_verifier(verifier);
    Ok(match own {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    })
}

#[cfg(test)]
mod tests;
