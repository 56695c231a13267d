//! The job of `consul lock`.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use serde_json::{Value, json};
use uwasa_testkit::strace::Strace;

use super::{Client, NESTED, ends, pid, runs};
use crate::standalone::{dev, put};
use crate::support::agent::{Agent, program};

fn destroy_sessions(agent: &Agent) {
    for session in agent.get("/v1/session/list").as_array().unwrap() {
        put(
            agent,
            &format!("/v1/session/destroy/{}", session["ID"].as_str().unwrap()),
            &Value::Null,
        );
    }
}

#[test]
fn a_lost_lock_or_semaphore_ends_the_whole_group() {
    let agent = dev(&json!({}));
    let clients = [("-n=1", "lock"), ("-n=2", "semaphore")].map(|(holders, prefix)| {
        Client::start(&agent, &["lock", "-child-exit-code", holders, prefix, NESTED])
    });
    let jobs = clients.each_ref().map(|client| pid(&client.dir, "pid"));
    destroy_sessions(&agent);
    for (client, job) in clients.into_iter().zip(jobs) {
        assert_eq!(client.end(), Some(2));
        assert_eq!(client.process.stderr(), "Error running handler: signal: terminated\n");
        assert!(!runs(job));
    }
}

#[test]
fn every_signal_ends_the_job_and_frees_the_lock() {
    let agent = dev(&json!({}));
    let job = format!("ulimit -c 0; {NESTED}");
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT] {
        let client = Client::start(&agent, &["lock", "jobs", &job]);
        let job = pid(&client.dir, "pid");
        // SIGTSTP must not suspend it: it could neither renew its session nor handle the next signal.
        client.process.signal(Signal::SIGTSTP);
        client.process.signal(signal);
        assert_eq!(client.end(), Some(0), "{signal}");
        assert!(!runs(job), "{signal}");
        assert_eq!(agent.get("/v1/session/list"), json!([]), "{signal}");
    }
}

#[test]
fn a_grandchild_that_ignores_sigterm_is_killed_even_if_lock_is() {
    let agent = dev(&json!({}));
    let job = "sh -c 'trap \"\" TERM; echo $$ > pid; exec sleep 300'; true";
    let [asked, killed] = ["a", "b"].map(|key| Client::start(&agent, &["lock", key, job]));
    let jobs = [&asked, &killed].map(|client| pid(&client.dir, "pid"));
    asked.process.signal(Signal::SIGTERM);
    assert_eq!(asked.end(), Some(0));
    assert!(!runs(jobs[0]));
    // Not earlier: a job can write its PID before `lock` has passed it to the watchdog.
    killed.process.signal(Signal::SIGKILL);
    ends(jobs[1]);
}

#[test]
fn a_trap_that_waits_for_a_foreground_command_gets_to_run() {
    let agent = dev(&json!({}));
    let job = format!("trap 'echo cleaned; exit' TERM; {NESTED}");
    let client = Client::start(&agent, &["lock", "jobs", &job]);
    pid(&client.dir, "pid");
    client.process.signal(Signal::SIGTERM);
    client.end();
    assert_eq!(client.process.stdout(), "cleaned\n");
}

#[test]
fn listing_the_group_takes_nothing_from_the_time_until_sigkill() {
    let Some(strace) = Strace::or_skip() else { return };
    let agent = dev(&json!({}));
    let job = format!("trap 'echo cleaned; exit' TERM; {NESTED}");
    let mut command = Command::new(program());
    command.env_remove("UWASA_PORTABLE");
    let client = Client::start_with(&agent, command, &["lock", "jobs", &job], "");
    pid(&client.dir, "pid");
    // Reading /proc takes longer than the 5 s that the job has.
    let (delay, since) = (Duration::from_secs(6), Instant::now());
    let _slow = strace.delay_once(client.process.pid(), "getdents64", delay);
    client.process.signal(Signal::SIGTERM);
    client.end();
    assert!(since.elapsed() >= delay, "the listing was not delayed");
    assert_eq!(client.process.stdout(), "cleaned\n");
}

#[test]
fn the_work_of_a_killed_shell_does_not_outlive_the_lock() {
    let agent = dev(&json!({}));
    let client = Client::start(&agent, &["lock", "jobs", &format!("echo $$ > shell; {NESTED}")]);
    let job = pid(&client.dir, "pid");
    kill(pid(&client.dir, "shell"), Signal::SIGKILL).unwrap();
    client.end();
    assert_eq!(client.process.stderr(), "Error running handler: signal: killed\n");
    assert!(!runs(job));
}

#[test]
fn an_ignored_sighup_stays_ignored() {
    let agent = dev(&json!({}));
    let mut nohup = Command::new("/bin/sh");
    nohup.args(["-c", "trap '' HUP; exec \"$@\"", "nohup"]).arg(program());
    let job = "kill -HUP $PPID $$; sleep 0.3; echo survived";
    let client = Client::start_with(&agent, nohup, &["lock", "jobs", job], "");
    assert_eq!(client.end(), Some(0));
    assert_eq!(client.process.stdout(), "survived\n");
}

#[test]
fn the_shell_is_that_of_the_environment() {
    let agent = dev(&json!({}));
    let shell = agent.dir.path().join("shell");
    let source = shell.with_extension("txt");
    fs::write(&source, "#!/bin/sh\necho \"own shell: $*\"\n").unwrap();
    // Another process writes it: a child that a test forks here would hold it open, and `exec` would fail with ETXTBSY.
    assert!(Command::new("install").arg(source).arg(&shell).status().unwrap().success());
    let mut command = Command::new(program());
    command.env("SHELL", shell);
    let client = Client::start_with(&agent, command, &["lock", "jobs", "a", "b"], "");
    assert_eq!(client.end(), Some(0));
    assert_eq!(client.process.stdout(), "own shell: -c a b\n");
}

#[test]
fn flags_take_effect_or_are_refused_by_name() {
    let agent = dev(&json!({}));
    for flags in [&["-timeout=-1s"][..], &["-stale"], &["-try=1s", "-timeout=2s"]] {
        let client = Client::start(&agent, &[&["lock"], flags, &["jobs", "true"]].concat());
        assert_eq!(client.end(), Some(1));
        let name = flags[0].split('=').next().unwrap();
        assert!(client.process.stderr().contains(name), "{}", client.process.stderr());
    }
    let client = Client::start(&agent, &["lock", "-timeout=1ns", "/a//b/", "echo held"]);
    assert_eq!((client.end(), &*client.process.stdout()), (Some(0), "held\n"));
}

/// Names the terminal for the copy of this test that becomes a session leader on it.
const TERMINAL: &str = "UWASA_TEST_TERMINAL";

#[test]
fn a_job_reads_the_terminal_and_gives_it_back() {
    if let Some(path) = std::env::var_os(TERMINAL) {
        nix::unistd::setsid().unwrap();
        // The first terminal that a session leader opens becomes its controlling terminal.
        let terminal = File::options().read(true).write(true).open(path).unwrap();
        let job = "read line; echo \"job: $line\"";
        let script = "\"$0\" lock -pass-stdin jobs \"$1\"; read line; echo \"script: $line\"";
        let error = Command::new("/bin/sh")
            .args(["-c", script])
            .arg(program())
            .arg(job)
            .stdin(terminal)
            .exec();
        panic!("{error}");
    }
    let agent = dev(&json!({}));
    let pty = nix::pty::openpty(None, None).unwrap();
    let mut copy = Command::new(std::env::current_exe().unwrap());
    copy.env(TERMINAL, nix::unistd::ttyname(&pty.slave).unwrap());
    let path = concat!(module_path!(), "::a_job_reads_the_terminal_and_gives_it_back");
    let (_crate, name) = path.split_once("::").unwrap();
    let client = Client::start_with(&agent, copy, &["--exact", name], "");
    let mut keyboard = File::from(pty.master);
    keyboard.write_all(b"one\ntwo\n").unwrap();
    client.prints("job: one\nscript: two\n");
}
