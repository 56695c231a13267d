//! Joins that the configuration asks for, for as long as the agent is alone.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::Agent;
use crate::config::{Config, positive};
use crate::go::duration;
use crate::mdns::Discovery;

/// The first pause between two attempts; the next ones grow.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// How often an agent looks whether it has become alone.
const LOOK: Duration = Duration::from_secs(5);
/// When a seed that answered without becoming a member is asked again.
const LATER: Duration = Duration::from_secs(600);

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
    if !config.retry_join.is_empty() {
        join_first(agent, config).await?;
    }
    let mut seeds = [&config.retry_join[..], &config.start_join].concat();
    seeds.sort_unstable();
    seeds.dedup();
    let mut strangers = Strangers::new();
    while !seeds.is_empty() || discovery.is_some() {
        if agent.is_alone().await {
            end_loneliness(agent, config, &seeds, discovery).await;
        } else {
            strangers.join(agent, config, &seeds).await;
        }
        sleep(LOOK).await;
    }
    Ok(())
}

async fn join_first(agent: &Agent, config: &Config) -> Result<(), Exhausted> {
    let mut pace = Pace::new(config);
    let mut attempts = 0;
    loop {
        let replay = config.replay_on_join;
        tracing::info!(target: "agent", "Joining cluster...(replay: {replay})");
        let joined = agent.join(&config.retry_join, replay).await;
        let Some(error) = joined.error else {
            let contacted = joined.contacted;
            tracing::info!(target: "agent", "Join completed. Synced with {contacted} initial agents");
            return Ok(());
        };
        if pace.is_due() {
            attempts += 1;
        }
        if config.retry_max_attempts > 0 && attempts > config.retry_max_attempts {
            tracing::error!(target: "agent", "maximum retry join attempts made, exiting");
            return Err(Exhausted);
        }
        let pause = pace.next();
        let shown = duration::format(i64::try_from(pause.as_nanos()).unwrap_or(i64::MAX));
        tracing::warn!(target: "agent", lines = true, "Join failed: {error}, retrying in {shown}");
        sleep(pause).await;
    }
}

/// Joins until there is somebody else. That a seed answers does not count: it may be the agent itself.
async fn end_loneliness(
    agent: &Agent,
    config: &Config,
    seeds: &[String],
    discovery: Option<&Discovery>,
) {
    let list = seeds.join(" ");
    tracing::info!(target: "agent", "Alone in the cluster, retrying the join until a member is found: [{list}]");
    let mut pace = Pace::new(config);
    while agent.is_alone().await {
        if let Some(discovery) = discovery {
            discovery.look_again();
        }
        if let Some(error) = agent.try_join(seeds, config.replay_on_join).await.error {
            tracing::debug!(target: "agent", lines = true, "Join failed: {error}");
        }
        if agent.is_alone().await {
            sleep(pace.next()).await;
        }
    }
    tracing::info!(target: "agent", "No longer alone in the cluster");
}

/// Seeds that are no members although the agent is not alone: the machine behind a name was replaced, or both sides of a
/// long partition have forgotten each other. Without a join there would be two clusters for good.
#[derive(Debug)]
struct Strangers {
    looked: Instant,
    /// Those who were asked last, and when to ask the same ones again.
    asked: Option<(Vec<SocketAddr>, Instant)>,
}

impl Strangers {
    fn new() -> Self {
        Self { looked: Instant::now(), asked: None }
    }

    /// Joins them.
    async fn join(&mut self, agent: &Agent, config: &Config, seeds: &[String]) {
        let interval = positive(config.retry_interval).unwrap_or_default().max(LOOK);
        if self.looked.elapsed() < interval {
            return;
        }
        let found = agent.strangers(seeds).await;
        self.looked = Instant::now();
        let asked = self.asked.as_ref().filter(|(asked, _)| *asked == found);
        if found.is_empty() || asked.is_some_and(|(_, again)| self.looked < *again) {
            return;
        }
        let addresses: Vec<_> = found.iter().map(SocketAddr::to_string).collect();
        if asked.is_none() {
            let list = addresses.join(" ");
            tracing::info!(target: "agent", "Joining seeds that are not members: [{list}]");
        }
        let joined = agent.try_join(&addresses, config.replay_on_join).await;
        // Whoever answers and is still no member is the agent itself, or hides behind another address.
        let pause = if joined.contacted > 0 { LATER } else { Duration::ZERO };
        self.asked = Some((found, Instant::now() + pause));
    }
}

/// When to try again: soon at first, for a seed may be a moment late, and at the configured interval in the end.
///
/// The early attempts come on top of those that users know, at the start and after each interval.
#[derive(Debug)]
struct Pace {
    interval: Duration,
    pause: Duration,
    /// What is left of the present interval.
    left: Duration,
}

impl Pace {
    fn new(config: &Config) -> Self {
        let interval = positive(config.retry_interval).unwrap_or(FIRST_PAUSE);
        Self { interval, pause: FIRST_PAUSE, left: Duration::ZERO }
    }

    /// Whether the attempt of this moment is one that counts.
    fn is_due(&self) -> bool {
        self.left.is_zero()
    }

    /// The pause before the next attempt.
    fn next(&mut self) -> Duration {
        if self.left.is_zero() {
            self.left = self.interval;
        }
        let pause = self.pause.min(self.left);
        self.left -= pause;
        self.pause = (2 * self.pause).min(self.interval);
        pause
    }
}

/// No further attempt is allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Exhausted;

#[cfg(test)]
mod tests {
    use super::*;

    /// The pauses after the first attempts, in seconds, and whether the attempt after each of them counts.
    fn pauses(interval: u64) -> Vec<(u64, bool)> {
        let retry_interval = i64::try_from(interval * 1_000_000_000).unwrap();
        let mut pace = Pace::new(&Config { retry_interval, ..Config::default() });
        assert!(pace.is_due(), "the first attempt counts");
        (0..7).map(|_| (pace.next().as_secs(), pace.is_due())).collect()
    }

    #[test]
    fn pauses_grow_to_the_interval_and_attempts_count_once_in_it() {
        let early = |pause| (pause, false);
        let due = |pause| (pause, true);
        assert_eq!(pauses(30), [early(1), early(2), early(4), early(8), due(15), due(30), due(30)]);
        assert_eq!(pauses(1), [due(1); 7]);
        assert_eq!(pauses(2)[..3], [early(1), due(1), due(2)]);
    }
}
