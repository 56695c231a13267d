//! What `consul` does on every operating system.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use hickory_proto::op::Message;
use serde_json::json;
use uwasa_testkit::portable::{Host, Process, free_address, wait_until};
use uwasa_testkit::portable_test;

const CONSUL: &str = env!("CARGO_BIN_EXE_consul");

struct Agent {
    process: Process,
    /// The flag that directs a command to it.
    http: String,
    dns: SocketAddr,
}

impl Agent {
    /// Starts a server, and waits until it can create sessions.
    fn start(host: &Host, flags: &[&str]) -> Self {
        let [http, dns, server, lan] = std::array::from_fn(|_| free_address());
        let config = json!({
            "node_name": "a", "bind_addr": "127.0.0.1", "enable_script_checks": true,
            "ports": {"http": http.port(), "dns": dns.port(), "server": server.port(), "serf_lan": lan.port(), "serf_wan": -1},
        });
        host.write("agent.json", &config.to_string());
        let process = host.start(CONSUL, &[&["agent", "-config-file=agent.json"], flags].concat());
        let http = format!("-http-addr={http}");
        // The leader registers this service together with `serfHealth`.
        wait_until("the server is in the catalog", || {
            host.start(CONSUL, &["catalog", "services", &http]).wait().1 == "consul"
        });
        Self { process, http, dns }
    }

    /// The A records of the service `web`.
    fn lookup(&self) -> Vec<String> {
        let query = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x01\0\x01";
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        socket.send_to(query, self.dns).unwrap();
        let mut answer = [0; 512];
        let (length, from) = socket.recv_from(&mut answer).unwrap();
        assert_eq!(from, self.dns);
        let answer = Message::from_vec(&answer[..length]).unwrap();
        answer.answers.iter().map(|record| record.data.to_string()).collect()
    }
}

portable_test!(dns_follows_a_script_check);
fn dns_follows_a_script_check(host: &Host) {
    let agent = Agent::start(host, &["-dev"]);
    let args = if cfg!(windows) {
        ["cmd", "/C", "if exist down exit 2"]
    } else {
        ["sh", "-c", "test ! -e down || exit 2"]
    };
    let check = json!({"args": args, "interval": "1s"});
    let service = json!({"service": {"name": "web", "address": "192.0.2.7", "check": check}});
    host.write("web.json", &service.to_string());
    host.run(CONSUL, &["services", "register", &agent.http, "web.json"]);
    wait_until("the check passes", || agent.lookup() == ["192.0.2.7"]);
    host.write("down", "");
    wait_until("the check fails", || agent.lookup().is_empty());
}

portable_test!(a_killed_server_keeps_its_data);
fn a_killed_server_keeps_its_data(host: &Host) {
    let flags = ["-server", "-bootstrap-expect=1", "-data-dir=data"];
    let agent = Agent::start(host, &flags);
    host.run(CONSUL, &["kv", "put", &agent.http, "key", "kept"]);
    drop(agent.process);
    let args = [&["agent", "-config-file=agent.json"][..], &flags].concat();
    let _restarted = host.start(CONSUL, &args);
    wait_until("the key is back", || {
        host.start(CONSUL, &["kv", "get", &agent.http, "key"]).wait().1 == "kept"
    });
}

portable_test!(lock_runs_its_job_in_the_shell);
fn lock_runs_its_job_in_the_shell(host: &Host) {
    let agent = Agent::start(host, &["-dev"]);
    let lock = |job| host.start(CONSUL, &["lock", &agent.http, "-child-exit-code", "jobs", job]);
    let job = if cfg!(windows) { "echo %CONSUL_LOCK_HELD%" } else { "echo $CONSUL_LOCK_HELD" };
    assert_eq!(lock(job).wait(), (Some(0), "true".to_owned()));
    assert_eq!(lock("exit 7").wait().0, Some(2));
}

portable_test!(
    #[cfg_attr(not(unix), ignore = "needs Unix: signals")]
    the_workers_of_a_lock_get_sigterm_and_time_to_clean_up
);
fn the_workers_of_a_lock_get_sigterm_and_time_to_clean_up(host: &Host) {
    let agent = Agent::start(host, &["-dev"]);
    let worker = "trap 'sleep 0.3; echo cleaned > state; exit' TERM
                  echo started > state
                  n=0; while [ $n -lt 600 ]; do sleep 0.2; n=$((n + 1)); done";
    host.write("worker", worker);
    let mut lock = host.start(CONSUL, &["lock", &agent.http, "jobs", "sh ./worker; true"]);
    wait_until("the worker runs", || host.read("state") == "started");
    #[cfg(unix)]
    lock.signal(uwasa_testkit::process::Signal::SIGTERM);
    assert_eq!(lock.wait().0, Some(0));
    assert_eq!(host.read("state"), "cleaned");
}

portable_test!(
    #[cfg_attr(not(unix), ignore = "needs Unix: signals")]
    a_lock_under_nohup_survives_sighup
);
fn a_lock_under_nohup_survives_sighup(host: &Host) {
    let agent = Agent::start(host, &["-dev"]);
    let nohup = "trap '' HUP; exec \"$0\" \"$@\"";
    let job = "kill -HUP $PPID $$; sleep 0.3; echo survived";
    assert_eq!(
        host.run("sh", &["-c", nohup, CONSUL, "lock", &agent.http, "jobs", job]),
        "survived"
    );
}
