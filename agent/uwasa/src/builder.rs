//! The settings of a member, and its start.

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{Semaphore, watch};
use uwasa_app::budget::Budget;
use uwasa_app::limits::{BROADCASTS_MAX, Limits};
use uwasa_app::runtime::Runtime;
use uwasa_app::{Application, Error, boots};
use uwasa_core::config::{Config, Identity, IdentityError, Options, StateRules};
use uwasa_core::internal::embedded;
use uwasa_core::keyring::Key;
use uwasa_core::rng::Rng;
use uwasa_core::tags::Tags;
use uwasa_driver::driver::{self, Handle, Request, Start};
use uwasa_driver::file::remove_leftovers;
use uwasa_driver::interface::Interfaces;
use uwasa_driver::sockets::bind_gossip;
use uwasa_driver::task;

use crate::app::App;
use crate::events::{Events, Hub, Publisher};
use crate::node::Node;
use crate::seeds::{DEFAULT_PORT, Seeds};
use crate::settings::{self, invalid};
use crate::{lock, state};

/// Serf's timing profiles. All members of a cluster should have the same.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Profile {
    /// For one datacenter: a crash is detected in about 9 s among 50 members, and sooner among fewer.
    #[default]
    Lan,
    /// For long or lossy links: that takes up to a minute.
    Wan,
    /// For one machine.
    Local,
}

/// The settings of a member. They are checked at its start.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// let (node, events) = uwasa::Node::builder("web1")
///     .seeds(["gossip.example.com", "10.0.0.5:7946"])
///     .tag("role", "web")
///     .key(std::env::var("GOSSIP_KEY")?)
///     .snapshot("/var/lib/web/gossip.snapshot")
///     .start()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    name: String,
    bind: SocketAddr,
    advertise: Option<SocketAddr>,
    seeds: Vec<String>,
    tags: Tags,
    /// `None` for an invalid one. `Key` hides its bytes from `Debug`.
    keys: Vec<Option<Key>>,
    profile: Profile,
    snapshot: Option<PathBuf>,
    state_file: Option<PathBuf>,
    keyring_file: Option<PathBuf>,
    settings: Vec<(String, String)>,
    announces_restarts: bool,
}

impl Node {
    /// The settings of a member of this name. It must be unique in the cluster, and have 1 to 255 bytes.
    pub fn builder(name: impl Into<String>) -> Builder {
        let (advertise, seeds, tags, keys, profile, snapshot, state_file) = Default::default();
        let bind = (Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into();
        Builder {
            name: name.into(),
            bind,
            advertise,
            seeds,
            tags,
            keys,
            profile,
            snapshot,
            state_file,
            keyring_file: None,
            settings: Vec::new(),
            announces_restarts: false,
        }
    }
}

impl Builder {
    /// Where to listen for TCP and UDP; by default `0.0.0.0:7946`. Port 0 takes a free one.
    pub fn bind(self, addr: impl Into<SocketAddr>) -> Self {
        Self { bind: addr.into(), ..self }
    }

    /// Where the others reach this member. The default is the bind address, or for `0.0.0.0` a private address of the machine.
    /// Port 0 stands for the bound port.
    pub fn advertise(self, addr: impl Into<SocketAddr>) -> Self {
        Self { advertise: Some(addr.into()), ..self }
    }

    /// Adds members to join, each as `HOST` (port 7946) or `HOST:PORT`. The member tries them in the background until one
    /// answers, and again if it loses them. The list may include this member.
    pub fn seeds(mut self, seeds: impl IntoIterator<Item = impl ToString>) -> Self {
        self.seeds.extend(seeds.into_iter().map(|it| it.to_string()));
        self
    }

    /// Adds a tag, which all members see. Together they may take 512 bytes.
    pub fn tag(mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        self.tags.insert(name.as_ref(), value.as_ref());
        self
    }

    /// Adds an encryption key in base64, as from `serf keygen`. The first encrypts, and all decrypt. **Without a key, any host that
    /// reaches the port can join.** Changes by `serf keys` last until the member stops, unless it has a
    /// [`keyring_file`](Self::keyring_file).
    pub fn key(mut self, key: impl AsRef<str>) -> Self {
        self.keys.push(settings::key(key.as_ref()));
        self
    }

    /// Keeps the keys in this file, in Serf's format, so that changes by `serf keys` survive a restart. If the file exists, its
    /// keys replace those of [`key`](Self::key). `PATH.lock` keeps other members away from it.
    pub fn keyring_file(self, path: impl Into<PathBuf>) -> Self {
        Self { keyring_file: Some(path.into()), ..self }
    }

    /// Changes a gossip setting of the profile, by its name in the `[config]` of a scenario: `setting("probe_interval", "500ms")`.
    /// Sizes are plain numbers, and `cidrs_allowed` is separated by commas.
    ///
    /// `setting("label", "shop")` keeps clusters apart: a member ignores all traffic that has another label or none.
    pub fn setting(mut self, name: impl Into<String>, value: impl ToString) -> Self {
        self.settings.push((name.into(), value.to_string()));
        self
    }

    /// Gives each process a random tag `_boot`, from which the others get an [`Event::Restarted`](crate::Event::Restarted). It
    /// takes 23 of the 512 bytes, and no change of the tags affects it.
    pub fn announce_restarts(self) -> Self {
        Self { announces_restarts: true, ..self }
    }

    /// Sets the timing profile.
    pub fn profile(self, profile: Profile) -> Self {
        Self { profile, ..self }
    }

    /// Records members and events in this file. The next start then rejoins without seeds, and gets the events that it has
    /// missed, also after a leave. `PATH.lock` keeps other members away from it.
    pub fn snapshot(self, path: impl Into<PathBuf>) -> Self {
        Self { snapshot: Some(path.into()), ..self }
    }

    /// Keeps the bytes of [`Context::store`](crate::Context::store) in this file, for [`start_with`](Self::start_with). It holds exactly
    /// those bytes, so a version or checksum is yours to add. Each write replaces it: in a container, mount its directory.
    /// `PATH.lock` keeps other members away from it.
    pub fn state_file(self, path: impl Into<PathBuf>) -> Self {
        Self { state_file: Some(path.into()), ..self }
    }

    /// Starts the member, without waiting for its seeds. Keep the [`Node`]: dropping it stops the member. Dropping the [`Events`]
    /// is harmless.
    ///
    /// # Errors
    /// A setting is invalid, or the port or the snapshot cannot be opened.
    ///
    /// # Panics
    /// Outside a Tokio runtime that has I/O and time enabled.
    pub async fn start(self) -> Result<(Node, Events), Error> {
        if self.state_file.is_some() {
            return Err(invalid(
                "state file",
                "only an application has one: use start_with, or snapshot",
            ));
        }
        let lock = self.lock()?;
        let (seeds, start) = (Seeds::parse(&self.seeds)?, self.open()?);
        launch(start, seeds, lock).await
    }

    /// Starts the member with an application, which gets its events. It returns after [`Application::on_start`].
    ///
    /// # Errors
    /// Those of [`start`](Self::start), the state file cannot be read and written, or `on_start` has panicked.
    pub async fn start_with<A: Application>(self, application: A) -> Result<App<A>, Error> {
        let locks = (self.lock()?, lock::acquire(self.state_file.as_deref())?);
        let (seeds, start) = (Seeds::parse(&self.seeds)?, self.open()?);
        let stored = self.state_file.as_deref().map(state::open).transpose()?;
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).map_err(|error| Error::System(io::Error::other(error)))?;
        let runtime =
            Runtime::new(&self.name, Arc::clone(&start.0.config), Rng::from_seed(seed), stored);
        let (node, events) = launch(start, seeds, locks.0).await?;
        let app = App::start(
            node,
            events,
            application,
            runtime,
            self.state_file.unwrap_or_default(),
            locks.1,
        );
        if app.call(|_, _| ()).await.is_err() {
            app.node().stopped().await?;
        }
        Ok(app)
    }

    fn lock(&self) -> Result<[Option<File>; 2], Error> {
        Ok([lock::acquire(self.snapshot.as_deref())?, lock::acquire(self.keyring_file.as_deref())?])
    }

    fn config(&self) -> Result<Config, Error> {
        let mut options = match self.profile {
            Profile::Lan => Options::lan(),
            Profile::Wan => Options::wan(),
            Profile::Local => Options::local(),
        };
        options.keyring = settings::keyring(&self.keys)?;
        if let Some(path) = &self.keyring_file {
            options.keyring = settings::read_keyring(path, options.keyring)?;
        }
        let mut options = Options {
            trace: true,
            snapshot: self.snapshot.is_some(),
            keyring_file: self.keyring_file.is_some(),
            rejoin_after_leave: true,
            ..options
        };
        let mut rules = StateRules::default();
        // As in a scenario, single rules change the set.
        let (sets, single): (Vec<_>, Vec<_>) = self.settings.iter().partition(|it| it.0 == "rules");
        for (name, value) in sets.into_iter().chain(single) {
            settings::put(name, value, &mut options, &mut rules)?;
        }
        Ok(embedded(
            options.validate().map_err(|error| invalid("settings", error))?.with_rules(rules),
        ))
    }

    /// With the tag that tells restarts.
    fn open(&self) -> Result<(Start, Option<Arc<str>>), Error> {
        let config = Arc::new(self.config()?);
        let random = getrandom::u64().map_err(|error| Error::System(io::Error::other(error)))?;
        let boot: Option<Arc<str>> = self.announces_restarts.then(|| boots::id(random).into());
        let limits = Limits { name: &self.name, config: &config, boot: boot.as_deref() };
        let meta = limits.tags(&mut self.tags.clone())?.into();
        let (tcp, udp, bind_port) = bind_gossip(self.bind)
            .map_err(|it| Error::Bind { addr: self.bind, error: it.source })?;
        let mut addr = self.advertise.unwrap_or(self.bind);
        if addr.port() == 0 {
            addr.set_port(bind_port);
        }
        if addr.ip().is_unspecified() {
            let none = || {
                invalid(
                    "address",
                    "this machine has no private one: call bind or advertise with its IP",
                )
            };
            addr.set_ip(Interfaces::read().private_address().ok_or_else(none)?);
        }
        let identity = Identity::new(&self.name, addr).map_err(|error| {
            invalid(
                if matches!(error, IdentityError::Name { .. }) { "name" } else { "address" },
                error,
            )
        })?;
        if let Some(path) = &self.snapshot {
            driver::open_snapshot(path)
                .map_err(|error| Error::File { path: path.clone(), error })?;
            remove_leftovers(path);
        }
        let identity = Identity { bind_port, meta, ..identity };
        if let Some(path) = &self.keyring_file {
            // A file that cannot be written must stop the start, not the next rotation.
            remove_leftovers(path);
            driver::write_keyring(path, &config.keyring)
                .map_err(|it| Error::File { path: path.clone(), error: io::Error::other(it) })?;
        }
        let (snapshot, keyring_file) = (self.snapshot.clone(), self.keyring_file.clone());
        Ok((
            Start { config, identity, udp, tcp, snapshot, signs_snapshot: false, keyring_file },
            boot,
        ))
    }
}

async fn launch(
    (start, boot): (Start, Option<Arc<str>>),
    seeds: Seeds,
    lock: [Option<File>; 2],
) -> Result<(Node, Events), Error> {
    let hub = Arc::new(Hub::default());
    let events = hub.subscribe();
    let driver = driver::start_with(start, Some(Box::new(Publisher(Arc::clone(&hub)))))
        .map_err(Error::System)?;
    let (lifetime, handles) = watch::channel(());
    task::spawn(supervise(driver.clone(), seeds, handles, lock));
    // By its first answer, the driver has published this member itself.
    driver.ask(Request::Local).await;
    Ok((
        Node {
            driver,
            hub,
            lifetime,
            failure: Arc::default(),
            budget: Budget::default(),
            boot,
            drain: None,
            broadcasts: Arc::new(Semaphore::new(BROADCASTS_MAX)),
        },
        events,
    ))
}

async fn supervise(
    driver: Handle,
    seeds: Seeds,
    mut handles: watch::Receiver<()>,
    lock: [Option<File>; 2],
) {
    tokio::select! {
        never = seeds.keep_joined(&driver) => match never {},
        _ = driver.ended() => {}
        _ = handles.changed() => drop(driver.ask(Request::Stop).await),
    }
    driver.ended().await;
    drop(lock);
}
