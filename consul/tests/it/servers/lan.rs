//! A private network: one namespace per machine on a bridge, with links that can be cut.

use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::thread;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

/// The network. Processes that the test's thread starts are on the bridge, which ends with that thread.
pub(crate) struct Lan;

/// Runs a test in a thread with its own network and mount namespaces. Without the permission it reports a skip, or fails
/// under `UWASA_REQUIRE_PEER=1`.
pub(crate) fn on_own_network(play: impl FnOnce(&Lan) + Send + 'static) {
    let played = thread::spawn(move || {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)?;
        // `ip netns` keeps its names in /run, which must stay private.
        let none: Option<&Path> = None;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
        mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), none)?;
        shell(&format!(
            "ip link set lo up; ip link add switch type bridge; ip link set switch up
             ip addr add {}/24 dev switch",
            address(250)
        ));
        play(&Lan);
        Ok::<_, nix::Error>(())
    });
    match played.join() {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            let is_needed = std::env::var_os("UWASA_REQUIRE_PEER").is_some();
            assert!(!is_needed, "UWASA_REQUIRE_PEER=1, but no network of one's own: {error}");
            let _ = writeln!(io::stderr(), "skipped: no right to make a network: {error}");
        }
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

/// Runs a shell command, which must succeed.
fn shell(line: &str) {
    let done = Command::new("sh").args(["-ec", line]).output().expect("a shell");
    assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
}

/// The address of a machine.
fn address(machine: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 1, 0, u8::try_from(machine + 1).expect("few machines"))
}

impl Lan {
    /// Creates a machine. Returns its address and the command prefix that runs a program there.
    pub(crate) fn machine(&self, number: usize) -> (Ipv4Addr, Vec<String>) {
        let (name, ip) = (format!("m{number}"), address(number));
        shell(&format!(
            "ip netns add {name}; ip -n {name} link set lo up
             ip link add {name}-card type veth peer name eth0 netns {name}
             ip link set {name}-card master switch up
             ip -n {name} addr add {ip}/24 dev eth0; ip -n {name} link set eth0 up"
        ));
        (ip, ["ip", "netns", "exec", &name].map(str::to_owned).to_vec())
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
