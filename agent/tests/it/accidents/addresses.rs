//! Which address is advertised, on machines with the cards that people have: the same as Serf's, and one that works.

use uwasa_testkit::process::Signal;
use uwasa_testkit::wait::wait_for;

use crate::accidents::hosts::{Lan, on_own_network};
use crate::world::{Kind, has_peer};

/// A machine by its cards, and the address that Serf 0.9.4 advertises there when it is not told any.
///
/// Cards are `NAME ADDRESS/BITS …`; what is done then are `ip` commands.
struct Setup {
    about: &'static str,
    cards: &'static [&'static str],
    then: &'static [&'static str],
    advertised: &'static str,
}

const fn setup(
    about: &'static str,
    cards: &'static [&'static str],
    then: &'static [&'static str],
    advertised: &'static str,
) -> Setup {
    Setup { about, cards, then, advertised }
}

const DOCKER: &str = "docker0 172.17.0.1/16";
const CARD: &str = "eth0 10.0.0.5/24";

const SETUPS: [Setup; 45] = [
    setup(
        "a container engine's bridge",
        &[DOCKER, CARD],
        &["route add default via 10.0.0.1"],
        "10.0.0.5",
    ),
    setup("no way out of the network", &[DOCKER, CARD], &[], "172.17.0.1"),
    setup("the bridge came later", &[CARD, DOCKER], &[], "172.17.0.1"),
    setup("the bridge is down", &[DOCKER, CARD], &["link set docker0 down"], "10.0.0.5"),
    setup("names against the order", &["b0 10.0.0.5/24", "a0 10.0.1.5/24"], &[], "10.0.0.5"),
    setup("names in order", &["a0 10.0.1.5/24", "b0 10.0.0.5/24"], &[], "10.0.1.5"),
    setup(
        "three alike",
        &["eth9 10.0.9.5/24", "eth1 10.0.1.5/24", "eth5 10.0.5.5/24"],
        &[],
        "10.0.9.5",
    ),
    setup(
        "a public default",
        &["eth0 8.8.8.8/24", "eth1 10.0.0.5/24"],
        &["route add default via 8.8.8.1"],
        "10.0.0.5",
    ),
    setup(
        "both on the default card",
        &["eth0 8.8.8.8/24 10.0.0.5/24", "eth1 10.9.0.1/8"],
        &["route add default via 8.8.8.1"],
        "10.0.0.5",
    ),
    setup("only public", &["eth0 8.8.8.8/24"], &["route add default via 8.8.8.1"], "none"),
    setup("only link-local", &["eth0 169.254.3.4/16"], &[], "none"),
    setup("no card", &[], &[], "none"),
    setup("only IPv6", &["eth0 fd00::5/64"], &[], "fd00::5"),
    setup(
        "IPv6 on the default card",
        &["eth0 fd00::5/64", "eth1 10.0.0.5/24"],
        &["route add default via 10.0.9.1 dev eth0 onlink"],
        "fd00::5",
    ),
    setup(
        "a default route of IPv6",
        &["eth0 fd00::5/64", "eth1 10.0.0.5/24"],
        &["-6 route add default via fd00::1 dev eth0"],
        "10.0.0.5",
    ),
    setup("IPv6 in a larger network", &["eth0 fd00::5/48", "eth1 10.0.0.5/24"], &[], "10.0.0.5"),
    setup("IPv6 in a smaller network", &["eth0 64:ff9b::5/96", "eth1 fd00::5/64"], &[], "fd00::5"),
    setup("two of IPv6", &["eth0 fd00::5/64 fd00:1::5/48"], &[], "fd00:1::5"),
    setup(
        "two default routes",
        &["eth0 10.0.0.5/24", "eth1 10.1.0.5/24"],
        &["route add default via 10.0.0.1 metric 200", "route add default via 10.1.0.1 metric 100"],
        "10.1.0.5",
    ),
    setup(
        "a tunnel that takes everything",
        &["eth0 10.0.0.5/24", "eth1 10.1.0.5/24", "eth2 10.2.0.5/16"],
        &["route add default dev eth0 metric 1", "route add default via 10.1.0.1 metric 100"],
        "10.1.0.5",
    ),
    setup(
        "a tunnel that takes two halves",
        &["eth0 10.0.0.5/24", "eth1 10.1.0.5/16"],
        &[
            "route add 0.0.0.0/1 via 10.0.0.1 dev eth0",
            "route add 128.0.0.0/1 via 10.0.0.1 dev eth0",
        ],
        "10.1.0.5",
    ),
    setup(
        "a default route in another table",
        &["eth0 10.0.0.5/24", "eth1 10.1.0.5/24"],
        &["route add default via 10.1.0.1 table 100", "rule add table 100"],
        "10.0.0.5",
    ),
    setup(
        "a default route to nowhere",
        &["eth0 10.0.0.5/24", "eth1 10.1.0.5/24"],
        &["route add blackhole default"],
        "10.0.0.5",
    ),
    setup(
        "a default card that went down",
        &["eth0 10.0.0.5/24", "eth1 10.1.0.5/16"],
        &["route add default via 10.0.0.1", "link set eth0 down"],
        "10.1.0.5",
    ),
    setup(
        "a default card with two networks",
        &["eth0 10.0.0.5/24 10.1.0.5/16"],
        &["route add default via 10.0.0.1"],
        "10.1.0.5",
    ),
    setup("two addresses in networks alike", &["eth0 10.0.9.5/24 10.0.1.5/24"], &[], "10.0.9.5"),
    setup(
        "a labelled address",
        &["eth0 8.8.8.8/24", "eth1 10.9.0.1/8"],
        &["addr add 10.0.0.5/24 dev eth0 label eth0:1", "route add default via 8.8.8.1"],
        "10.0.0.5",
    ),
    setup("a far end", &["eth0"], &["addr add 10.8.0.2 peer 10.8.0.1 dev eth0"], "10.8.0.2"),
    setup(
        "a far end and a network",
        &["eth0", "eth1 10.1.1.1/24"],
        &["addr add 10.8.0.2 peer 10.8.0.1 dev eth0"],
        "10.1.1.1",
    ),
    setup("an address of the loopback device", &[], &["addr add 10.0.0.7/32 dev lo"], "10.0.0.7"),
    setup("a service address beside a card", &[CARD], &["addr add 10.0.0.7/32 dev lo"], "10.0.0.5"),
    setup("edges of 172.16/12", &["eth0 172.32.0.5/16", "eth1 172.31.0.5/24"], &[], "172.31.0.5"),
    setup("shared address space", &["eth0 100.64.0.5/16", "eth1 10.0.0.5/16"], &[], "100.64.0.5"),
    setup("the benchmark network", &["eth0 10.0.0.5/24", "eth1 198.18.0.5/15"], &[], "198.18.0.5"),
    setup("a relay's network", &["eth0 192.88.99.5/24", "eth1 10.0.0.5/24"], &[], "192.88.99.5"),
    setup(
        "documentation",
        &["eth0 192.0.2.5/24", "eth1 198.51.100.5/24", "eth2 203.0.113.5/24"],
        &[],
        "none",
    ),
    setup(
        "protocol assignments",
        &["eth0 192.0.0.5/24", "eth1 240.0.0.5/24", "eth2 0.1.2.3/24"],
        &[],
        "none",
    ),
    setup("IPv6 documentation", &["eth0 2001:db8::5/64"], &[], "none"),
    setup("2001::/16", &["eth0 2001:4860::5/64"], &[], "2001:4860::5"),
    setup("ORCHID", &["eth0 2001:10::5/64"], &[], "none"),
    setup("6to4", &["eth0 2002::5/64"], &[], "2002::5"),
    setup("NAT64", &["eth0 64:ff9b::5/96"], &[], "64:ff9b::5"),
    setup("discard", &["eth0 100::5/64"], &[], "100::5"),
    setup("public IPv6", &["eth0 2606:4700::5/64"], &[], "none"),
    setup("site-local", &["eth0 fec0::5/64"], &[], "none"),
];

/// The address that an agent without options advertises on a machine of its own; "none" if it does not start.
fn advertised(lan: &Lan, name: &str, setup: &Setup, kind: Kind) -> String {
    let machine = lan.machine(name);
    for card in setup.cards {
        let (device, addrs) = card.split_once(' ').unwrap_or((card, ""));
        machine.does(&format!(
            "ip link add {device} type veth peer name far-{device}; ip link set far-{device} up"
        ));
        for addr in addrs.split_whitespace() {
            let quickly = if addr.contains(':') { "nodad" } else { "" };
            machine.does(&format!("ip addr add {addr} dev {device} {quickly}"));
        }
        machine.does(&format!("ip link set {device} up"));
    }
    for line in setup.then {
        machine.does(&format!("ip {line}"));
    }
    let agent = machine.agent(kind, &["-node=x"]);
    wait_for(setup.about, || {
        if agent.status().is_some() {
            let shown = agent.stdout();
            assert!(shown.contains("No private IP address found"), "{}: {shown}", setup.about);
            return Ok("none".to_owned());
        }
        let said = machine.serf(&["members", "-format=json"]);
        let told: serde_json::Value =
            serde_json::from_str(&said.stdout).map_err(|_| said.stdout)?;
        let addr = told["members"][0]["addr"].as_str().ok_or("no address")?;
        Ok::<_, String>(addr.parse::<std::net::SocketAddr>().expect("an address").ip().to_string())
    })
}

#[test]
fn the_advertised_address_is_serf_s_on_every_machine() {
    let kinds: &[Kind] = if has_peer() { &[Kind::Ours, Kind::Peer] } else { &[Kind::Ours] };
    on_own_network(move |lan| {
        let mut wrong = Vec::new();
        for (number, setup) in SETUPS.iter().enumerate() {
            for &kind in kinds {
                let told = advertised(lan, &format!("m{number}{kind:?}"), setup, kind);
                if told != setup.advertised {
                    wrong.push(format!(
                        "{} ({kind:?}): {told}, not {}",
                        setup.about, setup.advertised
                    ));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
fn hosts_with_a_container_engine_form_a_cluster() {
    on_own_network(|lan| {
        let hosts = [1, 2].map(|number| {
            let host = lan.machine(&format!("h{number}"));
            // As the engine makes it: first in the alphabet, up, without a cable, the same on every host.
            host.does("ip link add docker0 type bridge; ip addr add 172.17.0.1/16 dev docker0; ip link set docker0 up");
            host.card("eth0", &format!("10.0.0.{number}/24"), "switch");
            host.does("ip route add default via 10.0.0.254");
            host
        });
        let [one, two] = &hosts;
        let _first = one.agent(Kind::Ours, &["-node=one"]);
        wait_for("the first agent", || {
            let said = one.serf(&["info"]);
            if said.code == Some(0) { Ok(()) } else { Err(said) }
        });
        let _second = two.agent(Kind::Ours, &["-node=two", "-retry-join=10.0.0.1"]);
        for host in &hosts {
            wait_for("both are alive", || {
                let said = host.serf(&["members", "-status=alive"]);
                let both = ["10.0.0.1:7946", "10.0.0.2:7946"]
                    .iter()
                    .all(|addr| said.stdout.contains(addr));
                if both { Ok(()) } else { Err(said) }
            });
        }
    });
}

#[test]
fn a_machine_with_a_public_address_only_is_told_what_to_do() {
    on_own_network(|lan| {
        let host = lan.host("h", "8.8.8.8/24");
        let agent = host.agent(Kind::Ours, &["-node=x"]);
        assert_eq!(agent.wait().code(), Some(1));
        assert!(agent.stdout().contains("start with -advertise=8.8.8.8"), "{}", agent.stdout());
    });
}

#[test]
fn discovery_asks_on_the_card_of_the_bound_address() {
    on_own_network(|lan| {
        let hosts = [1, 2].map(|number| {
            let host = lan.machine(&format!("h{number}"));
            // What is sent anywhere goes out by the other card.
            host.card("eth0", &format!("10.0.0.{number}/24"), "outside");
            host.does("ip route add default via 10.0.0.254");
            host.card("eth1", &format!("10.1.0.{number}/24"), "inside");
            host
        });
        lan.does("ip link set outside down");
        let agents = [1, 2].map(|number| {
            let words = [format!("-node=n{number}"), format!("-bind=10.1.0.{number}")];
            hosts[number - 1].agent(Kind::Ours, &[&words[0], &words[1], "-discover=demo"])
        });
        for agent in &agents {
            agent.wait_for_stdout("EventMemberJoin: n1 10.1.0.1");
            agent.wait_for_stdout("EventMemberJoin: n2 10.1.0.2");
        }
    });
}

/// A machine loses its address and gets another one, as when a lease of DHCP ends.
const NEW_LEASE: &str = "ip addr del 10.0.0.2/24 dev eth0; ip addr add 10.0.0.9/24 dev eth0";

#[test]
fn an_agent_follows_its_machine_to_a_new_address() {
    let peer = has_peer();
    on_own_network(move |lan| {
        let (seed, moving) = (lan.host("h1", "10.0.0.1/24"), lan.host("h2", "10.0.0.2/24"));
        let other = lan.host("h3", "10.0.0.3/24");
        let first = seed.agent(Kind::Ours, &["-node=seed"]);
        first.wait_for_stdout("Serf agent starting");
        let kind = if peer { Kind::Peer } else { Kind::Ours };
        let _other = other.agent(kind, &["-node=other", "-join=10.0.0.1"]);
        let agent = moving.agent(Kind::Ours, &["-node=moving", "-retry-join=10.0.0.1"]);
        first.wait_for_stdout("EventMemberJoin: moving 10.0.0.2");
        moving.does(NEW_LEASE);
        agent.wait_for_stdout("now advertising 10.0.0.9:7946");
        for host in [&seed, &other] {
            wait_for("the new address", || {
                let said = host.serf(&["members", "-name=moving", "-status=alive"]);
                if said.stdout.contains("10.0.0.9:7946") { Ok(()) } else { Err(said) }
            });
        }
    });
}

#[test]
fn an_agent_on_a_named_interface_listens_on_its_new_address() {
    on_own_network(|lan| {
        let host = lan.host("h", "10.0.0.2/24");
        let agent = host.agent(Kind::Ours, &["-node=x", "-iface=eth0"]);
        agent.wait_for_stdout("Serf agent starting");
        host.does(NEW_LEASE);
        agent.wait_for_stdout("now advertising 10.0.0.9:7946");
        let other = lan.host("other", "10.0.0.3/24");
        let joined = other.agent(Kind::Ours, &["-node=other", "-join=10.0.0.9"]);
        joined.wait_for_stdout("Join completed");
    });
}

#[test]
fn an_address_that_changes_during_the_first_join_is_noticed() {
    on_own_network(|lan| {
        let host = lan.host("h", "10.0.0.2/24");
        // A link-local address comes a second later, and would make the agent read all addresses again.
        host.does("echo 1 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6 || true");
        let seed = ["-node=seed", "-bind=127.0.0.1:7000", "-rpc-addr=127.0.0.1:7001"];
        let seed = host.agent(Kind::Ours, &seed);
        seed.wait_for_stdout("Serf agent starting");
        seed.signal(Signal::SIGSTOP);
        let agent = host.agent(Kind::Ours, &["-node=x", "-join=127.0.0.1:7000"]);
        agent.wait_for_stdout("Joining cluster");
        host.does(NEW_LEASE);
        seed.signal(Signal::SIGCONT);
        agent.wait_for_stdout("now advertising 10.0.0.9:7946");
    });
}

#[test]
fn an_agent_whose_cable_is_pulled_accuses_nobody() {
    on_own_network(|lan| {
        let (seed, host) = (lan.host("h1", "10.0.0.1/24"), lan.host("h2", "10.0.0.2/24"));
        let first = seed.agent(Kind::Ours, &["-node=seed", "-profile=local"]);
        first.wait_for_stdout("Serf agent starting");
        let words = ["-node=x", "-profile=local", "-retry-join=10.0.0.1"];
        let agent = host.agent(Kind::Ours, &words);
        agent.wait_for_stdout("EventMemberJoin: seed");
        host.does("ip addr del 10.0.0.2/24 dev eth0");
        // Longer than a suspicion takes in this profile.
        agent.wait_for_stdout_times("Failed to send ping", 6);
        assert!(host.serf(&["members", "-status=alive"]).stdout.contains("seed"));
    });
}
