//! Joins the gossip pools: `start_join` once, `retry_join` until it succeeds, and both again whenever the servers are
//! lost.

use std::time::Instant;

use tokio::sync::mpsc;
use uwasa_agent::task;
use uwasa_catalog::agent::join::JoinSchedule;

use super::DaemonError;
use crate::agent::Agent;
use crate::driver::Driver;
use crate::gossip::GossipPool;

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
            let mut schedule = JoinSchedule::new(pause, max);
            if seeds.is_empty() || retry(&pool, &seeds, &mut schedule).await {
                return rejoin_when_lost(&pool, driver.as_ref(), &all, schedule).await;
            }
            // The agent exits: otherwise it would stay alone unnoticed.
            let _ = fails.send(DaemonError::RetryJoin { attempts: max, seeds }).await;
        });
    }
    Ok(())
}

/// Retries until the pool has another member; returns false if the schedule gives up.
async fn retry(pool: &GossipPool, seeds: &[String], schedule: &mut JoinSchedule) -> bool {
    // The seeds may include this agent's own address, so a successful join is not enough.
    let begin = Instant::now();
    while pool.is_alone().await {
        pool.try_join(seeds, false).await;
        if !pool.is_alone().await {
            break;
        }
        let Some(pause) = schedule.after_failure(begin.elapsed()) else { return false };
        tokio::time::sleep(pause).await;
    }
    true
}

/// Joins again whenever the servers are lost (on the WAN: all other members). Clients that still see each other have lost
/// the cluster all the same.
async fn rejoin_when_lost(
    pool: &GossipPool,
    driver: Option<&Driver>,
    seeds: &[String],
    mut schedule: JoinSchedule,
) {
    let mut is_lost = false;
    loop {
        tokio::time::sleep(schedule.after_check(is_lost)).await;
        is_lost = match driver {
            Some(driver) => !driver.with(|agent, now| agent.is_connected(now)),
            None => pool.is_alone().await,
        };
        if is_lost {
            pool.try_join(seeds, false).await;
        }
    }
}
