//! Runs the watches of the configuration, and calls their handlers.

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::AbortHandle;
use uwasa_agent::task;
use uwasa_consul_core::local::Diagnosis;

use crate::agent::RunningAgent;
use crate::http;
use crate::http_client::{self, Fetch};
use crate::process::{self, Input, Job, Output, Spec};
use crate::watch::definition::WatchDefinition;
use crate::watch::handler::{Handler, Http};
use crate::watch::{Change, Update, Watcher};

/// The running watches.
#[derive(Default)]
pub(super) struct Watches(Vec<(WatchDefinition, AbortHandle)>);

impl Watches {
    /// Replaces the running watches. Unchanged ones continue; removed ones are stopped with their handlers.
    pub(super) fn follow(&mut self, agent: &Arc<RunningAgent>, wanted: Vec<WatchDefinition>) {
        let mut old = std::mem::take(&mut self.0);
        for watched in wanted {
            if let Some(at) = old.iter().position(|(known, _)| *known == watched) {
                self.0.push(old.swap_remove(at));
                continue;
            }
            let (agent, follows) = (Arc::clone(agent), watched.clone());
            let task = task::spawn(async move { follow(&agent, &follows).await });
            self.0.push((watched, task.abort_handle()));
        }
        old.iter().for_each(|(_, task)| task.abort());
    }
}

async fn follow(
    agent: &RunningAgent,
    WatchDefinition { watch, handler, datacenter, token }: &WatchDefinition,
) {
    let own = &agent.config.datacenter;
    let path = watch.path();
    if watch.check_datacenter(datacenter.as_deref().unwrap_or(own), own).is_err() {
        tracing::error!(target: "agent", "the watch of {path} is not started: its datacenter cannot be used, because this agent receives only the events of {own}");
        return;
    }
    let mut watcher = Watcher::new(watch);
    loop {
        let target = watcher.target();
        match watcher.update(Ok(http::ask(agent, "GET", &target, Bytes::new(), token).await)) {
            Update::Change(change) => call(handler, path, agent, change).await,
            Update::Nothing => {}
            Update::Failure { error, pause } => {
                tracing::warn!(target: "agent", "the watch of {path} waits {pause:?}: {}", error.diagnosis());
                tokio::time::sleep(pause).await;
            }
        }
    }
}

/// Calls the handler of the watch of `path`, and logs a failure. Dropping the future stops a program.
///
/// The log has more readers than the configuration. So it gets neither the command nor the URL, which may be a webhook's secret, nor
/// the output, which may repeat the watched values.
async fn call(handler: &Handler, path: &str, agent: &RunningAgent, change: Change) {
    let (failure, proxy) = match handler {
        Handler::Program(args) => (run(args, change).await, None),
        Handler::Http(http) => {
            (send(http, agent, change).await, http_client::Proxy::of(&http.url).ok().flatten())
        }
    };
    let way = proxy.map(|proxy| format!(" (through {proxy})")).unwrap_or_default();
    match failure {
        Some(diagnosis) => {
            tracing::error!(target: "agent", "the handler of the watch of {path} has failed: {diagnosis}{way}");
        }
        None => {
            tracing::debug!(target: "agent", "the handler of the watch of {path} has succeeded")
        }
    }
}

/// Runs a program, and returns why it has failed.
async fn run(args: &[String], change: Change) -> Option<Diagnosis> {
    let index = change.index.to_string();
    let (environment, input) = (&[("CONSUL_INDEX", &*index)], Input::Bytes(change.json.into()));
    let spec = Spec { args, environment, input, capture: true, supervised: true };
    let Ok(mut job) = Job::start(spec) else { return Some(process::NOT_STARTED) };
    let status = job.collect(&mut Output::new(0)).await;
    job.finish().await;
    process::diagnosis(&status)
}

/// Sends a request, and returns why it has failed.
async fn send(http: &Http, agent: &RunningAgent, change: Change) -> Option<Diagnosis> {
    let Http { url, method, timeout, .. } = http;
    let mut headers = http.headers.clone();
    headers.push(("X-Consul-Index".to_owned(), change.index.to_string()));
    let (body, settings) = (change.json.into(), agent.tls.settings());
    let tls = settings.client(http.tls_skip_verify);
    let fetch = Fetch { method, url, headers, body, follow: true, may_use_proxy: true, tls };
    match tokio::time::timeout(*timeout, http_client::fetch(&fetch)).await {
        Ok(Ok(answer)) if (200..300).contains(&answer.status) => None,
        Ok(Ok(answer)) => Some(Diagnosis::HttpStatus(answer.status)),
        Ok(Err(error)) => Some(error.diagnosis()),
        Err(_) => Some(Diagnosis::Timeout),
    }
}
