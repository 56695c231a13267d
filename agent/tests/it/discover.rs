//! Discovery against the real agent, in a network namespace of its own.

#![expect(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use uwasa_agent::mdns::Joined;
use uwasa_agent::mdns::{Discovery, Settings};
use uwasa_testkit::namespace;
use uwasa_testkit::process::Process;
use uwasa_testkit::program::{Installed, Program};

/// A network with one device on which multicast works: the loopback device does not pass on that of IPv6.
const SETUP: &str = "ip link add near type veth peer name far \
    && ip addr add 10.0.0.1/24 dev near \
    && ip link set near up && ip link set far up \
    && echo 1 > /proc/sys/net/ipv6/conf/far/disable_ipv6 \
    && ip addr add fe80::1/64 dev near nodad \
    && ip route add 224.0.0.0/4 dev near";

const TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn finds_and_is_found_by_serf() {
    let name = "discover::finds_and_is_found_by_serf";
    let Some(serf) = Program::Serf.or_skip() else { return };
    let Some(mut rerun) = namespace::rerun_as_root() else {
        return namespace::with_ip_or_skip(|_| {
            namespace::shell(SETUP);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(inside(&serf));
        });
    };
    // A skip is reported on standard error.
    let output = rerun.args(["--exact", name]).stderr(Stdio::inherit()).output().unwrap();
    // The exit status is not enough: it is 0 if the name matches no test.
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains("ok. 1 passed"), "{report}");
}

/// Discovery that tells what it would join.
fn discover(
    node: &str,
    addr: &str,
    disable: (bool, bool),
) -> (Discovery, mpsc::UnboundedReceiver<Vec<String>>) {
    let settings = Settings {
        cluster: "demo".to_owned(),
        addr: addr.parse::<SocketAddr>().unwrap(),
        interface: None,
        disable_ipv4: disable.0,
        disable_ipv6: disable.1,
        replay: false,
    };
    let (tell, joins) = mpsc::unbounded_channel();
    let discovery = Discovery::start_with(node, settings, move |addresses: Vec<String>| {
        let contacted = u32::try_from(addresses.len()).unwrap();
        tell.send(addresses).unwrap();
        async move { Joined { contacted, error: None } }
    });
    (discovery.unwrap(), joins)
}

async fn next(joins: &mut mpsc::UnboundedReceiver<Vec<String>>) -> Vec<String> {
    let mut join = tokio::time::timeout(TIMEOUT, joins.recv()).await.unwrap().unwrap();
    join.sort();
    join
}

async fn inside(serf: &Installed) {
    let (_first, mut joins) = discover("first one", "127.0.0.2:7950", (false, false));
    assert_eq!(next(&mut joins).await, ["127.0.0.2:7950"], "finds itself");

    let mut command = serf.command();
    command.args(["agent", "-node=real", "-bind=127.0.0.1:7946", "-rpc-addr=127.0.0.1:7373"]);
    let peer = Process::start(command.arg("-discover=demo"));
    // Discovery runs on this thread, and must answer meanwhile.
    let wait = move || (peer.wait_for_stdout("joining: ["), peer);
    let (log, _peer) = tokio::task::spawn_blocking(wait).await.unwrap();
    let line = log.lines().find(|line| line.contains("joining: [")).unwrap();
    assert!(line.contains("127.0.0.2:7950"), "{line}");

    for (number, disable) in [(3, (true, false)), (4, (false, true))] {
        let own = format!("127.0.0.{number}:7950");
        // On a busy machine an answer may miss the first join, so the discovery is repeated.
        let started = Instant::now();
        loop {
            let (_own, mut joins) = discover("other.one", &own, disable);
            let found = next(&mut joins).await;
            if found == ["127.0.0.1:7946", "127.0.0.2:7950", &own] {
                break;
            }
            assert!(started.elapsed() < TIMEOUT, "{own} found {found:?}");
        }
    }
}
