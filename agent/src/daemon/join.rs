//! Joins that the configuration asks for, as the core's [`JoinLoop`] decides.

use tokio::time::{self, sleep};
use uwasa_core::collections::Order as _;
use uwasa_core::retry::{JoinLoop, JoinRetry, Step};
use uwasa_core::time::Instant;

use crate::agent::{AgentHandle, Joined, lookup};
use crate::config::{Config, positive};
use crate::go::duration;
use crate::mdns::Discovery;

/// Joins in the background: until it works for the first time, and again whenever the agent is alone.
///
/// # Errors
///
/// The last attempt that is allowed has failed.
pub(super) async fn keep_joined(
    agent: &AgentHandle,
    config: &Config,
    discovery: Option<&Discovery>,
) -> Result<(), Exhausted> {
    let mut seeds = [&config.retry_join[..], &config.start_join].concat();
    seeds.order();
    seeds.dedup();
    let attempts_max = u64::try_from(config.retry_max_attempts).unwrap_or(0);
    let retry = JoinRetry::new(positive(config.retry_interval).unwrap_or_default(), attempts_max);
    let mut joins = JoinLoop::new(retry, config.retry_join.is_empty());
    let (start, replay) = (time::Instant::now(), config.replay_on_join);
    let (mut was_alone, mut error) = (false, None);
    while !seeds.is_empty() || discovery.is_some() {
        let is_alone = agent.is_alone().await;
        if !is_alone && std::mem::take(&mut was_alone) {
            tracing::info!(target: "agent", "No longer alone in the cluster");
        }
        match joins.next(Instant::ZERO + start.elapsed(), is_alone, error.is_none()) {
            Step::Join => {
                tracing::info!(target: "agent", "Joining cluster...(replay: {replay})");
                let Joined { contacted, error: failure, .. } =
                    agent.join_configured(&config.retry_join, replay).await;
                error = failure;
                if error.is_none() {
                    tracing::info!(target: "agent", "Join completed. Synced with {contacted} initial agents");
                }
            }
            Step::Rejoin => {
                if is_alone && !std::mem::replace(&mut was_alone, true) {
                    let list = lookup::redacted(&seeds).join(" ");
                    tracing::info!(target: "agent", "Alone in the cluster, retrying the join until a member is found: [{list}]");
                }
                discovery.iter().filter(|_| is_alone).for_each(|it| it.look_again());
                let joined = if seeds.is_empty() { 0 } else { rejoin(agent, &seeds, replay).await };
                if joined > 0 {
                    tracing::info!(target: "agent", "Joined {joined} seeds that were not members");
                }
            }
            Step::Wait(pause) => {
                if let Some(error) = error.take() {
                    let shown = duration::format(pause.as_nanos().try_into().unwrap_or(i64::MAX));
                    tracing::warn!(target: "agent", lines = true, "Join failed: {error}, retrying in {shown}");
                }
                sleep(pause).await;
            }
            Step::GiveUp => {
                tracing::error!(target: "agent", "maximum retry join attempts made, exiting");
                return Err(Exhausted);
            }
        }
    }
    Ok(())
}

async fn rejoin(agent: &AgentHandle, seeds: &[String], replay: bool) -> u32 {
    let expanded = lookup::expand(seeds).await;
    for failure in &expanded.failures {
        tracing::warn!(target: "agent", "Failed to resolve {failure}");
    }
    agent.rejoin(&expanded.addresses, replay).await
}

/// No further attempt is allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Exhausted;
