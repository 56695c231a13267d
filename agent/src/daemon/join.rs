//! Joins that the configuration asks for, on the schedule of the core's [`JoinRetry`].

use tokio::time::{self, sleep};
use uwasa_core::collections::Order as _;
use uwasa_core::retry::{Check, JoinRetry};
use uwasa_core::time::Instant;

use crate::agent::Agent;
use crate::config::{Config, positive};
use crate::go::duration;
use crate::mdns::Discovery;

/// Joins in the background: until it works for the first time, and again whenever the agent is alone.
///
/// # Errors
///
/// The last attempt that is allowed has failed.
pub(super) async fn keep_joined(
    agent: &Agent,
    config: &Config,
    discovery: Option<&Discovery>,
) -> Result<(), Exhausted> {
    let attempts_max = u64::try_from(config.retry_max_attempts).unwrap_or(0);
    let mut retry =
        JoinRetry::new(positive(config.retry_interval).unwrap_or_default(), attempts_max);
    if !config.retry_join.is_empty() {
        join_first(agent, config, &mut retry).await?;
    }
    let mut seeds = [&config.retry_join[..], &config.start_join].concat();
    seeds.order();
    seeds.dedup();
    let (start, mut was_alone) = (time::Instant::now(), false);
    let now = || Instant::ZERO + start.elapsed();
    let mut is_first = true;
    while !seeds.is_empty() || discovery.is_some() {
        let check = retry.check(now(), agent.is_alone().await);
        if check == Check::JoinAll {
            if !std::mem::replace(&mut was_alone, true) {
                let list = seeds.join(" ");
                tracing::info!(target: "agent", "Alone in the cluster, retrying the join until a member is found: [{list}]");
            }
            discovery.iter().for_each(|discovery| discovery.look_again());
        }
        // The first call shows the node which members its seeds are.
        if (std::mem::take(&mut is_first) || check != Check::Idle) && !seeds.is_empty() {
            let joined = agent.rejoin(&seeds, config.replay_on_join).await;
            if joined > 0 {
                tracing::info!(target: "agent", "Joined {joined} seeds that were not members");
            }
        }
        // That a seed has answered does not count: it may be the agent itself.
        let is_alone = agent.is_alone().await;
        if !is_alone && std::mem::take(&mut was_alone) {
            tracing::info!(target: "agent", "No longer alone in the cluster");
        }
        sleep(retry.after_check(is_alone)).await;
    }
    Ok(())
}

async fn join_first(
    agent: &Agent,
    config: &Config,
    retry: &mut JoinRetry,
) -> Result<(), Exhausted> {
    loop {
        let replay = config.replay_on_join;
        tracing::info!(target: "agent", "Joining cluster...(replay: {replay})");
        let joined = agent.join(&config.retry_join, replay).await;
        let Some(error) = joined.error else {
            let contacted = joined.contacted;
            tracing::info!(target: "agent", "Join completed. Synced with {contacted} initial agents");
            return Ok(());
        };
        let Some(pause) = retry.after_failure() else {
            tracing::error!(target: "agent", "maximum retry join attempts made, exiting");
            return Err(Exhausted);
        };
        let shown = duration::format(i64::try_from(pause.as_nanos()).unwrap_or(i64::MAX));
        tracing::warn!(target: "agent", lines = true, "Join failed: {error}, retrying in {shown}");
        sleep(pause).await;
    }
}

/// No further attempt is allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Exhausted;
