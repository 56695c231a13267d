#![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::time::{Duration, SystemTime};

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::*;
use crate::tls::Tls;
use crate::tls::expiry::Usage;

const ROLES: [Role; 4] = [Role::HttpsClient, Role::RpcClient, Role::RaftPeer, Role::RpcServer];
const SERVER: &str = "server.dc1.consul";

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn issue(authority: &Authority, name: &str) -> (rcgen::Certificate, KeyPair) {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new([name.to_owned()]).unwrap();
    (params.signed_by(&key, authority).unwrap(), key)
}

/// The settings of a server that trusts these CAs and has a certificate of the first.
fn settings(trusted: &[&Authority], config: Value) -> Settings {
    reload(&Settings::default(), trusted, &issue(trusted[0], SERVER), config).unwrap()
}

fn reload(
    before: &Settings,
    trusted: &[&Authority],
    (certificate, key): &(rcgen::Certificate, KeyPair),
    mut config: Value,
) -> Result<Settings, TlsError> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("ca_file", trusted.iter().map(|authority| authority.pem()).collect()),
        ("cert_file", certificate.pem()),
        ("key_file", key.serialize_pem()),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
        config[name] = json!(dir.path().join(name));
    }
    let file = dir.path().join("agent.json");
    fs::write(&file, config.to_string()).unwrap();
    let text = ["-dev".to_owned(), format!("-config-file={}", file.display())];
    before.reload(&config::load(&text).unwrap().config)
}

fn handshake(authority: &Authority, name: &str, is_tls13: bool) -> Option<Handshake> {
    Some(Handshake {
        chain: vec![issue(authority, name).0.der().clone()],
        is_tls13,
        at: UnixTime::now(),
    })
}

/// Whether each of [`ROLES`] is admitted.
fn admitted(settings: &Settings, handshake: &Option<Handshake>) -> [bool; 4] {
    ROLES.map(|role| settings.admits(&Peer { role, handshake: handshake.clone(), foreign: None }))
}

fn mutual() -> Value {
    json!({"verify_incoming": true, "verify_outgoing": true})
}

#[test]
fn peers_are_judged_by_ca_version_and_name() {
    let (old, new) = (authority("old"), authority("new"));
    let of_old = handshake(&old, SERVER, true);
    assert_eq!(admitted(&settings(&[&new, &old], mutual()), &of_old), [true; 4]);
    assert_eq!(admitted(&settings(&[&new], mutual()), &of_old), [false; 4]);
    assert_eq!(admitted(&settings(&[&new], json!({})), &of_old), [true; 4]);

    let client = handshake(&new, "client.dc1.consul", false);
    assert_eq!(admitted(&settings(&[&new], mutual()), &client), [true; 4]);
    let mut config = mutual();
    config["verify_server_hostname"] = json!(true);
    assert_eq!(admitted(&settings(&[&new], config), &client), [true, true, false, false]);
    let mut config = mutual();
    config["tls_min_version"] = json!("tls13");
    assert_eq!(admitted(&settings(&[&new], config), &client), [false; 4]);
}

#[test]
fn each_port_goes_by_its_own_block() {
    let ours = authority("ours");
    let anonymous = Some(Handshake { chain: Vec::new(), is_tls13: true, at: UnixTime::now() });
    let config = json!({"tls": {"defaults": mutual(), "https": {"verify_incoming": false}}});
    assert_eq!(admitted(&settings(&[&ours], config), &anonymous), [true, false, false, false]);
    let config = json!({"tls": {"https": {"verify_incoming": true}}});
    assert_eq!(admitted(&settings(&[&ours], config), &anonymous), [false, true, true, true]);
}

#[tokio::test]
async fn a_plain_connection_ends_when_a_reload_asks_for_tls() {
    let ours = authority("ours");
    for peer in [Peer::rpc_client(None), Peer::rpc_server(None, None)] {
        let tls = Tls::default();
        let began = tls.settings();
        let mut ends = pin!(tls.rejects(&began, &peer));
        tls.replace(&settings(&[&ours], json!({}))).unwrap();
        assert!(timeout(Duration::ZERO, ends.as_mut()).await.is_err());
        tls.replace(&settings(&[&ours], mutual())).unwrap();
        ends.await;
    }
}

#[test]
fn a_ca_rotation_after_the_expiry_keeps_connections_until_its_last_step() {
    let mut params = CertificateParams::new([SERVER.to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let mut of_ca = params.clone();
    of_ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let old = CertifiedIssuer::self_signed(of_ca, KeyPair::generate().unwrap()).unwrap();
    let (new, key) = (authority("new"), KeyPair::generate().unwrap());
    let (expired, fresh) = ((params.signed_by(&key, &old).unwrap(), key), issue(&new, SERVER));
    let in_2017 = UnixTime::since_unix_epoch(Duration::from_secs(1_500_000_000));
    let peer = |at| Some(Handshake { chain: vec![expired.0.der().clone()], is_tls13: true, at });

    let mut running = Settings::default();
    assert!(reload(&running, &[&old, &new], &expired, mutual()).is_err(), "it is not in use");
    Arc::get_mut(&mut running.certificates).unwrap().add(
        Usage::Authority,
        Path::new(""),
        old.der(),
    );
    Arc::get_mut(&mut running.certificates).unwrap().add(
        Usage::Own,
        Path::new(""),
        expired.0.der(),
    );
    for (trusted, own, warnings) in
        [(&[&old, &new][..], &expired, 2), (&[&old, &new], &fresh, 1), (&[&new], &fresh, 0)]
    {
        running = reload(&running, trusted, own, mutual()).unwrap();
        assert_eq!(running.certificates.warnings(UnixTime::now()).count(), warnings);
        assert_eq!(admitted(&running, &peer(in_2017)), [trusted.len() == 2; 4]);
        assert_eq!(admitted(&running, &peer(UnixTime::now())), [false; 4]);
    }
}

#[test]
fn the_clients_ca_makes_no_server_even_if_it_is_in_ca_file() {
    let (ours, clients) = (authority("ours"), authority("auto_encrypt CA 1"));
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let intermediate = CertifiedIssuer::signed_by(params, KeyPair::generate().unwrap(), &clients);
    let intermediate = intermediate.unwrap();
    let mut indirect = handshake(&intermediate, SERVER, true);
    indirect.as_mut().unwrap().chain.push(intermediate.der().clone());
    for trusted in [&[&ours][..], &[&ours, &clients]] {
        let automatic = Automatic { issued: None, ca: Some(clients.der().clone()) };
        let settings = settings(trusted, mutual()).with(automatic).unwrap();
        assert_eq!(admitted(&settings, &handshake(&ours, SERVER, true)), [true; 4]);
        for handshake in [handshake(&clients, SERVER, true), indirect.clone()] {
            assert_eq!(admitted(&settings, &handshake), [trusted.len() == 2, true, false, false]);
            let foreign = Peer { role: Role::RpcClient, handshake, foreign: None };
            assert!(settings.prove_server(&foreign, true).is_err());
        }
    }
}

#[test]
fn a_client_takes_over_the_hostname_check_and_keeps_it_over_a_reload_and_under_an_older_server() {
    let ours = authority("ours");
    let (certificate, key) = issue(&ours, "localhost");
    let impostor = Peer {
        role: Role::RpcServer,
        handshake: handshake(&ours, "client.dc1.consul", true),
        foreign: None,
    };
    for is_configured in [false, true] {
        let config = json!({"verify_outgoing": true, "verify_server_hostname": is_configured});
        let tls = Tls::new(settings(&[&ours], config.clone()));
        for (told, is_checked) in
            [(None, false), (Some(true), true), (None, true), (Some(false), false)]
        {
            tls.present(&Issued::new(&certificate.pem(), &key, told).unwrap()).unwrap();
            assert_eq!(tls.settings().admits(&impostor), !(is_checked || is_configured));
            tls.replace(&settings(&[&ours], config.clone())).unwrap();
            assert_eq!(tls.settings().admits(&impostor), !(is_checked || is_configured));
        }
    }
}

#[test]
fn a_slow_clock_drops_neither_a_new_ca_nor_a_new_certificate() {
    let starting_in = |minutes: u64| {
        let mut params = CertificateParams::new([SERVER.to_owned()]).unwrap();
        params.not_before = (SystemTime::now() + Duration::from_secs(60 * minutes)).into();
        params
    };
    let mut params = starting_in(10);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let new = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let load = |minutes| {
        let key = KeyPair::generate().unwrap();
        let own = (starting_in(minutes).signed_by(&key, &new).unwrap(), key);
        reload(&Settings::default(), &[&authority("old"), &new], &own, mutual())
    };
    assert_eq!(admitted(&load(10).unwrap(), &handshake(&new, SERVER, true)), [true; 4]);
    assert!(load(120).unwrap_err().to_string().contains("set this host's clock"));
}

#[test]
fn an_expired_ca_is_skipped_with_a_warning() {
    let mut params = CertificateParams::default();
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let old = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let settings = settings(&[&authority("new"), &old], mutual());
    assert_eq!(admitted(&settings, &handshake(&old, SERVER, true)), [false; 4]);
    assert!(settings.certificates.warnings(UnixTime::now()).any(|it| it.contains("not trusted")));
}

/// The files of a server, and its settings across automatic reloads.
struct Renewing {
    dir: tempfile::TempDir,
    in_force: Config,
    settings: Settings,
}

impl Renewing {
    fn config(dir: &Path, config: &Value) -> Config {
        let (file, root) = (dir.join("agent.json"), dir.display().to_string());
        fs::write(&file, config.to_string().replace("DIR", &root.replace('\\', "/"))).unwrap();
        let words = ["-dev".to_owned(), format!("-config-file={}", file.display())];
        config::load(&words).unwrap().config
    }

    /// Begins with `ca/a.pem`, and with the pairs `rpc` and `https`.
    fn new(authority: &Authority, config: &Value) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("ca")).unwrap();
        fs::write(dir.path().join("ca/a.pem"), authority.pem()).unwrap();
        for pair in ["rpc", "https"] {
            write_pair(dir.path(), pair, authority, SERVER);
        }
        let in_force = Self::config(dir.path(), config);
        Self { settings: Settings::read(&in_force).unwrap(), in_force, dir }
    }

    /// Returns what the reload logs.
    fn renew(&mut self, config: &Value) -> String {
        let new = Self::config(self.dir.path(), config);
        let mut withheld = Withheld::default();
        self.settings = self.settings.renew(&mut self.in_force, Some(&new), &mut withheld).unwrap();
        let warnings = Vec::from_iter(withheld.warnings.iter().map(ToString::to_string));
        let faults = Vec::from_iter(withheld.faults.iter().map(ToString::to_string));
        [warnings, faults].concat().join("|")
    }

    /// Writes the pair `rpc` with a server's name. Without an authority, it signs itself.
    fn write(
        &self,
        authority: Option<&Authority>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> CertificateDer<'static> {
        let mut params = CertificateParams::new([SERVER.to_owned()]).unwrap();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = match authority {
            Some(authority) => params.signed_by(&key, authority).unwrap(),
            None => params.self_signed(&key).unwrap(),
        };
        fs::write(self.dir.path().join("rpc.pem"), certificate.pem()).unwrap();
        fs::write(self.dir.path().join("rpc.key"), key.serialize_pem()).unwrap();
        certificate.der().clone()
    }

    fn rpc_certificate(&self) -> CertificateDer<'static> {
        self.settings.rpc_files.own.as_ref().unwrap().cert[0].clone()
    }
}

fn write_pair(
    dir: &Path,
    pair: &str,
    authority: &Authority,
    name: &str,
) -> CertificateDer<'static> {
    let (certificate, key) = issue(authority, name);
    fs::write(dir.join(format!("{pair}.pem")), certificate.pem()).unwrap();
    fs::write(dir.join(format!("{pair}.key")), key.serialize_pem()).unwrap();
    certificate.der().clone()
}

/// Each port has a certificate of its own. The server port has `ca_file`, and HTTPS has `ca_path`.
fn two_ports() -> Value {
    json!({"tls": {
        "defaults": {
            "verify_incoming": true, "verify_outgoing": true, "verify_server_hostname": true,
            "ca_file": "DIR/ca/a.pem", "cert_file": "DIR/rpc.pem", "key_file": "DIR/rpc.key",
        },
        "https": {"ca_path": "DIR/ca", "cert_file": "DIR/https.pem", "key_file": "DIR/https.key"},
    }})
}

#[test]
fn an_automatic_reload_adds_authorities_and_only_an_operator_removes_them() {
    let (old, new) = (authority("old"), authority("new"));
    let peers = [&old, &new].map(|authority| handshake(authority, SERVER, true));
    let mut agent = Renewing::new(&old, &two_ports());
    let file = agent.dir.path().join("ca/a.pem");
    for (content, line) in [
        (new.pem(), "tls.https.ca_path no longer has a CA"),
        (String::new(), "tls.defaults.ca_file: the file has no certificate"),
        (new.pem(), "tls.defaults.ca_file no longer has a CA"),
    ] {
        fs::write(&file, content).unwrap();
        let log = agent.renew(&two_ports());
        assert!(log.contains(line), "{log}");
        assert_eq!(peers.each_ref().map(|peer| admitted(&agent.settings, peer)), [[true; 4]; 2]);
    }
    let reloaded = agent.settings.reload(&agent.in_force).unwrap();
    assert_eq!(peers.each_ref().map(|peer| admitted(&reloaded, peer)), [[false; 4], [true; 4]]);
}

#[test]
fn an_automatic_reload_keeps_the_other_settings_that_could_cut_peers_off() {
    let ours = authority("ours");
    let mut agent = Renewing::new(&ours, &two_ports());
    let mut config = two_ports();
    config["tls"]["defaults"]["tls_min_version"] = json!("tls13");
    config["tls"]["https"] = Value::Null;
    config["domain"] = json!("other");
    config["datacenter"] = json!("dc2");
    let before = agent.settings.clone();
    let log = agent.renew(&config);
    for key in ["tls.defaults.tls_min_version", "tls.https.cert_file", "the domain"] {
        assert!(log.contains(key), "{log}");
    }
    assert_eq!(admitted(&agent.settings, &handshake(&ours, SERVER, false)), [true; 4]);
    assert!(agent.settings.has_files_of(&before));
}

#[test]
fn an_automatic_reload_holds_back_only_a_certificate_that_peers_would_refuse() {
    let (old, new) = (authority("old"), authority("new"));
    let mut agent = Renewing::new(&old, &two_ports());
    let (dir, first) = (agent.dir.path().to_owned(), agent.rpc_certificate());
    write_pair(&dir, "rpc", &old, "client.dc1.consul");
    assert!(agent.renew(&two_ports()).contains("lacks the name"));
    let renewed = write_pair(&dir, "rpc", &new, SERVER);
    assert!(agent.renew(&two_ports()).contains("from no CA that this agent trusts"));
    assert_eq!(agent.rpc_certificate(), first);
    fs::write(dir.join("ca/a.pem"), old.pem() + &new.pem()).unwrap();
    fs::write(dir.join("https.key"), "").unwrap();
    assert_eq!(agent.renew(&two_ports()), "tls.https.key_file: the file has no key");
    assert_eq!(agent.rpc_certificate(), renewed);
    assert!(agent.settings.https.is_some());
}

#[test]
fn any_new_verification_error_holds_a_certificate_back() {
    let (ours, foreign) = (authority("ours"), authority("foreign"));
    let mut agent = Renewing::new(&ours, &two_ports());
    let first = agent.rpc_certificate();
    agent.write(None, |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    assert!(agent.renew(&two_ports()).contains("fails verification"));
    for (issuer, usage) in [(&foreign, ClientAuth), (&ours, ClientAuth), (&ours, ServerAuth)] {
        agent.write(Some(issuer), |params| params.extended_key_usages = vec![usage]);
        assert!(agent.renew(&two_ports()).contains("lacks an extended key usage"));
    }
    assert_eq!(agent.rpc_certificate(), first);
}

#[test]
fn a_certificate_needs_only_the_usages_of_its_role() {
    let ours = authority("ours");
    for (is_server, usage) in [(true, ServerAuth), (false, ClientAuth)] {
        let mut config = two_ports();
        config["tls"]["defaults"]["verify_incoming"] = json!(false);
        let mut agent = Renewing::new(&ours, &config);
        agent.in_force.server = is_server;
        let renewed = agent.write(Some(&ours), |params| params.extended_key_usages = vec![usage]);
        assert_eq!(agent.renew(&config), "");
        assert_eq!(agent.rpc_certificate(), renewed);
    }
}

#[test]
fn a_certificate_that_is_not_valid_yet_is_tried_again_at_its_start() {
    let ours = authority("ours");
    let mut agent = Renewing::new(&ours, &two_ports());
    let named = agent.in_force.clone();
    for (ahead, new) in [(600, Some(&named)), (7_200, Some(&named)), (600, None)] {
        let start = Duration::from_secs(UnixTime::now().as_secs() + ahead);
        agent.write(Some(&ours), |params| {
            params.not_before = (SystemTime::UNIX_EPOCH + start).into()
        });
        let mut withheld = Withheld::default();
        let next = agent.settings.renew(&mut agent.in_force, new, &mut withheld).unwrap();
        assert!(next.has_files_of(&agent.settings));
        assert_eq!(withheld.starts, [UnixTime::since_unix_epoch(start)]);
    }
}

#[test]
fn the_expiry_of_the_present_certificate_does_not_hide_that_it_has_the_same_flaw() {
    let (ours, foreign) = (authority("ours"), authority("foreign"));
    let mut agent = Renewing::new(&ours, &two_ports());
    let expired =
        agent.write(Some(&foreign), |params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
    agent.settings.rpc_files.own.as_mut().unwrap().cert = vec![expired];
    for _ in 0..2 {
        let renewed = agent.write(Some(&foreign), |_| {});
        assert_eq!(agent.renew(&two_ports()), "");
        assert_eq!(agent.rpc_certificate(), renewed);
    }
}

#[test]
fn a_certificate_loads_at_new_paths_under_a_less_specific_key() {
    let ours = authority("ours");
    let pair = |name: &str| json!({"cert_file": format!("DIR/{name}.pem"), "key_file": format!("DIR/{name}.key")});
    let config = json!({"tls": {"https": pair("https"), "internal_rpc": pair("rpc")}});
    let mut agent = Renewing::new(&ours, &config);
    for name in ["second", "third"] {
        let renewed = write_pair(agent.dir.path(), name, &ours, SERVER);
        assert_eq!(agent.renew(&json!({"tls": {"defaults": pair(name)}})), "");
        assert_eq!(agent.rpc_certificate(), renewed);
        assert!(agent.settings.https_files.is_like(&agent.settings.rpc_files));
    }
}

#[test]
fn a_path_that_has_failed_to_load_does_not_come_into_force() {
    let ours = authority("ours");
    let mut agent = Renewing::new(&ours, &two_ports());
    for (path, line) in [
        (json!("DIR/typo.pem"), "tls.defaults.cert_file: the file does not exist"),
        (
            Value::Null,
            "tls.defaults.cert_file has changed, but takes effect only after `consul reload` or SIGHUP",
        ),
    ] {
        let mut config = two_ports();
        config["tls"]["defaults"]["cert_file"] = path;
        let renewed = agent.write(Some(&ours), |_| {});
        assert_eq!(agent.renew(&config), line);
        assert_eq!(agent.rpc_certificate(), renewed);
    }
}
