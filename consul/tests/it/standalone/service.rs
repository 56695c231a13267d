//! Notifications to a service manager, and signals.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::Command;

use uwasa_testkit::process::{Process, Signal};
use uwasa_testkit::wait::DEADLINE;

use crate::support::agent::{Agent, address, program};

/// Receives notifications until one contains the line `wanted`.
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
fn a_service_manager_gets_ready_watchdog_reloading_and_stopping() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("notify");
    let manager = UnixDatagram::bind(&socket).unwrap();
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    let ip = address();
    let mut command = Command::new(program());
    command
        .args(["agent", "-dev"])
        .args([format!("-bind={ip}"), format!("-client={ip}")])
        .env("NOTIFY_SOCKET", &socket)
        .env("WATCHDOG_USEC", "200000");
    let server = Process::start(&mut command);
    hears(&manager, "READY=1");
    hears(&manager, "WATCHDOG=1");
    server.signal(Signal::SIGHUP);
    hears(&manager, "RELOADING=1");
    hears(&manager, "READY=1");
    server.signal(Signal::SIGTERM);
    hears(&manager, "STOPPING=1");
    server.wait();
}

#[test]
fn a_notify_socket_may_be_in_the_abstract_namespace() {
    let mut agent = Agent::new(&serde_json::json!({}), true);
    let name = agent.dir.path().display().to_string();
    let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    agent.prefix = vec!["env".to_owned(), format!("NOTIFY_SOCKET=@{name}")];
    agent.start();
    hears(&manager, "READY=1");
}

#[test]
fn signals_that_consul_ignores_do_not_end_the_agent() {
    let mut agent = super::dev(&serde_json::json!({}));
    for signal in [Signal::SIGUSR1, Signal::SIGUSR2, Signal::SIGALRM, Signal::SIGXFSZ] {
        agent.signal(signal);
        agent.ready();
    }
}

#[test]
fn a_signal_between_the_first_answer_and_the_end_of_the_start_is_handled() {
    // `start_join` waits for this listener, which never answers.
    let silent = TcpListener::bind((address(), 0)).unwrap();
    let mut agent = super::dev(&serde_json::json!({"start_join": [silent.local_addr().unwrap()]}));
    assert_eq!(agent.stop(Signal::SIGINT).code(), Some(1));
    assert!(!agent.log().contains("Failed to join"), "{}", agent.log());
}
