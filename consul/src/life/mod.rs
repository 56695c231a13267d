//! The life of an agent: start, signals, end.

mod banner;
mod join;
mod log_file;
mod output;
mod pid_file;
mod registry;

use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant as Clock, SystemTime};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tracing::dispatcher;
use uwasa_agent::config::interface::Interfaces;
use uwasa_agent::descriptors;
use uwasa_agent::file::{read_text, write_atomically};
use uwasa_agent::go::errors::os_text;
use uwasa_agent::life::service;
use uwasa_agent::metrics::{self, Sinks};
use uwasa_catalog::http::Facts;
use uwasa_catalog::local::{Local, OUTPUT_MAX};
use uwasa_core::time::Instant;

use crate::config::{Config, LoadError, Loaded, load};
use crate::events::Events;
use crate::gossip::{self, Who};
use crate::host::Host;
use crate::kept::Kept;
use crate::server::{self, Server};
use crate::tls::{self, Tls};
use crate::watches::{self, Watches};
use crate::{chance, cli, members, names, web};
pub(crate) use log_file::Handle as LogHandle;
use output::Output;
use pid_file::PidFile;

const SECOND: i64 = 1_000_000_000;
/// Followers wait for their leader at least so long, in milliseconds: a slow disk is no death.
const ELECTION_MIN: u64 = 500;
/// Small files of the agent are for its owner.
const MODE: u32 = 0o600;

/// Runs an agent with the words behind `agent` until it ends.
pub(crate) fn run(words: &[String]) -> ExitCode {
    let Loaded { config, warnings } = match load(words) {
        Ok(loaded) => loaded,
        Err(LoadError::Flags(error)) => return cli::misused("agent", &error.to_string()),
        Err(LoadError::Problem(problem)) => return cli::fail(&format!("==> {problem}")),
    };
    warnings.iter().for_each(|warning| cli::warn(warning));
    let output = match output::start(&config) {
        Ok(output) => output,
        Err(error) => return cli::fail(&format!("==> {error}")),
    };
    descriptors::raise_limit();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return cli::fail(&format!("==> the runtime cannot start: {error}")),
    };
    let dispatch = output.dispatch.clone();
    let code =
        dispatcher::with_default(&dispatch, || runtime.block_on(live(words, config, output)));
    // Checks that still run hold up nothing.
    runtime.shutdown_background();
    code.unwrap_or_else(|error| cli::fail(&format!("==> {error}")))
}

async fn live(words: &[String], config: Config, output: Output) -> Result<ExitCode, String> {
    cli::say("==> Starting Consul agent...");
    let telemetry =
        metrics::start_for("consul", &sinks(&config)).map_err(|error| error.to_string())?;
    let followed = watches::read(&config.said.watches)?;
    let _pid_file = PidFile::write(config.said.text("pid_file"))?;
    let who = who(&config)?;
    let data_dir = Path::new(&config.data_dir);
    let kept = (!config.data_dir.is_empty()).then(|| Kept::open(data_dir)).transpose()?;
    let tls = Tls::new(tls::Settings::read(&config)?);
    let server = Server::open(server_settings(&config, &who, &tls))?;
    let mut local = Local::new(
        &config.node,
        chance::bytes(),
        config.said.duration("check_update_interval", 300 * SECOND).unsigned_abs(),
    );
    registry::register(&mut local, &config, Instant::ZERO)?;
    if let Some(kept) = &kept {
        kept.restore(&mut local, Instant::ZERO);
    }
    local.begin();
    let rings = gossip::start(&config, &who)?;
    let listeners = web::listen(&config)?;
    let port = server::listen(&config)?;
    let (reloads, mut asked) = mpsc::channel(1);
    let (fails, mut failed) = mpsc::channel(1);
    let host = Arc::new(Host {
        facts: facts(&config),
        server,
        tls,
        rings,
        events: Events::default(),
        log: output.log.clone(),
        log_file: output.file,
        telemetry,
        kept,
        local: Mutex::new(local),
        version: watch::Sender::new(0),
        work: Notify::new(),
        news: Notify::new(),
        reloads,
        fails,
        end: Notify::new(),
        origin: Clock::now(),
        started: SystemTime::now(),
        who,
        config,
    });
    server::serve(&host, port);
    host.server.follow(&host.rings.lan, &host.config.node, &host.config.datacenter).await;
    members::follow(&host).await?;
    host.keep();
    names::serve(&host.config, &host.server)?;
    web::serve(&host, listeners);
    banner::show(&host);
    output.log.release();
    host.config.notes.iter().for_each(|note| tracing::warn!(target: "agent", "{note}"));
    join::all(&host).await?;
    let mut watches = Watches::default();
    watches.follow(&host, followed);
    keep_alive(&host);
    let graceful = tokio::select! {
        graceful = asked_to_end(&host, words, &mut watches, &mut asked) => graceful?,
        Some(error) = failed.recv() => return Err(error),
        () = host.end.notified() => true,
    };
    end(&host, graceful).await
}

/// The process is alive if gossip answers, and whoever looks at the services of this host gets his turn.
fn keep_alive(host: &Arc<Host>) {
    let host = Arc::clone(host);
    service::keep_alive(move || {
        let host = Arc::clone(&host);
        async move { host.rings.lan.answers().await && host.with_local(|_, _| true) }
    });
}

/// Follows signals and requests to reload, until one asks the agent to end; whether it is to leave first.
///
/// # Errors
/// Signals cannot be heard, or its name is taken.
async fn asked_to_end(
    host: &Arc<Host>,
    words: &[String],
    watches: &mut Watches,
    asked: &mut mpsc::Receiver<oneshot::Sender<Result<(), String>>>,
) -> Result<bool, String> {
    let signal_for = |kind| signal(kind).map_err(|error| format!("cannot hear signals: {error}"));
    let mut interrupt = signal_for(SignalKind::interrupt())?;
    let mut terminate = signal_for(SignalKind::terminate())?;
    let mut hangup = signal_for(SignalKind::hangup())?;
    service::ready();
    let leaves =
        |name: &str, default: bool| host.config.said.switches.get(name).copied().unwrap_or(default);
    loop {
        tokio::select! {
            _ = interrupt.recv() => return Ok(!leaves("skip_leave_on_interrupt", host.config.server)),
            _ = terminate.recv() => return Ok(leaves("leave_on_terminate", !host.config.server)),
            () = host.rings.lan.gossip_stopped() => return Err(format!(
                "another living agent is called {} too: give one of them another -node", host.config.node
            )),
            _ = hangup.recv() => {
                if let Err(error) = reload(host, words, watches).await {
                    tracing::error!(target: "agent", "nothing was reloaded: {error}");
                }
            }
            Some(reply) = asked.recv() => {
                // Whoever asked may have gone.
                let _ = reply.send(reload(host, words, watches).await);
            }
        }
    }
}

/// Reads the configuration again.
async fn reload(host: &Arc<Host>, words: &[String], watches: &mut Watches) -> Result<(), String> {
    service::reloading();
    let done = registry::reload(host, words, watches).await;
    service::ready();
    done
}

/// Ends the agent; `graceful`: after it has left.
async fn end(host: &Host, graceful: bool) -> Result<ExitCode, String> {
    service::stopping();
    if graceful && let Err(error) = host.leave().await {
        tracing::debug!(target: "agent", "leaving: {error}");
    }
    for ring in host.rings.wan.iter().chain([&host.rings.lan]) {
        ring.shut_down().await;
    }
    Ok(if graceful { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Where figures go, besides memory.
fn sinks(config: &Config) -> Sinks {
    let place = |names: &[&str]| {
        let texts = names.iter().map(|name| config.said.text(name));
        texts.into_iter().find(|text| !text.is_empty()).map(str::to_owned)
    };
    Sinks {
        statsd: place(&["telemetry.statsd_address", "telemetry.dogstatsd_addr"]),
        statsite: place(&["telemetry.statsite_address"]),
        prometheus: None,
        hostname: !config.said.is("telemetry.disable_hostname"),
    }
}

/// Who this agent is: its id belongs to its data.
fn who(config: &Config) -> Result<Who, String> {
    let address = config.advertised(&Interfaces::read())?;
    let given = config.said.text("node_id");
    if !given.is_empty() {
        let known = uuid::Uuid::try_parse(given).ok().filter(|_| given.len() == 36);
        let id = known.ok_or_else(|| {
            format!("failed to setup node ID: \"{given}\" is no UUID of 36 characters")
        })?;
        return Ok(Who { id: id.to_string(), address });
    }
    let id = chance::id().to_string();
    if config.data_dir.is_empty() {
        return Ok(Who { id, address });
    }
    let dir = Path::new(&config.data_dir);
    std::fs::create_dir_all(dir).map_err(|error| {
        format!("cannot create data_dir {}: {}", dir.display(), os_text(&error))
    })?;
    let path = dir.join("node-id");
    let kept = read_text(&path).ok().and_then(|text| uuid::Uuid::try_parse(text.trim()).ok());
    if let Some(kept) = kept {
        return Ok(Who { id: kept.to_string(), address });
    }
    write_atomically(&path, id.as_bytes(), MODE)
        .map_err(|error| format!("cannot write {}: {}", path.display(), os_text(&error)))?;
    Ok(Who { id, address })
}

/// How the server of this host begins, or the way of a client to the servers.
fn server_settings(config: &Config, who: &Who, tls: &Tls) -> server::Settings {
    let expect = usize::try_from(config.said.number("bootstrap_expect", 0)).unwrap_or(0);
    let seeds = ["start_join", "retry_join"].map(|name| config.said.list(name));
    // Whoever is told of no others has nobody to wait for.
    let is_only = expect == 0 && seeds.iter().all(|seeds| seeds.is_empty());
    let alone = config.dev || config.said.is("bootstrap") || is_only;
    let multiplier = u64::try_from(config.said.number("performance.raft_multiplier", 5));
    let hold = config.said.duration("performance.rpc_hold_timeout", 7 * SECOND).unsigned_abs();
    server::Settings {
        dir: (!config.data_dir.is_empty()).then(|| config.data_dir.clone().into()),
        name: config.node.clone(),
        node_id: who.id.clone(),
        serves: config.server,
        expect: if alone { 1 } else { expect },
        election: Duration::from_millis((200 * multiplier.unwrap_or(5)).max(ELECTION_MIN)),
        hold: Duration::from_nanos(hold),
        tls: tls.clone(),
    }
}

/// Bytes of output that are kept of a check.
fn output_max(config: &Config) -> usize {
    usize::try_from(config.said.number("check_output_max_size", 0))
        .ok()
        .filter(|&bytes| bytes > 0)
        .map_or(OUTPUT_MAX, |bytes| bytes.min(OUTPUT_MAX))
}

fn facts(config: &Config) -> Facts {
    let size =
        |name: &str, default: i64| usize::try_from(config.said.number(name, default)).unwrap_or(0);
    Facts {
        datacenter: config.datacenter.clone(),
        node: config.node.clone(),
        pretty: config.dev,
        value_bytes_max: size("limits.kv_max_value_size", 524_288),
        txn_bytes_max: size("limits.txn_max_req_len", 524_288),
        session_ttl_min: config.said.duration("session_ttl_min", 10 * SECOND),
        remote_scripts: config.said.is("enable_script_checks"),
        output_max: output_max(config),
    }
}
