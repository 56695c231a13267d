//! The final repair: after the run, all servers come back on a perfect network. The cluster must then accept a write, and show which
//! writes it has kept. A server's own claim to be the leader proves nothing, so only answered requests count.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use serde_json::Value;
use tokio::task::JoinSet;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::CallResult;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::http::Api;
use super::keys::{KEYS, WRITTEN, stored_key, value_of};
use crate::cluster::{Cluster, sleep};
use crate::history::{ABSENT, Action, Call, Kept, Outcome};
use crate::liveness::election_deadline;

const RETRY: Nanos = 100 * MILLISECOND;
const WRITE_TIMEOUT: Nanos = 10 * SECOND;

/// Waits for the cluster, whose servers all run, and reads its keys. The error says what the cluster has failed to do.
pub(crate) async fn recover(cluster: &Rc<Cluster>) -> Result<Kept, String> {
    let (deadline, last_error) =
        (election_deadline(cluster.servers()), Rc::new(RefCell::new(CallResult::Timeout)));
    let failure = |what: &str| {
        let error = if let CallResult::Error(text) = &*last_error.borrow() {
            format!("The last error was {text:?}")
        } else {
            "The last request got no answer".into()
        };
        format!(
            "after the run, with all servers up on a perfect network, {what} within {}. {error}",
            nanos_text(deadline)
        )
    };
    // A follower may not know the leader yet, so all servers are asked at once.
    let mut writers = JoinSet::new();
    for host in 0..cluster.servers().count {
        writers.spawn_local(write(Api::new(cluster, host), Rc::clone(&last_error)));
    }
    let Some(Some(Ok(host))) = within(deadline, writers.join_next()).await else {
        return Err(failure("no server accepted a write"));
    };
    drop(writers);
    let read = async {
        loop {
            match read_all(Api::new(cluster, host), deadline).await {
                Ok(kept) => return kept,
                Err(error) => *last_error.borrow_mut() = error,
            }
            sleep(RETRY).await;
        }
    };
    let kept = within(deadline, read).await;
    kept.ok_or_else(|| {
        failure(&format!("{} accepted a write but answered no consistent read", cluster.name(host)))
    })
}

/// The time is counted in short sleeps, so that a machine that stalls does not use it up.
async fn within<T>(time: Nanos, work: impl Future<Output = T>) -> Option<T> {
    let expiry = async {
        for _ in 0..time / RETRY {
            sleep(RETRY).await;
        }
    };
    tokio::select! {
        result = work => Some(result),
        () = expiry => None,
    }
}

/// Returns its host as soon as that has accepted a write.
async fn write(mut api: Api, last_error: Rc<RefCell<CallResult>>) -> NodeIndex {
    loop {
        let response = api.call("PUT", "/v1/kv/sim/repaired", Bytes::new(), WRITE_TIMEOUT).await;
        *last_error.borrow_mut() = match response {
            Ok(it) if it.json() == Ok(Value::Bool(true)) => return api.host,
            Ok(it) => it.error(),
            Err(error) => error,
        };
        sleep(RETRY).await;
    }
}

/// Reads the list of writes. It also adds a last read of each key to the history, which finds a lost write that no client has missed.
async fn read_all(mut api: Api, timeout: Nanos) -> Result<Kept, CallResult> {
    let cluster = Rc::clone(&api.cluster);
    let asked = cluster.now();
    let written = api.get(&format!("/v1/kv/{WRITTEN}?recurse&consistent"), timeout).await?;
    let began = cluster.now();
    let stored = api.get(&format!("/v1/kv/{KEYS}?recurse&consistent"), timeout).await?;
    let stored =
        stored.as_array().into_iter().flatten().filter_map(|it| Some((it["Key"].as_str()?, it)));
    let (stored, ended) = (BTreeMap::from_iter(stored), Some(cluster.now()));
    let keys = BTreeSet::from_iter(cluster.calls.borrow().iter().map(|it| it.key));
    let client = (0..)
        .zip(cluster.servers().clients.iter().flat_map(|it| &it.on))
        .last()
        .map_or(0, |it| it.0 + 1);
    for key in keys {
        let action = Action::Read(
            stored.get(stored_key(key).as_str()).map_or(ABSENT, |it| value_of(&cluster, it)),
        );
        cluster.calls.borrow_mut().push(Call {
            client,
            host: api.host,
            key,
            action,
            outcome: Outcome::Done,
            began,
            ended,
        });
    }
    let number = |it: &Value| it["Key"].as_str()?.strip_prefix(WRITTEN)?.parse().ok();
    Ok(Kept {
        asked,
        values: written.as_array().into_iter().flatten().filter_map(number).collect(),
    })
}
