//! What a service manager hears of an agent.

use std::os::unix::net::UnixDatagram;
use std::process::Command;

use uwasa_testkit::process::{Process, Signal};
use uwasa_testkit::wait::DEADLINE;

/// Takes notes until one says `wanted`.
fn hears(manager: &UnixDatagram, wanted: &str) {
    let mut bytes = [0; 512];
    loop {
        let length = manager.recv(&mut bytes).unwrap_or_else(|error| panic!("{wanted}: {error}"));
        if String::from_utf8_lossy(&bytes[..length]).lines().any(|line| line == wanted) {
            return;
        }
    }
}

#[test]
fn a_service_manager_hears_that_the_agent_serves_lives_reloads_and_ends() {
    let dir = tempfile::tempdir().expect("a folder");
    let socket = dir.path().join("notify");
    let manager = UnixDatagram::bind(&socket).expect("a socket");
    manager.set_read_timeout(Some(DEADLINE)).expect("a limit");
    let process = std::process::id();
    let mut command = Command::new(env!("CARGO_BIN_EXE_agent"));
    command
        .arg("run")
        .arg(format!(
            "-bind=127.{}.{}.{}",
            201 + process % 50,
            process / 50 % 250,
            1 + process / 12_500 % 250
        ))
        .arg(format!("-rpc-addr=unix:{}", dir.path().join("rpc").display()))
        .env("NOTIFY_SOCKET", &socket)
        .env("WATCHDOG_USEC", "200000");
    let agent = Process::start(&mut command);
    hears(&manager, "READY=1");
    hears(&manager, "WATCHDOG=1");
    hears(&manager, "WATCHDOG=1");
    agent.signal(Signal::SIGHUP);
    hears(&manager, "RELOADING=1");
    hears(&manager, "READY=1");
    agent.signal(Signal::SIGINT);
    hears(&manager, "STOPPING=1");
    assert_eq!(agent.wait().code(), Some(0));
}
