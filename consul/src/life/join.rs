//! Joining others: those that must answer, then those that may, and all of them again whenever the servers are lost.

use std::time::{Duration, Instant};

use uwasa_agent::agent::Agent;
use uwasa_agent::task;

use crate::host::Host;
use crate::server::Server;

const SECOND: i64 = 1_000_000_000;
/// The pause after the first attempt that nobody answered.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// How often an agent looks whether it has lost the others.
const LOOK: Duration = Duration::from_secs(3);

/// The settings of one ring.
struct Names {
    now: &'static str,
    again: &'static str,
    interval: &'static str,
    max: &'static str,
}

const LAN: Names =
    Names { now: "start_join", again: "retry_join", interval: "retry_interval", max: "retry_max" };
const WAN: Names = Names {
    now: "start_join_wan",
    again: "retry_join_wan",
    interval: "retry_interval_wan",
    max: "retry_max_wan",
};

/// Joins as the configuration says.
///
/// # Errors
/// Nobody answers of those that must.
pub(super) async fn all(host: &Host) -> Result<(), String> {
    let said = &host.config.said;
    let rings =
        [(Some(&host.rings.lan), LAN, Some(&host.server)), (host.rings.wan.as_ref(), WAN, None)];
    for (ring, names, server) in rings {
        let (now, seeds) = (said.list(names.now), said.list(names.again).to_vec());
        let Some(ring) = ring else {
            if now.is_empty() && seeds.is_empty() {
                continue;
            }
            return Err(format!(
                "{} and {} are for servers: start with -server, or leave them out",
                names.now, names.again
            ));
        };
        if !now.is_empty()
            && let Some(error) = ring.join(now, false).await.error
        {
            return Err(error.to_string());
        }
        let all = [now, &seeds].concat();
        if all.is_empty() {
            continue;
        }
        let pause = Duration::from_nanos(said.duration(names.interval, 30 * SECOND).unsigned_abs());
        let max = u64::try_from(said.number(names.max, 0)).unwrap_or(0);
        let (ring, server, host_ends) = (ring.clone(), server.cloned(), host.fails.clone());
        task::spawn(async move {
            if seeds.is_empty() || again(&ring, &seeds, pause, max).await {
                return stay(&ring, server.as_ref(), &all, pause).await;
            }
            // Whoever started it is to know: it would be alone for ever.
            let why = format!("nobody answered {max} attempts to join {}", seeds.join(", "));
            let _ = host_ends.send(why).await;
        });
    }
    Ok(())
}

/// Joins until somebody else is there; false: after the time of `max` attempts nobody was. Hosts
/// that start together find each other soon: the first pauses are shorter than `pause`.
async fn again(ring: &Agent, seeds: &[String], pause: Duration, max: u64) -> bool {
    // The own address may be among the seeds: joining goes on while nobody else is there.
    let (begin, mut next) = (Instant::now(), FIRST_PAUSE.min(pause));
    while ring.is_alone().await {
        ring.try_join(seeds, false).await;
        if !ring.is_alone().await {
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

/// Joins whenever the servers are lost, or between datacentres all others: the names may lead to new ones. Clients that still
/// have each other are not alone, and lost all the same.
async fn stay(ring: &Agent, server: Option<&Server>, seeds: &[String], pause: Duration) {
    let mut next = LOOK;
    loop {
        tokio::time::sleep(next).await;
        let is_lost = match server {
            Some(server) => !server.is_in_touch(),
            None => ring.is_alone().await,
        };
        next = if is_lost {
            ring.try_join(seeds, false).await;
            (next + next / 2).min(pause).max(FIRST_PAUSE)
        } else {
            LOOK
        };
    }
}
