//! Event handlers whose scripts fail, linger or shout, and what scripts inherit.

use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use uwasa_testkit::process::Process;
use uwasa_testkit::wait::wait_for;

use crate::world::{Agent, Kind, Wire, World};

/// An agent whose log has the usual level.
fn agent(world: &World, handlers: &[&str]) -> Agent {
    let mut spec = world.agent(Kind::Ours, "a").with("-log-level=info");
    for handler in handlers {
        spec = spec.handler(&handler.replace("DIR", &world.folder().display().to_string()));
    }
    spec.start()
}

/// Ends the processes whose numbers scripts have noted.
fn end_all(world: &World, notes: &str) {
    for number in world.read(notes).split_whitespace() {
        kill(Pid::from_raw(number.parse().expect("a PID")), Signal::SIGTERM).expect("it runs");
    }
}

#[test]
fn a_job_in_the_background_holds_up_neither_answers_nor_events() {
    let world = World::new(Wire::Plain);
    let agent = agent(
        &world,
        &[
            "query:job=sleep 300 2>&1 & echo $! >> DIR/jobs; echo started",
            "user:go=sleep 300 & echo $! >> DIR/jobs; echo $SERF_USER_LTIME >> DIR/runs",
        ],
    );
    let said = agent.does(&["query", "-timeout=20s", "-format=json", "job"]);
    assert!(said.contains(r#""a": "started\n""#), "{said}");
    for runs in 1..=3 {
        agent.does(&["event", "-coalesce=false", "go"]);
        wait_for("the next run", || {
            let seen = world.read("runs").lines().count();
            if seen == runs { Ok(()) } else { Err(seen) }
        });
    }
    end_all(&world, "jobs");
}

#[test]
fn the_log_says_what_a_failed_script_complained_of() {
    let world = World::new(Wire::Plain);
    let agent = agent(
        &world,
        &["user:x=printf 'no such config\\n\\033[2Jsecond' >&2; exit 3", "user:y=kill -9 $$"],
    );
    agent.does(&["event", "x"]);
    let log = agent.process.wait_for_stdout("exit status 3\n");
    assert!(!log.contains("script output"), "{log}");
    agent.process.wait_for_stdout(
        "[ERR] agent: The failed script wrote: no such config\n\\u001b[2Jsecond\n",
    );
    agent.does(&["event", "y"]);
    agent.process.wait_for_stdout("[ERR] agent: Error invoking script '2:kill': signal: killed\n");
}

#[test]
fn an_answer_is_as_long_as_configured_and_what_is_cut_is_told() {
    let world = World::new(Wire::Plain);
    let config = world.write("a.json", r#"{"query_response_size_limit": 20000}"#);
    let spec = world.agent(Kind::Ours, "a").with("-config-file").with(config);
    let agent = spec.handler("query=head -c $SERF_QUERY_NAME /dev/zero | tr '\\0' x").start();
    let answered = |size: &str| {
        let said = agent.does(&["query", "-timeout=5s", "-no-ack", size]);
        said.matches('x').count()
    };
    assert_eq!(answered("15000"), 15_000);
    // The rest is for the name and the like.
    let cut = answered("25000");
    assert!((19_900..20_000).contains(&cut), "{cut}");
    let kept = cut + "[too long: 25000 bytes, start cut off]\n".len();
    agent
        .process
        .wait_for_stdout(&format!("generated 25000 bytes of output, truncated to {kept}\n"));

    let other = world.agent(Kind::Ours, "b").handler("query=head -c 2000 /dev/zero").start();
    other.does(&["query", "-timeout=2s", "x"]);
    other.process.wait_for_stdout("[WARN] agent: response is 204");
}

#[test]
fn scripts_inherit_nothing_that_is_the_agents_own() {
    let world = World::new(Wire::Plain);
    let ip = world.empty_ip();
    let handler = "-event-handler=exec 2>&1; ulimit -S -n; grep -E 'Sig(Blk|Ign)' /proc/self/status; \
                   ls -l /proc/$$/fd | grep -cE 'socket:|anon_inode:'; echo $0 $#; exit 3";
    // As a careless supervisor starts it.
    let line = "ulimit -S -n 300; trap '' USR2 PIPE ALRM CHLD URG XFSZ QUIT; exec \"$0\" \"$@\"";
    let mut command = Command::new("bash");
    command.args(["-c", line]).arg(Kind::Ours.program()).args(["agent", "-node=a", handler]);
    command.args([format!("-bind={ip}"), format!("-rpc-addr={ip}:7373")]);
    let agent = Process::start(&mut command);
    let log = agent.wait_for_stdout("The failed script wrote");
    // Numbers 32 and 33 belong to the C library, which ignores them in what it starts.
    let log = log.replace("000000180000000", "000000000000000");
    let nothing = "0".repeat(16);
    let inherited = format!("wrote: 300\nSigBlk:\t{nothing}\nSigIgn:\t{nothing}\n0\n/bin/sh 0");
    assert!(log.contains(&inherited), "{log}");
}

#[test]
fn a_setting_in_a_handler_s_line_reaches_only_the_script() {
    let world = World::new(Wire::Plain);
    let agent = agent(&world, &["user:x=TOKEN=hush; echo $TOKEN > DIR/got; exit 3"]);
    agent.does(&["event", "-coalesce=false", "x"]);
    let log = agent.process.wait_for_stdout("exit status 3\n");
    assert_eq!(world.read("got"), "hush\n");
    for text in [log, agent.does(&["info"])] {
        assert!(text.contains("1:echo") && !text.contains("hush"), "{text}");
    }
    let refused = world.agent(Kind::Ours, "b").handler("TOKEN=hush x.sh").run();
    let said = format!("{refused:?}");
    assert!(said.contains("Event 'TOKEN' in handler 1") && !said.contains("hush"), "{said}");
}
