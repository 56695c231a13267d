//! KV helpers that write and read while faults happen.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use crate::support::agent::{Agent, Response, call};

/// The delay after a failed write.
const PAUSE: Duration = Duration::from_millis(20);

/// Writes a key, and returns whether the write was acknowledged.
pub(crate) fn write(agent: &Agent, key: &str) -> bool {
    let answer = call(agent.ip, ("PUT", &format!("/v1/kv/{key}")), &[], Some(key.as_bytes()));
    answer.is_ok_and(|answer| answer.status == 200 && answer.json() == true)
}

/// Writes a key, retrying until there is a leader.
pub(crate) fn write_with_retry(agent: &Agent, key: &str) {
    wait_for(&format!("{} takes {key}", agent.name()), || write(agent, key).then_some(()));
}

pub(crate) fn ask(agent: &Agent, target: &str) -> Response {
    call(agent.ip, ("GET", target), &[], None).expect("a response")
}

/// Lists the keys under a prefix with a consistent read.
pub(crate) fn list_keys(agent: &Agent, prefix: &str) -> BTreeSet<String> {
    let target = format!("/v1/kv/{prefix}?keys&consistent");
    let found = wait_for("the keys", || {
        let answer = call(agent.ip, ("GET", &target), &[], None).ok()?;
        matches!(answer.status, 200 | 404).then_some(answer)
    });
    serde_json::from_value(found.json()).unwrap_or_default()
}

/// Waits until a stale read on this agent returns exactly these keys.
pub(crate) fn wait_for_local_keys(agent: &Agent, prefix: &str, wanted: &BTreeSet<String>) {
    wait_for(&format!("{} has all keys", agent.name()), || {
        let found = agent.get(&format!("/v1/kv/{prefix}?keys&stale"));
        (found == json!(wanted)).then_some(())
    });
}

/// Sets a flag when it is dropped, also during a panic.
pub(crate) struct End<'a>(pub(crate) &'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Writes keys through each of these agents while `happens` runs, and returns the acknowledged ones.
///
/// `happens` gets a function that waits for a number of further acknowledgements.
pub(crate) fn write_while(
    prefix: &str,
    through: &[&Agent],
    happens: impl FnOnce(&dyn Fn(usize)),
) -> BTreeSet<String> {
    let (next, acknowledged, is_over) =
        (AtomicUsize::new(0), Mutex::new(BTreeSet::new()), AtomicBool::new(false));
    scope(|scope| {
        let _end = End(&is_over);
        for agent in through {
            scope.spawn(|| {
                while !is_over.load(Ordering::Acquire) {
                    let key = format!("{prefix}{}", next.fetch_add(1, Ordering::Relaxed));
                    if write(agent, &key) {
                        acknowledged.lock().unwrap().insert(key);
                    } else {
                        sleep(PAUSE);
                    }
                }
            });
        }
        happens(&|more| {
            let len = || acknowledged.lock().unwrap().len();
            let wanted = len() + more;
            wait_for("writes succeed", || (len() >= wanted).then_some(()));
        });
    });
    acknowledged.into_inner().unwrap()
}

/// Writes 200 keys or more, and returns all keys under the prefix.
pub(crate) fn some_keys(agent: &Agent, prefix: &str) -> BTreeSet<String> {
    // Concurrent writes share an fsync.
    write_while(prefix, &[agent; 4], |progress| progress(200));
    list_keys(agent, prefix)
}
