//! The agent as a process: start, signals, reload, leave and exit.

pub mod advertise;
pub mod bind;
mod join;
mod moves;
pub mod service;
mod settings_check;
mod signals;
mod start;
mod ui;

use std::process::ExitCode;
use std::time::Duration;

use serde_json::Value;
use tokio::task::spawn_blocking;
use tracing::{Dispatch, dispatcher};

use crate::agent::AgentHandle;
use crate::config::address::Endpoint;
use crate::config::interface::Interfaces;
use crate::config::resolve::{Resolved, resolve};
use crate::config::{
    Config, LoadError, Loaded, changed, flag_hints, hints, level, load, log_format,
};
use crate::descriptors;
use crate::go::flags::FlagError;
use crate::handlers::{Runner, Settings as HandlerSettings};
use crate::log::{Format, Log, Syslog};
use crate::mdns::{self, Discovery};
use crate::metrics::{self, Sinks};
use crate::rpc::server::Server;
use crate::task;
use moves::{Changes, Place};
use settings_check::SettingsTag;
pub use signals::watch_early;
use signals::{Caught, Signals};
use start::Started;
use ui::{Fact, Ui};

/// How long a graceful leave may take.
const LEAVE_LIMIT: Duration = Duration::from_secs(3);
/// How long a spare thread waits for more work before it ends.
const SPARE_THREADS_WAIT: Duration = Duration::from_millis(50);

/// How the process ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    /// As it was asked to: status 0.
    Success,
    /// Anything else: status 1.
    Failure,
}

/// Runs an agent with the words behind `agent` on the command line until it ends.
///
/// # Errors
///
/// Words that are no flags of the agent; nothing was printed yet.
pub(crate) fn run(words: &[String]) -> Result<ExitCode, FlagError> {
    let interfaces = Interfaces::read();
    let loaded = match load(words, &interfaces) {
        Ok(loaded) => loaded,
        Err(error) => {
            let ui = Ui(format(&log_format(words)));
            return match error {
                LoadError::Flags(error) if ui.0 == Format::Serf || error.0.is_empty() => Err(error),
                LoadError::Flags(FlagError(text)) => {
                    let code = fail(ui, &[format!("{text}: 'serf agent -h' shows the flags")]);
                    ui.hints(&flag_hints(words));
                    Ok(code)
                }
                LoadError::Problems(problems, hints) => {
                    let code = fail(ui, &problems);
                    ui.hints(&hints);
                    Ok(code)
                }
            };
        }
    };
    let ui = Ui(format(&loaded.config.log_format));
    for warning in &loaded.warnings {
        ui.warn(warning);
    }
    ui.hints(&loaded.hints);
    // Serf's order of checks finds an invalid key only during the start.
    let mut later = hints(&loaded.config, &interfaces);
    later.extend(advertise::hint(&loaded.config, &interfaces));
    let code = if loaded.is_only_validated {
        validate(&loaded.config, &interfaces, ui)
    } else {
        run_loaded(words, loaded, &interfaces, ui)
    };
    ui.hints(&later);
    Ok(code)
}

fn format(name: &str) -> Format {
    if name == "json" { Format::Json } else { Format::Serf }
}

fn fail<S: AsRef<str>>(ui: Ui, problems: &[S]) -> ExitCode {
    for problem in problems {
        ui.error(problem.as_ref());
    }
    ExitCode::FAILURE
}

/// Makes the checks of a start that write nothing and open no port, because an agent may be running with these files.
fn validate(config: &Config, interfaces: &Interfaces, ui: Ui) -> ExitCode {
    let mut problems = Vec::from_iter(level(&config.log_level).err());
    problems.extend(resolve(config, interfaces).outcome.err().unwrap_or_default());
    problems.extend(start::kept(config).err());
    if problems.is_empty() { ExitCode::SUCCESS } else { fail(ui, &problems) }
}

fn run_loaded(words: &[String], loaded: Loaded, interfaces: &Interfaces, ui: Ui) -> ExitCode {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    // Spare threads write files now and then; in between an agent has one thread.
    let runtime = match runtime.enable_all().thread_keep_alive(SPARE_THREADS_WAIT).build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(ui, &[format!("Error starting the runtime: {error}")]),
    };
    let code = match prepare(&loaded.config, ui.0) {
        Err(problems) => {
            let later = resolve(&loaded.config, interfaces).outcome.err().unwrap_or_default();
            fail(ui, &[problems, later].concat())
        }
        Ok((log, dispatch)) => {
            let daemon = Daemon { words, interfaces, loaded, log, ui };
            // Boxed: each copy on the way into the runtime would take its pages of the stack for good.
            let daemon = Box::pin(daemon.run());
            let end = dispatcher::with_default(&dispatch, || runtime.block_on(daemon));
            match end {
                Ok(End::Success) => ExitCode::SUCCESS,
                Ok(End::Failure) => ExitCode::FAILURE,
                Err(problems) => fail(ui, &problems),
            }
        }
    };
    // Scripts and lookups that still run hold up nothing.
    runtime.shutdown_background();
    code
}

/// Makes the log. Without a banner there is nothing that it would have to wait for.
fn prepare(config: &Config, format: Format) -> Result<(Log, Dispatch), Vec<String>> {
    let level = level(&config.log_level).map_err(|problem| vec![problem])?;
    let (log, dispatch) = Log::new(level, format);
    if format == Format::Json {
        log.release();
    }
    if config.enable_syslog {
        let syslog = Syslog::connect("serf", &config.syslog_facility)
            .map_err(|error| vec![format!("Syslog setup failed: {error}")])?;
        log.attach_syslog(syslog);
    }
    Ok((log, dispatch))
}

/// An agent that is starting.
struct Daemon<'a> {
    words: &'a [String],
    interfaces: &'a Interfaces,
    loaded: Loaded,
    log: Log,
    ui: Ui,
}

impl Daemon<'_> {
    /// Starts, runs and ends the agent. Problems are those of the start.
    async fn run(self) -> Result<End, Vec<String>> {
        let (one, ui) = (|problem: String| vec![problem], self.ui);
        let mut config = self.loaded.config.clone();
        let settings_tag = SettingsTag::of(&config);
        if let Some(settings_tag) = &settings_tag {
            settings_tag.add_to(&mut config);
        }
        descriptors::raise_limit();
        let telemetry = metrics::start(&sinks(&config)).map_err(|error| one(error.to_string()))?;
        let resolution = resolve(&config, self.interfaces);
        for notice in &resolution.notices {
            ui.step(notice);
        }
        let resolved = resolution.outcome?;
        let no_signals = |error| one(format!("Error setting up signals: {error}"));
        watch_early(telemetry.clone(), &[]).map_err(no_signals)?;
        // An address may change during the first join.
        let changes = Changes::listen();
        ui.step("Starting Serf agent...");
        let handlers = self.loaded.handlers.clone();
        let started =
            start::start(&config, resolved.clone(), &handlers, self.interfaces).map_err(one)?;
        let agent = started.agent.clone();
        if let Some(settings) = &self.loaded.flight {
            agent.start_recorder(settings).map_err(|error| one(format!("Error: {error}")))?;
        }
        telemetry.show(&agent);
        let runner = Runner::start(&agent, handlers, handler_settings(&config)).await;
        advertise::watch(&agent).await;
        if let Some(settings_tag) = settings_tag.clone() {
            settings_tag.watch(&agent).await;
        }
        let discovery = discovery(&agent, &config, resolved.bind, self.interfaces)
            .await
            .map_err(|error| one(format!("Error starting mDNS listener: {error}")))?;
        let server = Server::start(&config.rpc_addr, &config.rpc_auth, &agent, &self.log)
            .await
            .map_err(|error| one(format!("Error starting RPC listener: {error}")))?;
        ui.step("Starting Serf agent RPC...");
        ui.banner("Serf agent running!", facts(&config, &resolved, &started));
        start_join(&agent, &config, ui).await.map_err(one)?;
        // Whoever reads that the start is complete may signal at once.
        let signals = Signals::new().map_err(no_signals)?;
        ui.started();
        self.log.release();
        let end = Running {
            words: self.words,
            started: config.clone(),
            config,
            settings_tag,
            log: self.log,
            ui,
            agent: &agent,
            discovery: discovery.as_ref(),
            runner,
            place: Place::of(&agent, &resolved),
        }
        .run(signals, changes)
        .await;
        service::stopping();
        drop(server);
        agent.shut_down().await;
        drop(discovery);
        Ok(end)
    }
}

fn sinks(config: &Config) -> Sinks {
    let set = |address: &String| (!address.is_empty()).then(|| address.clone());
    Sinks {
        statsd: set(&config.statsd_addr),
        statsite: set(&config.statsite_addr),
        prometheus: set(&config.metrics_addr),
        hostname: true,
    }
}

fn handler_settings(config: &Config) -> HandlerSettings {
    let queue = usize::try_from(config.handler_queue).unwrap_or(0);
    HandlerSettings {
        timeout: config.handler_timeout(),
        queue: if queue == 0 { HandlerSettings::default().queue } else { queue },
    }
}

async fn discovery(
    agent: &AgentHandle,
    config: &Config,
    bind: Endpoint,
    interfaces: &Interfaces,
) -> std::io::Result<Option<Discovery>> {
    if config.discover.is_empty() {
        return Ok(None);
    }
    // An agent that listens on one card looks for others there, wherever the default route leads.
    let listening = interfaces.owner(bind.listen_ip()).filter(|_| !bind.listen_ip().is_loopback());
    let named =
        [&config.mdns.interface, &config.interface].into_iter().find(|name| !name.is_empty());
    let interface = named.or(listening.map(|interface| &interface.name));
    let settings = mdns::Settings {
        cluster: config.discover.clone(),
        addr: agent.addr(),
        interface: interface.cloned(),
        disable_ipv4: config.mdns.disable_ipv4,
        disable_ipv6: config.mdns.disable_ipv6,
        replay: config.replay_on_join,
    };
    Discovery::start(agent, settings).await.map(Some)
}

/// What the banner tells.
fn facts(config: &Config, resolved: &Resolved, started: &Started) -> Vec<Fact> {
    let fact = |key, label: &str, value: Value, shown: String| Fact {
        key,
        value,
        line: format!("{label:>27}: {shown}"),
    };
    let text =
        |key, label, text: String| fact(key, label, Value::from(&*text), format!("'{text}'"));
    let switch = |key, label, on: bool| fact(key, label, Value::from(on), on.to_string());
    let word = |key, label, word: &String| fact(key, label, Value::from(&**word), word.clone());
    let mut facts = vec![
        text("member", "Node name", config.node_name.clone()),
        text("bind", "Bind addr", resolved.bind.to_string()),
        text("rpc_addr", "RPC addr", config.rpc_addr.clone()),
        switch("encrypted", "Encrypted", started.encrypted),
        switch("snapshot", "Snapshot", !config.snapshot_path.is_empty()),
        word("profile", "Profile", &config.profile),
        switch("compression", "Message Compression Enabled", config.enable_compression),
    ];
    if let Some(advertise) = resolved.advertise {
        // Serf does not align this one.
        let line = format!("Advertise addr: '{advertise}'");
        facts.insert(2, Fact { key: "advertise", value: advertise.to_string().into(), line });
    }
    if !config.discover.is_empty() {
        facts.push(word("discover", "mDNS cluster", &config.discover));
    }
    facts
}

/// Joins before the agent is up; that nobody can be joined is fatal.
async fn start_join(agent: &AgentHandle, config: &Config, ui: Ui) -> Result<(), String> {
    if config.start_join.is_empty() {
        return Ok(());
    }
    ui.step(&format!("Joining cluster...(replay: {})", config.replay_on_join));
    let joined = agent.join_configured(&config.start_join, config.replay_on_join).await;
    if let Some(error) = joined.error {
        return Err(error.to_string());
    }
    ui.detail(&format!("Join completed. Synced with {} initial agents", joined.contacted));
    Ok(())
}

/// An agent that is up.
struct Running<'a> {
    words: &'a [String],
    /// What it was started with, for what only a restart changes.
    started: Config,
    config: Config,
    settings_tag: Option<SettingsTag>,
    log: Log,
    ui: Ui,
    agent: &'a AgentHandle,
    discovery: Option<&'a Discovery>,
    runner: Runner,
    place: Place,
}

impl Running<'_> {
    async fn run(mut self, mut signals: Signals, mut changes: Changes) -> End {
        let agent = self.agent.clone();
        service::keep_alive(move || {
            let agent = agent.clone();
            async move { agent.answers().await }
        });
        service::ready();
        let (config, discovery) = (self.config.clone(), self.discovery);
        let retry = async {
            if join::keep_joined(self.agent, &config, discovery).await.is_ok() {
                std::future::pending::<()>().await;
            }
        };
        tokio::pin!(retry);
        loop {
            let agent = self.agent;
            let caught = tokio::select! {
                caught = signals.next() => caught,
                () = &mut retry => return End::Failure,
                () = changes.next() => {
                    self.place.follow(agent, self.discovery).await;
                    continue;
                }
                () = agent.shutdown_requested() => return End::Success,
                () = agent.gossip_stopped() => {
                    tracing::warn!(target: "agent", "Serf shutdown detected, quitting");
                    tracing::error!(
                        target: "agent",
                        "Unrequested shutdown, another node has this node's name: exit status 1"
                    );
                    return End::Failure;
                }
            };
            self.ui.step(&format!("Caught signal: {}", caught.name()));
            let graceful = match caught {
                Caught::Hangup => {
                    service::reloading();
                    self.reload().await;
                    service::ready();
                    continue;
                }
                Caught::Interrupt => !self.config.skip_leave_on_interrupt,
                Caught::Terminate => self.config.leave_on_terminate,
            };
            return if graceful { leave(agent, &mut signals, self.ui).await } else { End::Failure };
        }
    }

    /// Reads the configuration again and takes over what may change while the agent runs.
    async fn reload(&mut self) {
        let ui = self.ui;
        ui.step("Reloading configuration...");
        let words = self.words.to_vec();
        // A file may take its time, and the node must not wait for it.
        let loaded = spawn_blocking(move || load(&words, &Interfaces::read())).await;
        let mut loaded = match loaded
            .unwrap_or_else(|error| Err(LoadError::Problems(vec![error.to_string()], Vec::new())))
        {
            Ok(loaded) => loaded,
            Err(error) => {
                let (problems, hints) = match error {
                    LoadError::Problems(problems, hints) => (problems, hints),
                    LoadError::Flags(error) => (vec![error.to_string()], Vec::new()),
                };
                for problem in &problems {
                    ui.error(problem);
                }
                ui.error("Failed to reload configs");
                ui.hints(&hints);
                return;
            }
        };
        for warning in &loaded.warnings {
            ui.warn(warning);
        }
        let changed = changed(&self.started, &loaded.config);
        if !changed.is_empty() {
            let keys = changed.join(", ");
            tracing::warn!(target: "agent", "Changed, but takes effect only after a restart: {keys}");
        }
        if let Some(settings_tag) = &self.settings_tag {
            settings_tag.add_to(&mut loaded.config);
        }
        let before = std::mem::replace(&mut self.config, loaded.config).tags;
        match level(&self.config.log_level) {
            Ok(level) => self.log.set_level(level),
            Err(problem) => ui.error(&problem),
        }
        self.runner.replace(loaded.handlers);
        if let Err(error) = self.agent.reload_tags(&self.config.tags, &before).await {
            ui.error(&format!("Failed to update tags: {error}"));
            // The next reload tries again what is new.
            self.config.tags = before;
        }
    }
}

/// Leaves the cluster, unless that takes too long or the user loses patience.
async fn leave(agent: &AgentHandle, signals: &mut Signals, ui: Ui) -> End {
    ui.step("Gracefully shutting down agent...");
    let leaver = agent.clone();
    let mut leaving = task::spawn(async move { leaver.leave().await });
    let limit = tokio::time::sleep(LEAVE_LIMIT);
    tokio::pin!(limit);
    let mut failed = false;
    loop {
        tokio::select! {
            left = &mut leaving, if !failed => match left {
                Ok(Ok(())) => return End::Success,
                Ok(Err(error)) => {
                    ui.error(&format!("Error: {error}"));
                    failed = true;
                }
                Err(_) => failed = true,
            },
            _ = signals.next() => return End::Failure,
            () = &mut limit => return End::Failure,
        }
    }
}
