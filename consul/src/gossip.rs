//! The gossip pools: the LAN pool of this datacenter and, on servers, the WAN pool.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

pub(crate) use uwasa_agent::agent::AgentHandle as GossipPool;
use uwasa_agent::agent::Settings;
use uwasa_agent::config::address::Endpoint;
use uwasa_agent::daemon::bind;
use uwasa_agent::driver::{FlightError, FlightSettings, Start};
use uwasa_agent::file::remove_leftovers;
use uwasa_agent::go::base64;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::{keyring_file, release};
pub(crate) use uwasa_consul_core::agent::VERSION;
use uwasa_consul_core::agent::pools::{
    self, Announcement, ServerAnnouncement, admit_to_lan, admit_to_wan,
};
use uwasa_core::config::{ConfigErrors, Identity, Options};
use uwasa_core::keyring::{Key, Keyring};
use uwasa_core::tags::Tags;
use uwasa_core::wire;

use crate::config::{Config, Warning};
use crate::storage::takeover::{recording_path, shared_files};

/// The stem of the file names of the WAN pool.
const WAN_FILE: &str = "remote";

/// Why a gossip pool cannot start. Strings are the explanations of `uwasa-agent` and `uwasa-core`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GossipError {
    #[error("encrypt has invalid key: {0}")]
    Key(String),
    #[error("{0}")]
    KeyringFile(String),
    #[error("cannot create {}: {}", path.display(), os_text(error))]
    CreateDir { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Options(#[from] ConfigErrors),
    #[error("the tags of this node are longer than {limit} bytes")]
    Tags { limit: usize },
    #[error("{0}")]
    Bind(String),
    #[error("{0}")]
    Identity(String),
    #[error(transparent)]
    Flight(#[from] FlightError),
    #[error("{}", os_text(.0))]
    Start(io::Error),
}

/// The gossip pools of this agent.
#[derive(Debug)]
pub(crate) struct GossipPools {
    /// Gossip is encrypted.
    pub(crate) encrypted: bool,
    pub(crate) lan: GossipPool,
    /// `None` on a client, with the WAN port off, and after `leave -wan`.
    wan: RwLock<Option<GossipPool>>,
    /// The keys of the WAN pool while it is left. Held while the pool stops or starts.
    pub(crate) left_wan: tokio::sync::Mutex<Option<Keyring>>,
}

impl GossipPools {
    pub(crate) fn wan(&self) -> Option<GossipPool> {
        self.wan.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_wan(&self, pool: Option<GossipPool>) {
        *self.wan.write().unwrap_or_else(PoisonError::into_inner) = pool;
    }
}

/// The node id and advertised address of this agent.
#[derive(Clone, Debug)]
pub(crate) struct NodeIdentity {
    pub(crate) id: String,
    pub(crate) address: IpAddr,
}

/// Starts gossip, and the flight recorder if there is one.
///
/// # Errors
/// An address or a file cannot be used.
pub(crate) fn start(config: &Config, identity: &NodeIdentity) -> Result<GossipPools, GossipError> {
    let keys = keys(config, "local")?;
    let encrypted = !keys.keys().is_empty();
    let lan = PoolSpec {
        name: config.node.clone(),
        port: config.ports.serf_lan,
        bind: config.addresses.serf_lan,
        advertise: None,
        file: "local",
    };
    let lan = lan.start(config, identity, config.gossip.lan_options(), keys)?;
    start_recorder(config, &lan)?;
    let wan = (config.server && config.ports.serf_wan > 0)
        .then(|| start_wan(config, identity, self::keys(config, WAN_FILE)?));
    let wan = RwLock::new(wan.transpose()?);
    Ok(GossipPools { encrypted, lan, wan, left_wan: None.into() })
}

/// Starts the flight recorder. Only a file that the operator has named can stop the start.
fn start_recorder(config: &Config, lan: &GossipPool) -> Result<(), FlightError> {
    let gossip = &config.gossip;
    let size = gossip.flight_recorder_size.into();
    if gossip.disable_flight_recorder || gossip.flight_recorder.is_empty() && config.dev {
        return Ok(());
    }
    if !gossip.flight_recorder.is_empty() {
        let settings = FlightSettings::new(&gossip.flight_recorder, size)?;
        return settings.map_or(Ok(()), |it| lan.start_recorder(&it));
    }
    let path = recording_path(&config.data_dir);
    let settings = FlightSettings::own(path.clone(), size)?;
    if let Err(error) = make_parent(&path).and_then(|()| Ok(lan.start_recorder(&settings)?)) {
        tracing::warn!(target: "agent", "the flight recorder is off until the next start: {error}");
    }
    Ok(())
}

/// Starts the WAN pool of a server.
///
/// # Errors
/// An address or a file cannot be used.
pub(crate) fn start_wan(
    config: &Config,
    identity: &NodeIdentity,
    keys: Keyring,
) -> Result<GossipPool, GossipError> {
    let wan = PoolSpec {
        name: format!("{}.{}", config.node, config.datacenter),
        port: config.ports.serf_wan,
        bind: config.addresses.serf_wan,
        advertise: config.addresses.advertise_wan,
        file: WAN_FILE,
    };
    wan.start(config, identity, config.gossip.wan_options(), keys)
}

/// A pool's keyring. The keyring file, which key rotation updates, takes precedence over `encrypt`.
fn keys(config: &Config, file: &str) -> Result<Keyring, GossipError> {
    let given = configured_key(config)?;
    let path = keyring_file(config, file);
    if let Some(path) = path.as_deref().filter(|path| path.exists()) {
        let keys = keyring_file::read(path).map_err(|why| GossipError::KeyringFile(format!("{why}: copy {} from another agent, or delete it and set encrypt to the current key", path.display())))?;
        if given.is_some_and(|given| !keys.keys().contains(&given)) {
            tracing::warn!(target: "agent", "{}", Warning::KeyringWins(path.to_owned()));
        }
        return Ok(keys);
    }
    let keys = given.map(Keyring::with_primary).unwrap_or_default();
    // A keyring file with the package's key would override a key that the user configures after the first start.
    if let Some(path) = path.filter(|_| !keys.keys().is_empty() && !config.has_package_key) {
        make_parent(&path)?;
        keyring_file::write(&path, &keys).map_err(GossipError::KeyringFile)?;
    }
    Ok(keys)
}

fn configured_key(config: &Config) -> Result<Option<Key>, GossipError> {
    let text = &config.gossip.encrypt;
    if text.is_empty() {
        return Ok(None);
    }
    let bytes = base64::decode(text).map_err(|error| GossipError::Key(error.to_string()))?;
    Key::new(&bytes).map(Some).map_err(|error| GossipError::Key(error.to_string()))
}

/// The warning that an agent would log because its LAN keyring lacks the configured key. A file that cannot be read gives none.
pub(crate) fn keyring_warning(config: &Config) -> Option<Warning> {
    let (given, path) = (configured_key(config).ok()??, keyring_file(config, "local")?);
    let keys = keyring_file::read(&path).ok()?;
    (!keys.keys().contains(&given)).then_some(Warning::KeyringWins(path))
}

/// The path of a pool's keyring file, if it is persisted.
fn keyring_file(config: &Config, file: &str) -> Option<PathBuf> {
    let is_kept = !config.data_dir.is_empty() && !config.gossip.disable_keyring_file;
    is_kept.then(|| shared_files(&config.data_dir).join("serf").join(format!("{file}.keyring")))
}

fn make_parent(file: &Path) -> Result<(), GossipError> {
    let Some(folder) = file.parent() else { return Ok(()) };
    std::fs::create_dir_all(folder)
        .map_err(|error| GossipError::CreateDir { path: folder.to_owned(), error })
}

fn tags(config: &Config, identity: &NodeIdentity, is_wan: bool) -> Tags {
    let server = config.server.then(|| ServerAnnouncement {
        bootstrap_expect: config.agent.bootstrap_expect,
        port: config.ports.server,
        wan_port: config.ports.serf_wan,
        wan_address: config.addresses.advertise_wan.filter(|ip| !is_wan && *ip != identity.address),
    });
    let (datacenter, node_id) = (&config.datacenter, &identity.id);
    pools::tags(&Announcement {
        datacenter,
        node_id,
        version: VERSION,
        release: release::NUMBER,
        server,
    })
}

/// The settings that differ between the LAN and WAN pools.
struct PoolSpec {
    name: String,
    port: u16,
    /// Its addresses, if they are not those of the agent.
    bind: Option<IpAddr>,
    advertise: Option<IpAddr>,
    /// The stem of its file names.
    file: &'static str,
}

impl PoolSpec {
    fn start(
        &self,
        config: &Config,
        identity: &NodeIdentity,
        profile: Options,
        keyring: Keyring,
    ) -> Result<GossipPool, GossipError> {
        let folder =
            (!config.data_dir.is_empty()).then(|| shared_files(&config.data_dir).join("serf"));
        let snapshot = folder.map(|folder| folder.join(format!("{}.snapshot", self.file)));
        if let Some(snapshot) = &snapshot {
            make_parent(snapshot)?;
        }
        let keyring_file = keyring_file(config, self.file);
        snapshot.iter().chain(&keyring_file).for_each(|path| remove_leftovers(path));
        let options = Options {
            keyring,
            keyring_file: keyring_file.is_some(),
            snapshot: snapshot.is_some(),
            ..profile
        };
        let (is_wan, datacenter) = (self.file == WAN_FILE, config.datacenter.clone());
        // As in Consul, a join delivers no earlier events, such as those of `consul exec`.
        let mut rules = uwasa_core::config::StateRules::default();
        rules.catch_up_events = false;
        let options = options.validate()?.with_rules(rules).with_admission(move |member| {
            let tags = wire::tags::decode(member.meta);
            let admitted = if is_wan {
                admit_to_wan(member.name, &tags)
            } else {
                admit_to_lan(&datacenter, member.name, member.port, &tags)
            };
            admitted.err().map(|refusal| refusal.to_string())
        });
        let meta =
            wire::tags::encode(&tags(config, identity, is_wan), options.serf_protocol_version)
                .map_err(|error| GossipError::Tags { limit: error.limit })?;
        let ip = self.bind.unwrap_or(config.bind);
        let bound =
            bind::bind(Endpoint { ip: Some(ip), port: self.port }).map_err(GossipError::Bind)?;
        let advertised = SocketAddr::new(self.advertise.unwrap_or(identity.address), bound.port);
        let identity = Identity::new(&self.name, advertised)
            .map_err(|error| GossipError::Identity(error.to_string()))?;
        let start = Start {
            config: Arc::new(options),
            identity: Identity { bind_port: bound.port, meta, ..identity },
            udp: bound.udp,
            tcp: bound.tcp,
            snapshot,
            signs_snapshot: true,
            keyring_file,
        };
        GossipPool::start(start, Settings::default()).map_err(GossipError::Start)
    }
}
