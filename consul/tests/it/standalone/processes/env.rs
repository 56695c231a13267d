//! `consul env`.

use nix::sys::signal::Signal;
use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::{Client, NESTED, appears, ends, pid, runs};
use crate::standalone::{dev, put};
use crate::support::agent::Agent;

/// Appends its variable to the file `starts`, and waits.
const LOGS_AND_WAITS: &str = "echo $$ > pid; echo \"start $colour\" >> starts; exec sleep 300";

#[test]
fn keys_become_the_environment_and_the_exit_status_passes_through() {
    let agent = dev(&json!({}));
    for (key, value) in [
        ("base/a", "1"),
        ("base/db/host", "x y\nz"),
        ("app/a", "$(2)"),
        ("apple/b", "3"),
        ("app/nul", "\0"),
    ] {
        agent.write(&format!("/v1/kv/{key}"), value);
    }
    let flags = ["env", "-prefix=base", "-prefix=/app/", "-prefix=empty", "-once"];
    let client = Client::start(
        &agent,
        &[&flags[..], &["-pristine", "-upcase", "-sanitize", "env"]].concat(),
    );
    assert_eq!(
        (client.end(), client.process.stdout()),
        (Some(0), "A=$(2)\nDB_HOST=x y\nz\n".to_owned())
    );
    assert!(client.process.stderr().contains("key \"app/nul\" is skipped"));
    for (script, status) in
        [("test -n \"$CONSUL_HTTP_ADDR$a\" && exit 42", 42), ("kill -KILL $$", 137)]
    {
        assert_eq!(
            Client::start(&agent, &[&flags[..], &["sh", "-c", script]].concat()).end(),
            Some(status)
        );
    }
}

#[test]
fn a_burst_of_changes_restarts_the_whole_command_once() {
    let agent = dev(&json!({}));
    agent.write("/v1/kv/app/colour", "red");
    let script = format!("echo \"start $colour\" >> starts; {NESTED}");
    let client = Client::start(&agent, &["env", "-prefix=app", "-wait=2s:1m", &script]);
    let first = pid(&client.dir, "pid");
    ["green", "red", "blue"].iter().for_each(|colour| agent.write("/v1/kv/app/colour", colour));
    appears(&client.dir, "starts", "blue");
    assert_eq!((client.read("starts"), runs(first)), ("start red\nstart blue\n".to_owned(), false));
    let second =
        wait_for("the new PID", || Some(pid(&client.dir, "pid")).filter(|it| *it != first));
    client.process.signal(Signal::SIGTERM);
    assert_eq!(client.end(), Some(143));
    ends(second);
}

#[test]
fn signals_pass_through_and_a_change_may_be_one() {
    let agent = dev(&json!({}));
    let script = "trap 'echo hup' HUP; trap 'echo usr1' USR1; trap 'exit 7' TERM; echo ready; while :; do sleep 0.05; done";
    let client = Client::start(
        &agent,
        &["env", "-prefix=app", "-wait=0", "-reload-signal=hup", "sh", "-c", script],
    );
    client.prints("ready");
    client.process.signal(Signal::SIGUSR1);
    client.prints("usr1");
    agent.write("/v1/kv/app/colour", "red");
    client.prints("hup");
    client.process.signal(Signal::SIGTERM);
    assert_eq!((client.end(), client.process.stdout()), (Some(7), "ready\nusr1\nhup\n".to_owned()));
}

#[test]
fn keys_that_acls_hide_do_not_count_as_deleted() {
    const APP: &str = "22222222-2222-4222-8222-222222222222";
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root", "default": APP}});
    let mut agent = Agent::new(&json!({"acl": acl}), true);
    agent.token = "root";
    agent.start().ready();
    let policy = agent.put("/v1/acl/policy", &json!({"Name": "app"})).json();
    let allow = |prefix: &str| {
        let rules = format!(
            r#"key_prefix "{prefix}" {{ policy = "read" }} key "app/secret" {{ policy = "deny" }}"#
        );
        let target = format!("/v1/acl/policy/{}", policy["ID"].as_str().unwrap());
        put(&agent, &target, &json!({"Name": "app", "Rules": rules}));
    };
    put(&agent, "/v1/acl/token", &json!({"SecretID": APP, "Policies": [{"Name": "app"}]}));
    // A caller without a token is not told that a listing is filtered.
    for token in [format!("-token={APP}"), "-token=".to_owned()] {
        allow("app/");
        ["colour", "size", "secret"]
            .iter()
            .for_each(|key| agent.write(&format!("/v1/kv/app/{key}"), "red"));
        let client =
            Client::start(&agent, &["env", &token, "-prefix=app", "-wait=0", LOGS_AND_WAITS]);
        appears(&client.dir, "starts", "red");
        allow("app/size");
        agent.write("/v1/kv/app/colour", "blue");
        // A change that the token cannot see need not end a blocking query.
        agent.write("/v1/kv/app/size", "large");
        client.complains(r#"ACLs hide "app/colour""#);
        allow("other/");
        let once = Client::start(&agent, &["env", &token, "-prefix=app", "-once", "echo", "ran"]);
        assert_eq!((once.end(), once.process.stdout()), (Some(1), String::new()), "{token}");
        if token != "-token=" {
            // Only a folder is readable.
            agent.write("/v1/kv/app/folder/", "");
            allow("app/folder/");
            let once =
                Client::start(&agent, &["env", &token, "-prefix=app", "-once", "echo", "ran"]);
            assert_eq!((once.end(), once.process.stdout()), (Some(1), String::new()));
        }
        allow("app/");
        appears(&client.dir, "starts", "blue");
        assert_eq!(client.read("starts"), "start red\nstart blue\n");
        // A key that is really deleted disappears, although another one is hidden.
        assert_eq!(agent.send("DELETE", "/v1/kv/app/colour", &json!(null)).status, 200);
        appears(&client.dir, "starts", "start \n");
    }
}

#[test]
fn without_a_server_the_command_keeps_its_values() {
    let mut agent = Agent::new(&json!({"server": true, "bootstrap": true}), false);
    agent.start().ready().write("/v1/kv/app/colour", "red");
    let client = Client::start(&agent, &["env", "-prefix=app", "-wait=0", LOGS_AND_WAITS]);
    let first = pid(&client.dir, "pid");
    agent.stop(Signal::SIGKILL);
    client.complains("retrying");
    let once = Client::start(&agent, &["env", "-prefix=app", "-once", "echo", "ran"]);
    assert_eq!((once.end(), once.process.stdout()), (Some(1), String::new()));
    agent.start().ready();
    client.complains("can be read again");
    assert!(runs(first));
    agent.write("/v1/kv/app/colour", "blue");
    appears(&client.dir, "starts", "blue");
    assert_eq!(client.read("starts"), "start red\nstart blue\n");
}

#[test]
fn an_environment_that_is_too_large_does_not_end_the_command() {
    let agent = dev(&json!({}));
    agent.write("/v1/kv/app/colour", "red");
    let client = Client::start(&agent, &["env", "-prefix=app", "-wait=1s:1m", LOGS_AND_WAITS]);
    appears(&client.dir, "starts", "red");
    // Linux takes at most 6 MiB, whatever the limit of the stack.
    (0..60).for_each(|key| agent.write(&format!("/v1/kv/app/k{key}"), &"x".repeat(120_000)));
    client.complains("it starts with its former variables");
    appears(&client.dir, "starts", "start red\nstart red\n");
}

#[test]
fn a_wrong_command_line_names_the_flag_and_starts_nothing() {
    let agent = dev(&json!({}));
    for (args, error) in [
        (&["env", "true"][..], "-prefix"),
        (&["env", "-prefix=a"], "Must specify a command"),
        (&["env", "-prefix=a", "-wait=5s:1s", "true"], "-wait cannot be \"5s:1s\""),
        (&["env", "-prefix=a", "-reload-signal=LOUD", "true"], "-reload-signal cannot be \"LOUD\""),
        (&["env", "-prefix=a", "no-such-program"], "no-such-program"),
    ] {
        let client = Client::start(&agent, args);
        assert_eq!(client.end(), Some(1));
        assert!(client.process.stderr().contains(error), "{args:?}: {}", client.process.stderr());
    }
}
