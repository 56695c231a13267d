//! Requests with `?cached`: the servers answer them if they can, and else the agent cache.

use std::sync::{MutexGuard, PoisonError};

use tokio::time::{Instant, sleep_until, timeout};
use uwasa_catalog::acl::Secret;
use uwasa_catalog::http::Response;
use uwasa_catalog::http::cache::{Cache, Lookup, SERVER_TIMEOUT};

use super::acl;
use crate::agent::Agent;

fn cache(agent: &Agent) -> MutexGuard<'_, Cache> {
    agent.cache.lock().unwrap_or_else(PoisonError::into_inner)
}

/// `fresh` asks the servers.
pub(super) async fn answer(
    agent: &Agent,
    lookup: Lookup,
    token: &Secret,
    fresh: impl Future<Output = Response>,
) -> Response {
    // The token is judged here too, so that `acl.down_policy` decides on it in an outage.
    let lookup = &match agent.driver.identify_for_cluster(token).await {
        Ok(caller) => lookup.by(caller),
        Err(error) => {
            return cache(agent).update(&lookup, acl::refusal(&error), agent.driver.now());
        }
    };
    let (began, hit) = (Instant::now(), cache(agent).get(lookup, agent.driver.now()));
    let response = match &hit {
        Some(hit) if hit.is_new => timeout(SERVER_TIMEOUT, fresh).await.ok(),
        _ => Some(fresh.await),
    };
    match (response, hit) {
        (Some(response), hit) if response.status < 500 || hit.is_none() => {
            cache(agent).update(lookup, response, agent.driver.now())
        }
        (response, hit) => {
            if hit.is_some_and(|hit| !hit.is_new) {
                sleep_until(began + SERVER_TIMEOUT).await;
            }
            let hit = cache(agent).get(lookup, agent.driver.now()).map(|hit| hit.response);
            hit.or(response).unwrap_or_else(|| Response::text(500, "No cluster leader"))
        }
    }
}
