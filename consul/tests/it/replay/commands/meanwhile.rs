//! The actions that happen while a recorded command runs.

use std::fs;
use std::thread;

use serde_json::{Value, json};
use uwasa_testkit::process::{Finished, Process, Signal};
use uwasa_testkit::wait::wait_for;

use super::scene::Scene;
use crate::support::agent::Agent;

/// Waits until a lock is held, and returns the holder's session.
fn holder(agent: &Agent, prefix: &str) -> String {
    wait_for("the lock is held", || {
        let found = agent.get(&format!("/v1/kv/{prefix}/.lock"));
        found[0]["Session"].as_str().map(str::to_owned)
    })
}

/// Waits until the recorded job of `consul lock` runs its `sleep`, which comes after its `trap`.
fn job_has_set_its_trap(lock: &Process) {
    let parent = |process: &u32| -> Option<u32> {
        let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok()
    };
    let is_its_sleep = |process: &u32| {
        fs::read_to_string(format!("/proc/{process}/comm")).is_ok_and(|name| name == "sleep\n")
            && std::iter::successors(Some(*process), parent).any(|it| it == lock.id())
    };
    wait_for("the job sleeps", || {
        let entries = fs::read_dir("/proc").expect("procfs").flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find(is_its_sleep)
    });
}

/// Compares the key and session of a held lock with the recording.
fn seen(agent: &Agent, want: &Value) {
    let session = holder(agent, "lk1");
    let (key, session) =
        (agent.get("/v1/kv/lk1/.lock"), agent.get(&format!("/v1/session/info/{session}")));
    assert_eq!(
        (&key[0]["Flags"], &key[0]["LockIndex"]),
        (&want[0]["Flags"], &want[0]["LockIndex"])
    );
    for (name, value) in want[0]["session"].as_object().expect("fields") {
        assert_eq!(session[0][name], *value, "{name}");
    }
}

/// Runs a step, and the actions that were recorded with it.
pub(crate) fn run(scene: &mut Scene, case: &str, number: usize, step: &Value) -> Finished {
    let agent = &scene.agent;
    let what = step["what"].as_str().expect("a string");
    let put = |path: &str, body: Value| assert_eq!(agent.put(path, &body).status, 200, "{path}");
    if what == "the value of the snapshot is back" {
        return scene.start(step).finish();
    }
    if case == "snapshot" && number == 2 {
        put("/v1/kv/snap", json!("after"));
    }
    if case == "agent-banner" {
        // The step starts its own agent on the same ports.
        scene.agent.stop(Signal::SIGKILL);
        let running = scene.start(step);
        running.wait_for_stdout("agent running!");
        running.signal(if what.contains("SIGINT") { Signal::SIGINT } else { Signal::SIGTERM });
        let done = running.finish();
        scene.agent.start().ready();
        return done;
    }
    if what.starts_with("another holds it") {
        // It holds the lock throughout this step, and into the next one.
        let job = "while [ -e agent.json ] && [ ! -e tried ]; do sleep 0.1; done; sleep 1";
        let other = json!({"argv": ["lock", "busy", job], "env": step["env"]});
        let other = scene.start(&other);
        holder(agent, "busy");
        let done = scene.start(step).finish();
        fs::write(agent.dir.path().join("tried"), "").expect("a file");
        thread::spawn(move || other.wait());
        return done;
    }
    let running = scene.start(step);
    if let Some(want) = step.get("seen_during").filter(|seen| !seen.is_null()) {
        seen(agent, want);
    }
    let told = |times: usize| drop(running.wait_for_stdout_times("index=set", times));
    match what {
        "w/a set to 2, w/other set, w/a deleted" => {
            told(1);
            put("/v1/kv/w/a", json!(2));
            told(2);
            put("/v1/kv/w/other", json!(2));
            assert_eq!(agent.send("DELETE", "/v1/kv/w/a", &Value::Null).status, 200);
            told(3);
        }
        "the key appears later" => {
            told(1);
            agent.write("/v1/kv/late", "now");
            told(2);
        }
        "w/n added" => {
            told(1);
            agent.write("/v1/kv/w/n", "n");
            told(2);
        }
        "service late registered" => {
            told(1);
            put("/v1/agent/service/register", json!({"Name": "late"}));
            told(2);
        }
        "its check turns critical" => {
            told(1);
            put("/v1/agent/check/fail/service:api1", Value::Null);
            told(2);
        }
        "no instance has the tag" => told(1),
        "the event go fired with p1, then p2" => {
            told(1);
            agent.write("/v1/event/fire/go", "p1");
            told(2);
            agent.write("/v1/event/fire/go", "p2");
            told(3);
        }
        "the session is destroyed: the lock is lost" => {
            let session = holder(agent, "lk2");
            job_has_set_its_trap(&running);
            put(&format!("/v1/session/destroy/{session}"), Value::Null);
        }
        "the command itself gets SIGTERM" => {
            holder(agent, "lk3");
            job_has_set_its_trap(&running);
            running.signal(Signal::SIGTERM);
        }
        "the command itself gets SIGINT" => {
            holder(agent, "lk4");
            job_has_set_its_trap(&running);
            running.signal(Signal::SIGINT);
        }
        _ => {}
    }
    if case == "watch-handler" && step["exit"] == 0 {
        // The signal also ends a handler that still runs.
        let lines = step["stdout"].as_str().expect("a string").lines().count();
        wait_for("the handler has spoken", || {
            (running.stdout().lines().count() >= lines).then_some(())
        });
        running.signal(Signal::SIGINT);
    }
    running.finish()
}
