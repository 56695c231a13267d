//! `auto_encrypt`: servers keep a CA in their state, and clients get their TLS certificates from it.

mod client;
mod server;

use std::sync::Arc;

use uwasa_agent::task;

use crate::agent::RunningAgent;
pub(crate) use client::settings_for_trial;
pub(crate) use server::Signer;

/// Starts what the configuration asks for.
pub(crate) fn start(agent: &Arc<RunningAgent>) {
    if agent.config.issues_certificates() {
        task::spawn(server::keep_ca(Arc::clone(agent)));
    } else if agent.config.requests_certificate() {
        task::spawn(client::keep_certificate(Arc::clone(agent)));
    }
}
