//! Joins the gossip pools: `start_join` once, `retry_join` until it succeeds, and both again whenever the servers are
//! lost.

use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use uwasa_agent::task;

use super::DaemonError;
use crate::agent::Agent;
use crate::driver::Driver;
use crate::gossip::GossipPool;

/// The pause after the first failed attempt.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// How often an agent checks whether it has lost the cluster.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Joins as configured. `fails` gets the error if `retry_max` attempts fail.
///
/// # Errors
/// No `start_join` address answers, or a client has WAN addresses.
pub(super) async fn all(
    agent: &Agent,
    fails: &mpsc::Sender<DaemonError>,
) -> Result<(), DaemonError> {
    let config = &agent.config.gossip;
    let lan = (&config.start_join, &config.retry_join, config.retry_interval, config.retry_max);
    let wan = (
        &config.start_join_wan,
        &config.retry_join_wan,
        config.retry_interval_wan,
        config.retry_max_wan,
    );
    let gossip = [
        (Some(&agent.gossip.lan), lan, Some(&agent.driver)),
        (agent.gossip.wan.as_ref(), wan, None),
    ];
    for (pool, (now, seeds, pause, max), driver) in gossip {
        let (now, seeds) = (now.as_slice(), seeds.clone());
        let Some(pool) = pool else {
            if now.is_empty() && seeds.is_empty() {
                continue;
            }
            return Err(DaemonError::WanOnClient);
        };
        if !now.is_empty()
            && let Some(error) = pool.join(now, false).await.error
        {
            return Err(DaemonError::Join(error));
        }
        let all = [now, &seeds].concat();
        if all.is_empty() {
            continue;
        }
        let (pool, driver, fails) = (pool.clone(), driver.cloned(), fails.clone());
        task::spawn(async move {
            if seeds.is_empty() || retry(&pool, &seeds, pause, max).await {
                return rejoin_when_lost(&pool, driver.as_ref(), &all, pause).await;
            }
            // The agent exits: otherwise it would stay alone unnoticed.
            let _ = fails.send(DaemonError::RetryJoin { attempts: max, seeds }).await;
        });
    }
    Ok(())
}

/// Retries until the pool has another member; returns false after the time of `max` attempts. The first pauses are
/// shorter than `pause`, so that agents that start together find each other quickly.
async fn retry(pool: &GossipPool, seeds: &[String], pause: Duration, max: u64) -> bool {
    // The seeds may include this agent's own address, so a successful join is not enough.
    let (begin, mut next) = (Instant::now(), FIRST_PAUSE.min(pause));
    while pool.is_alone().await {
        pool.try_join(seeds, false).await;
        if !pool.is_alone().await {
            break;
        }
        let last = u32::try_from(max).unwrap_or(u32::MAX).saturating_sub(1);
        if max > 0 && begin.elapsed() >= pause.saturating_mul(last) {
            return false;
        }
        tokio::time::sleep(next).await;
        next = (2 * next).min(pause);
    }
    true
}

/// Joins again whenever the servers are lost (on the WAN: all other members), since the names may now resolve to new
/// ones. Clients that still see each other have lost the cluster all the same.
async fn rejoin_when_lost(
    pool: &GossipPool,
    driver: Option<&Driver>,
    seeds: &[String],
    pause: Duration,
) {
    let mut next = CHECK_INTERVAL;
    loop {
        tokio::time::sleep(next).await;
        let is_lost = match driver {
            Some(driver) => !driver.with(|agent, now| agent.is_connected(now)),
            None => pool.is_alone().await,
        };
        next = if is_lost {
            pool.try_join(seeds, false).await;
            (next + next / 2).min(pause).max(FIRST_PAUSE)
        } else {
            CHECK_INTERVAL
        };
    }
}
