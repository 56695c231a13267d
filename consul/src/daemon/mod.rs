//! The lifecycle of an agent: startup, signals, reload and shutdown. This is the only module that knows all its parts.

mod banner;
mod definitions;
mod error;
mod file_changes;
mod join;
mod memory;
mod pid_file;
mod reload;
mod rpc_handler;
mod seeds;
mod signals;
mod validate;
mod watches;

use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use tokio::sync::{Notify, mpsc, oneshot};
use tracing::dispatcher;
use uwasa_agent::config::interface::Interfaces;
use uwasa_agent::daemon::service;
use uwasa_agent::descriptors;
use uwasa_agent::file::{ReadError, read_bytes, write_atomically};
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::agent::{ClusterError, Settings, outcome};
use uwasa_consul_core::entry::Peer;
use uwasa_consul_core::http::RequestContext;
use uwasa_consul_core::rpc::{Credential, RpcRequest};
use uwasa_consul_core::server;
use uwasa_consul_core::storage::Files;
use uwasa_platform::encoding;
use uwasa_platform_runtime::signal::Listener;

use crate::agent::events::Events;
use crate::agent::tokens::Tokens;
use crate::agent::{Persistence, ReloadError, RunningAgent, doctor, members, wan};
use crate::config::{Config, LoadError, Loaded, load};
use crate::driver::Driver;
use crate::gossip::{self, NodeIdentity};
use crate::logging::{self, LogQueue, Output};
use crate::storage::{DataDirLock, Directory, takeover};
use crate::tls::{self, Tls};
use crate::watch::definition::{self, WatchDefinition};
use crate::{clock, connections, console, dns, exec, http, rng, rpc};
use error::DaemonError;
use file_changes::FileChanges;
use pid_file::PidFile;
use reload::Reloader;
use rpc_handler::RpcHandler;
use signals::Signals;

const NODE_ID_FILE: &str = "node-id";
/// Only the owner can read the node id file.
const MODE: u32 = 0o600;
/// How long the exit waits for the responses to open HTTP requests.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs `consul agent` with these arguments until it shuts down. `usage_error` reports an invalid flag.
pub(crate) fn run(words: &[String], usage_error: impl FnOnce(&str) -> ExitCode) -> ExitCode {
    let config_hash = file_changes::config_hash(words);
    let Loaded { config, warnings } = match load(words) {
        Ok(loaded) => loaded,
        Err(LoadError::Flags(error)) => return usage_error(&error.to_string()),
        Err(LoadError::Problem(problem)) => return console::fail(&format!("==> {problem}")),
    };
    warnings.iter().for_each(console::warn);
    if config.is_only_validated() {
        return match validate::run(&config) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => console::fail(&format!("==> {error}")),
        };
    }
    let changes = config.agent.auto_reload.then(|| FileChanges::new(words, config_hash, &config));
    let lock =
        (!config.data_dir.is_empty()).then(|| DataDirLock::acquire(Path::new(&config.data_dir)));
    // Held until the process ends: threads that write may outlive this function.
    match lock.transpose() {
        Ok(lock) => std::mem::forget(lock),
        Err(error) => return console::fail(&format!("==> {error}")),
    }
    memory::tune_allocator();
    let output = match logging::start(&config) {
        Ok(output) => output,
        Err(error) => return console::fail(&format!("==> {error}")),
    };
    descriptors::raise_limit();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return console::fail(&format!("==> the runtime cannot start: {error}")),
    };
    console::say("==> Starting Consul agent...");
    let (dispatch, log, queues) =
        (output.dispatch.clone(), output.log.clone(), output.queues.clone());
    let code = dispatcher::with_default(&dispatch, || {
        runtime.block_on(run_agent(words, config, changes, output))
    });
    // Running checks must not delay the exit.
    runtime.shutdown_background();
    // A start that fails has logged things too, such as files that it has set aside.
    log.release();
    queues.iter().for_each(LogQueue::drain);
    code.unwrap_or_else(|error| console::fail(&format!("==> {error}")))
}

async fn run_agent(
    words: &[String],
    config: Config,
    changes: Option<FileChanges>,
    output: Output,
) -> Result<ExitCode, DaemonError> {
    let telemetry = crate::telemetry::start(&config)?;
    let quit = signals::watch_early(telemetry.clone()).map_err(DaemonError::Signals)?;
    let followed = definition::read(config.watch_definitions())?;
    let _pid_file = PidFile::write(&config.agent.pid_file)?;
    let identity = identity(&config)?;
    let tls = Tls::new(tls::Settings::read(&config)?);
    let (local, kept) = definitions::restore(&config)?;
    let tokens = Tokens::open(&config)?;
    let settings = settings(&config, &identity, &tokens);
    let (driver, effects) = Driver::open(settings, local, files(&config), tls.clone())?;
    driver.with(|agent, _| agent.set_rate_limits(config.limits.rates()));
    let (persistence, writer) = kept.map(Persistence::new).unzip();
    let mut signals = Signals::install(quit).map_err(DaemonError::Signals)?;
    let gossip = gossip::start(&config, &identity)?;
    let listeners = http::listen(&config)?;
    let port = rpc::listener::listen(&config)?;
    let (reloads, asked) = mpsc::channel(1);
    let agent = Arc::new(RunningAgent {
        context: context(&config),
        driver,
        tls,
        tokens,
        dns: OnceLock::new(),
        gossip,
        events: Events::default(),
        log: output.log.clone(),
        log_file: output.file,
        registrations: Default::default(),
        refusals: Default::default(),
        telemetry,
        persistence,
        join_error: None.into(),
        scan_due: Notify::new(),
        lan_reports: Default::default(),
        wan_reports: Default::default(),
        reloads,
        shutdown: Notify::new(),
        exit: Arc::default(),
        identity,
        config,
    });
    writer.into_iter().for_each(|it| it.start(Arc::clone(&agent)));
    let pool = connections::Pool::new(connections::budget());
    rpc::listener::serve(RpcHandler(Arc::clone(&agent), Default::default()), port, &pool);
    learn_members(&agent).await;
    agent.start(effects);
    doctor::serve(&agent).await;
    crate::auto_encrypt::start(&agent);
    let _ = agent.dns.set(dns::serve(&agent.config, &agent.driver)?);
    let http = http::serve(&agent, listeners, &pool);
    banner::show(&agent);
    output.log.release();
    log_warnings(&agent);
    let Signals { stop, hangup } = &mut signals;
    let graceful = tokio::select! {
        leaves = stop.next(&agent.config) => leaves,
        () = agent.shutdown.notified() => true,
        () = agent.driver.stranded() => return shut_down(&agent, &http, true).await.and(Err(DaemonError::Stranded)),
        error = join_and_serve(&agent, words, changes, followed, hangup, asked) => return Err(error),
    };
    shut_down(&agent, &http, graceful).await
}

/// The data directory, if there is one.
fn files(config: &Config) -> Option<Arc<dyn Files>> {
    (!config.data_dir.is_empty())
        .then(|| Arc::new(Directory::new(Path::new(&config.data_dir))) as Arc<dyn Files>)
}

/// Tells the agent of the members that exist before it serves requests: those of both pools, and a single server itself.
async fn learn_members(agent: &Arc<RunningAgent>) {
    members::follow(agent, exec::start).await;
    wan::follow(agent).await;
    register_leader(agent).await;
}

fn log_warnings(agent: &RunningAgent) {
    uwasa_agent::task::spawn(agent.tls.clone().warn_of_expiry());
    agent.config.notes.iter().for_each(|note| tracing::warn!(target: "agent", "{note}"));
    if !uwasa_platform::SUPPORTS_PERSISTENT_SERVERS
        && agent.config.server
        && !agent.config.data_dir.is_empty()
    {
        tracing::warn!(
            target: "agent",
            "the durability of a server's data is untested on Windows: a power cut may lose committed writes; run servers on Linux"
        );
    }
    if agent.driver.awaits_restore(&agent.driver.view())
        && takeover::consul_log(&agent.config.data_dir).is_some()
    {
        tracing::error!(target: "agent", "{}; see docs/consul/migration.md", ClusterError::AwaitsRestore);
    }
}

/// A single server is in the catalog before it serves requests. If its disk is full, or its data directory may be a copy,
/// it starts all the same, and anti-entropy registers it later.
async fn register_leader(agent: &RunningAgent) {
    if agent.driver.view().status.leads {
        // The `consul` service is registered first, so it exists by the time the tagged addresses appear.
        for whole in [false, true] {
            let own =
                RpcRequest::Apply(agent.driver.with(|agent, _| agent.own_registration(whole)));
            if let Err(error) =
                outcome(agent.driver.submit(Credential::Server.wrap(own.into())).await)
            {
                return tracing::warn!(target: "agent", "this server's node is not registered yet: {error}");
            }
        }
    }
}

/// Feeds the service manager's watchdog while gossip responds and the local state can be locked.
fn keep_alive(agent: &Arc<RunningAgent>) {
    let agent = Arc::clone(agent);
    service::keep_alive(move || {
        let agent = Arc::clone(&agent);
        async move { agent.gossip.lan.answers().await && agent.with_local(|_, _| true) }
    });
}

/// Joins the cluster, starts the watches, and handles reload requests. Returns only why the agent cannot go on.
async fn join_and_serve(
    agent: &Arc<RunningAgent>,
    words: &[String],
    changes: Option<FileChanges>,
    followed: Vec<WatchDefinition>,
    hangup: &mut Listener,
    mut asked: mpsc::Receiver<oneshot::Sender<Result<(), ReloadError>>>,
) -> DaemonError {
    uwasa_agent::task::spawn(seeds::survey(Arc::clone(agent)));
    let (fails, mut failed) = mpsc::channel(1);
    if let Err(error) = join::all(agent, &fails).await {
        return error;
    }
    let mut reloader = Reloader::new(agent, words, changes);
    reloader.watches.follow(agent, followed);
    keep_alive(agent);
    service::ready();
    loop {
        tokio::select! {
            Some(error) = failed.recv() => return error,
            () = agent.gossip.lan.gossip_stopped() => {
                return DaemonError::NameConflict(agent.config.node.clone());
            }
            _ = hangup.recv() => reloader.reload_or_log().await,
            () = tokio::time::sleep(file_changes::POLL_INTERVAL), if agent.config.agent.auto_reload => {
                reloader.reload_if_changed().await;
            }
            Some(reply) = asked.recv() => {
                // The caller may have gone.
                let _ = reply.send(reloader.reload().await.map_err(Into::into));
            }
        }
    }
}

/// Shuts the agent down; if `graceful`, it leaves the cluster first.
async fn shut_down(
    agent: &RunningAgent,
    http: &http::Stop,
    graceful: bool,
) -> Result<ExitCode, DaemonError> {
    service::stopping();
    if graceful && let Err(error) = agent.leave().await {
        tracing::debug!(target: "agent", "leaving: {error}");
    }
    http.set();
    let _ = tokio::time::timeout(LAST_RESPONSE_TIMEOUT, agent.exit.write()).await;
    agent.sum_up_refusals();
    for pool in agent.gossip.wan().iter().chain([&agent.gossip.lan]) {
        pool.shut_down().await;
    }
    agent.flush().await;
    Ok(if graceful { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The node id and advertised address. A generated id is stored in the data directory.
fn identity(config: &Config) -> Result<NodeIdentity, DaemonError> {
    let address = config.advertised(&Interfaces::read())?;
    if let Some(id) = known_node_id(config)? {
        return Ok(NodeIdentity { id, address });
    }
    let id = rng::id().to_string();
    if !config.data_dir.is_empty() {
        let path = Path::new(&config.data_dir).join(NODE_ID_FILE);
        write_atomically(&path, id.as_bytes(), MODE)
            .map_err(|error| DaemonError::WriteNodeId { path, error })?;
    }
    Ok(NodeIdentity { id, address })
}

/// The node id of the configuration, or else that of the data directory.
fn known_node_id(config: &Config) -> Result<Option<String>, DaemonError> {
    let given = &config.agent.node_id;
    if !given.is_empty() {
        let known = uuid::Uuid::try_parse(given).ok().filter(|_| given.len() == 36);
        let id = known.ok_or_else(|| DaemonError::InvalidNodeId(given.clone()))?;
        return Ok(Some(id.to_string()));
    }
    if config.data_dir.is_empty() {
        return Ok(None);
    }
    let path = Path::new(&config.data_dir).join(NODE_ID_FILE);
    // A new id would make this another node: that is for the operator to decide.
    let refused = |why: &str| DaemonError::ReadNodeId { path: path.clone(), why: why.to_owned() };
    match read_bytes(&path) {
        Ok(bytes) => {
            let why = format!(
                "it holds no UUID (`consul catalog nodes -detailed` on another agent shows that of {})",
                config.node
            );
            let text = encoding::decode(&bytes).map_err(|_| refused(&why))?;
            let kept = uuid::Uuid::try_parse(text.trim()).map_err(|_| refused(&why))?;
            Ok(Some(kept.to_string()))
        }
        Err(ReadError::Open(error)) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(ReadError::Open(error) | ReadError::Read(error)) => Err(refused(&os_text(&error))),
    }
}

/// The settings of the sans-IO agent.
fn settings(config: &Config, identity: &NodeIdentity, tokens: &Tokens) -> Settings {
    let mut settings = Settings::new(context(config), identity.id.clone(), identity.address);
    let peer = Peer { node_id: identity.id.clone(), name: config.node.clone(), votes: true };
    settings.server = config
        .server
        .then(|| server::Settings::new(peer, config.servers_expected(), config.raft.election()));
    if let Some(server) = &mut settings.server {
        (server.autopilot, server.has_seeds) =
            (config.autopilot(), !seeds::list(config).is_empty());
        server.history = config.history();
    }
    settings.awaits_restore = config.server && takeover::consul_log(&config.data_dir).is_some();
    settings.begins_empty = takeover::has_lost_consul_log(&config.data_dir);
    settings.tagged_addresses = config.addresses.tagged_addresses();
    (settings.subscribes, settings.serves_subscriptions) =
        (config.http.use_streaming_backend, config.http.enable_streaming);
    (settings.default_query_time, settings.max_query_time) =
        (config.http.default_query_time, config.http.max_query_time);
    settings.acl = config.acl.settings.clone();
    settings.acl.tokens = tokens.current();
    settings.node_meta = config.agent.node_meta.clone();
    settings.wan_address = config.addresses.advertise_wan;
    settings.hold = config.raft.rpc_hold_timeout;
    settings.server_port = config.ports.server;
    settings.memory = memory::limit(config);
    settings.caches = memory::cache_sizes(settings.memory, config.server);
    settings.body_max = http::body_limit(&settings.context);
    settings.timestamp = |time| clock::rfc3339(UNIX_EPOCH + time);
    settings
}

fn context(config: &Config) -> RequestContext {
    let limits = &config.limits;
    RequestContext {
        datacenter: config.datacenter.clone(),
        node: config.node.clone(),
        pretty: config.dev,
        value_bytes_max: limits.kv_max_value_size,
        txn_bytes_max: limits.txn_max_req_len,
        session_ttl_min: i64::try_from(limits.session_ttl_min.as_nanos()).unwrap_or(i64::MAX),
        remote_scripts: config.checks.enable_scripts,
        output_max: config.checks.output_max,
    }
}
