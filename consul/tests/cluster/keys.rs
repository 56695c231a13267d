//! Keys that are written and read while things happen.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use serde_json::json;

use crate::agent::{Agent, Answer, call, wait_for};

/// Before a refused write is tried again with another key.
const PAUSE: Duration = Duration::from_millis(20);

/// Writes a key; whether that was acknowledged.
pub(crate) fn write(agent: &Agent, key: &str) -> bool {
    let answer = call(agent.ip, ("PUT", &format!("/v1/kv/{key}")), &[], Some(key.as_bytes()));
    answer.is_ok_and(|answer| answer.status == 200 && answer.json() == true)
}

/// Writes a key; it may take until there is a leader.
pub(crate) fn write_soon(agent: &Agent, key: &str) {
    wait_for(&format!("{} takes {key}", agent.name()), || write(agent, key).then_some(()));
}

pub(crate) fn ask(agent: &Agent, target: &str) -> Answer {
    call(agent.ip, ("GET", target), &[], None).expect("an answer")
}

/// All keys that begin so, as the leader knows them.
pub(crate) fn kept(agent: &Agent, prefix: &str) -> BTreeSet<String> {
    let target = format!("/v1/kv/{prefix}?keys&consistent");
    let found = wait_for("the keys", || {
        let answer = call(agent.ip, ("GET", &target), &[], None).ok()?;
        matches!(answer.status, 200 | 404).then_some(answer)
    });
    serde_json::from_value(found.json()).unwrap_or_default()
}

/// Waits until an agent has these keys in tables of its own.
pub(crate) fn has_itself(agent: &Agent, prefix: &str, wanted: &BTreeSet<String>) {
    wait_for(&format!("{} has all keys", agent.name()), || {
        let found = agent.get(&format!("/v1/kv/{prefix}?keys&stale"));
        (found == json!(wanted)).then_some(())
    });
}

/// Sets itself when it goes out of scope, also after a failure.
pub(crate) struct End<'a>(pub(crate) &'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Writes one key after the other through each of these agents while `happens` runs, and tells which were acknowledged.
///
/// `happens` gets a function that waits for so many more of them.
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
            wait_for("writes go on", || (len() >= wanted).then_some(()));
        });
    });
    acknowledged.into_inner().unwrap()
}

/// Writes some keys, and tells all that begin so.
pub(crate) fn some_keys(agent: &Agent, prefix: &str) -> BTreeSet<String> {
    write_while(prefix, &[agent], |go_on| go_on(200));
    kept(agent, prefix)
}
