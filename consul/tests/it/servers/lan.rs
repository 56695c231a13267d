//! A private network: one namespace per machine on a bridge, with links that can be cut.

use std::net::Ipv4Addr;

use uwasa_testkit::namespace::{self, shell};
use uwasa_testkit::program::Installed;

/// The network. Processes that the test's thread starts are on the bridge, which ends with that thread.
pub(crate) struct Lan {
    ip: Installed,
}

/// Runs a test on a private bridge.
pub(crate) fn on_own_network(test: impl FnOnce(&Lan) + Send) {
    namespace::with_ip_or_skip(|ip| {
        shell("ip link add switch type bridge; ip link set switch up");
        shell(&format!("ip addr add {}/24 dev switch", address(250)));
        test(&Lan { ip });
    });
}

/// The address of a machine.
fn address(machine: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 1, 0, u8::try_from(machine + 1).expect("few machines"))
}

impl Lan {
    /// Creates a machine. Returns its address and the command prefix that runs a program there.
    pub(crate) fn machine(&self, number: usize) -> (Ipv4Addr, Vec<String>) {
        let (name, ip) = (format!("m{number}"), address(number));
        namespace::add_host(&name);
        namespace::add_interface(&name, "eth0", &format!("{ip}/24"), "switch");
        let program = self.ip.path().to_str().expect("text");
        (ip, [program, "netns", "exec", &name].map(str::to_owned).to_vec())
    }

    /// Drops all packets from one machine to another, by sending them to a MAC address that does not exist.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        let to = address(to);
        shell(&format!(
            "ip -n m{from} neigh replace {to} lladdr 02:00:00:00:00:01 dev eth0 nud permanent"
        ));
    }

    pub(crate) fn heal(&self, from: usize, to: usize) {
        shell(&format!("ip -n m{from} neigh del {} dev eth0", address(to)));
    }
}
