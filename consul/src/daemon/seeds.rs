//! Tries the join list once for a server that may bootstrap or recover a cluster.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use uwasa_agent::agent::lookup;
use uwasa_consul_core::agent::Input;
use uwasa_consul_core::storage::RECOVER;

use crate::agent::{RunningAgent, members};
use crate::config::Config;

const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// The seeds that a bootstrap waits for. A `-dev` agent is a cluster of its own.
pub(super) fn list(config: &Config) -> Vec<String> {
    let seeds = config.gossip.start_join.iter().chain(&config.gossip.retry_join);
    seeds.filter(|_| config.server && !config.dev).cloned().collect()
}

pub(super) async fn survey(agent: Arc<RunningAgent>) {
    let (seeds, pool) = (list(&agent.config), &agent.gossip.lan);
    let is_recovering = Path::new(&agent.config.data_dir).join(RECOVER).exists();
    if seeds.is_empty() || agent.driver.view().status.id != 0 && !is_recovering {
        return;
    }
    // A program that fails counts as a name that does not resolve. The join loop logs why.
    let strangers = pool.strangers(&lookup::expand(&seeds).await.addresses).await;
    // A seed with another gossip port probably has another server port too.
    let alike = strangers.iter().filter(|seed| seed.port() == agent.config.ports.serf_lan);
    agent.driver.handle(Input::Seeds(alike.map(|seed| seed.ip()).collect()));
    let strangers: Vec<String> = strangers.iter().map(ToString::to_string).collect();
    let mut has_warned = false;
    // An agent with another gossip key is alive, and its servers cannot be seen. Peers give the reason only as text.
    while pool
        .try_join(&strangers, false)
        .await
        .error
        .is_some_and(|it| it.to_string().contains("crypt"))
        && agent.driver.view().status.id == 0
    {
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(target: "agent", "no cluster is bootstrapped: an agent in the join list has another gossip key. Correct `encrypt`, or the list");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    members::scan(&agent).await;
    agent.driver.handle(Input::SeedsTried);
}
