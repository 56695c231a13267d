use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use uwasa_core::time::{Instant, SECOND};

use super::*;

const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8300);
const HOUR: u64 = 3_600;

fn at(second: u64) -> Instant {
    Instant::ZERO.plus_nanos(second * SECOND)
}

/// The date at the client's start.
const START: u64 = 1_000 * HOUR;

fn clocks(second: u64, date: u64) -> Clocks {
    Clocks { now: at(second), date: Duration::from_secs(date) }
}

/// The validity of a certificate that a server signs on this date.
fn signed_on(date: u64) -> std::ops::Range<Duration> {
    let from = Duration::from_secs(date - 60);
    from..from + LIFETIME
}

/// Runs a connected client for ten hours. `dates` gives its own date and the server's at each second. Returns when it got
/// certificates, and its log.
fn with_dates(dates: impl Fn(u64) -> [u64; 2]) -> (Vec<u64>, Vec<String>) {
    let (mut client, mut issued, mut log) = (Renewal::default(), Vec::new(), Vec::new());
    for second in 0..10 * HOUR {
        let [own, servers] = dates(second);
        if client.poll(Some(SERVER), clocks(second, own), 0).is_some() {
            client.on_issued("a".to_owned(), signed_on(servers), clocks(second, own), 0);
            issued.push(second);
        }
        log.extend(client.warning(at(second)));
    }
    (issued, log)
}

/// The date at `second` on a host whose clock jumps by `hours` at the second `from`.
fn jumped(second: u64, from: u64, hours: i64) -> u64 {
    (START + second).saturating_add_signed(if second < from { 0 } else { hours * 3_600 })
}

#[test]
fn a_sleep_or_a_clock_that_is_set_back_renews_at_once_unless_the_certificate_still_fits() {
    for (hours, expected) in [
        (96, &[0, 2 * HOUR][..]),
        (40, &[0, 2 * HOUR]),
        (-3, &[0, 2 * HOUR]),
        (1, &[0]),
        (-1, &[0]),
    ] {
        let (issued, log) = with_dates(|second| [jumped(second, 2 * HOUR, hours); 2]);
        assert_eq!((&*issued, &*log), (expected, &[][..]), "{hours}");
    }
}

#[test]
fn a_certificate_from_a_server_whose_clock_was_set_later_is_replaced() {
    let (issued, _) = with_dates(|second| [jumped(second, 100, 96), jumped(second, 105, 96)]);
    assert_eq!(issued, [0, 100, 110]);
}

#[test]
fn a_clock_that_stays_wrong_is_logged_once_and_causes_no_flood_of_requests() {
    for hours in [-96, 96] {
        let (issued, log) = with_dates(|second| [jumped(second, 0, hours), START + second]);
        assert!(issued.len() < 20, "{issued:?}");
        assert!(matches!(&log[..], [line] if line.contains("set the clock")), "{log:?}");
    }
}

#[test]
fn a_client_that_wakes_without_a_server_says_that_its_certificate_has_expired() {
    let mut client = Renewal::default();
    client.on_issued("a".to_owned(), signed_on(START), clocks(0, START), 0);
    assert_eq!(client.poll(None, clocks(10, START + 96 * HOUR), 0), None);
    assert!(client.warning(at(15)).is_some_and(|it| it.contains("has expired: no server")));
}

#[test]
fn a_failed_request_is_an_obstacle_only_until_the_client_is_connected() {
    let mut client = Renewal::default();
    client.on_dial(SERVER);
    assert_eq!(client.poll(None, clocks(0, START), 0), Some(SERVER));
    client.on_failed("ACL not found".to_owned(), at(0));
    assert_eq!((client.obstacle(), client.prefers_file()), (Some("ACL not found"), true));
    assert_eq!(client.poll(Some(SERVER), clocks(9, START), 0), Some(SERVER));
    client.on_failed("ACL not found".to_owned(), at(9));
    assert_eq!((client.obstacle(), client.prefers_file()), (None, false));
}

#[test]
fn a_client_with_a_certificate_asks_only_a_server_that_it_has_reached() {
    let mut client = Renewal::default();
    client.on_issued("a".to_owned(), signed_on(START), clocks(0, START), 0);
    client.on_dial(SERVER);
    client.on_failed_dial(SERVER, false);
    assert_eq!(client.poll(None, clocks(9, START), 0), None);
    client.on_failed_dial(SERVER, true);
    assert_eq!(client.poll(None, clocks(9, START), 0), Some(SERVER));
}

/// Runs a client for a week. `root` is the CA of the servers while they are up. Returns when it got certificates, and its log.
fn week(seed: u64, root: impl Fn(u64) -> Option<&'static str>) -> (Vec<u64>, Vec<String>) {
    let (mut client, mut issued, mut log) = (Renewal::default(), Vec::new(), Vec::new());
    for second in (0..168 * HOUR).step_by(10) {
        let (now, random) = (at(second), (seed + second).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let is_valid = issued.last().is_some_and(|since| second < since + LIFETIME.as_secs());
        if let Some(root) = root(second) {
            if is_valid {
                client.on_root(root, now)
            } else {
                client.on_failed_dial(SERVER, true)
            }
            let clocks = clocks(second, START + second);
            if client.poll(is_valid.then_some(SERVER), clocks, random).is_some() {
                client.on_issued(root.to_owned(), signed_on(START + second), clocks, random);
                issued.push(second);
            }
        }
        log.extend(client.warning(now));
    }
    (issued, log)
}

#[test]
fn clients_renew_in_time_and_not_together() {
    let mut hours = BTreeSet::new();
    for seed in 0..20 {
        let (issued, log) = week(seed, |_| Some("a"));
        assert!(issued.len() >= 4 && log.is_empty(), "{issued:?} {log:?}");
        assert!(issued.windows(2).all(|it| (36 * HOUR - 60..51 * HOUR).contains(&(it[1] - it[0]))));
        hours.insert(issued[1] / HOUR);
    }
    assert!(hours.len() > 6, "{hours:?}");
}

#[test]
fn a_client_recovers_from_a_late_start_and_an_expiry_and_says_what_it_waits_for() {
    let (issued, log) = week(1, |it| matches!(it / HOUR, 1 | 100..).then_some("a"));
    assert_eq!(issued[..2], [HOUR, 100 * HOUR]);
    for state in ["waiting for a certificate", "expires within 3 h", "has expired"] {
        assert!(log.iter().any(|it| it.contains(&format!("{state}: no server"))), "{state}");
    }
    assert!(log.len() <= 6 * 65);
}

#[test]
fn a_new_ca_renews_at_once() {
    assert_eq!(week(1, |it| Some(if it < HOUR { "a" } else { "b" })).0[..2], [0, HOUR]);
}

#[test]
fn a_server_that_keeps_refusing_is_asked_with_backoff_and_logged_once() {
    let (mut client, mut requests, mut log) = (Renewal::default(), 0, Vec::new());
    for now in (0..400).map(at) {
        client.on_failed_dial(SERVER, true);
        if client.poll(None, Clocks { now, date: Duration::ZERO }, 0).is_some() {
            client.on_failed("Permission denied".to_owned(), now);
            requests += 1;
        }
        log.extend(client.warning(now));
    }
    assert_eq!(requests, 102);
    assert_eq!(log, ["waiting for a certificate: Permission denied"]);
}

#[test]
fn one_address_cannot_use_up_the_rate() {
    let mut limit = Admission::default();
    let mut count = |second, host: fn(u8) -> u8| {
        (0..=255).filter(|it| limit.admit([192, 0, 2, host(*it)].into(), at(second))).count()
    };
    assert_eq!([count(0, |_| 1), count(0, |it| it), count(1, |_| 1)], [10, 90, 10]);
}

#[test]
fn only_one_client_identity_and_no_server_name_is_certified() {
    let node = |uris: &[&str], host: &str| {
        let uris = uris.iter().map(|&it| it.to_owned()).collect();
        let names = Names { uris, hosts: vec![host.to_owned()], ..Names::default() };
        names.grant("x", "dc1", "consul.").map(|(node, _)| node)
    };
    let own = &*client_uri("unknown", "dc1", "a/id/ü b");
    for host in ["localhost", "server.example.com", "*.service.consul", "client.dc1.consul"] {
        assert_eq!(node(&[own], host).as_deref(), Ok("a/id/ü b"));
    }
    for host in ["server.dc1.consul", "SERVER.dc2.Consul.", "*.dc1.consul"] {
        assert_eq!(node(&[own], host), Err(Refusal::ServerName(host.to_owned())));
    }
    let (service, server) =
        ("spiffe://x/ns/default/dc/dc1/svc/web", "spiffe://x/agent/server/dc/dc1");
    for uris in [&[][..], &[own, service], &[service], &[server], &[&client_uri("x", "dc1", "")]] {
        assert_eq!(node(uris, "a"), Err(Refusal::Uri));
    }
    assert_eq!(
        node(&[&client_uri("x", "dc2", "a")], "a"),
        Err(Refusal::Datacenter("dc2".to_owned()))
    );
}

#[test]
fn a_malformed_dns_name_is_not_certified() {
    let valid = ["a", "_a-1.B", "*.example.com"];
    let long = ["a".repeat(64), "a.".repeat(127) + "a"];
    let malformed = ["", "a b", "bücher.example", "a..b", "a.", "*", "s*.dc1.consul", "a:8501"];
    let malformed = malformed.into_iter().chain(long.iter().map(String::as_str));
    for host in malformed.clone() {
        assert_eq!(check_host(host, "dc1", "consul"), Err(InvalidHost::Malformed), "{host}");
    }
    assert_eq!(check_host("192.0.2.1", "dc1", "consul"), Err(InvalidHost::Address));
    let hosts = malformed.chain(valid).map(str::to_owned).collect();
    let names = Names { uris: vec![client_uri("x", "dc1", "a")], hosts, ..Names::default() };
    assert!(names.grant("x", "dc1", "consul").is_ok_and(|(_, names)| names.hosts == valid));
}
