//! Machines of a test's own: network namespaces with cards on switches that nobody else sees.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use tempfile::TempDir;

use crate::world::{Kind, Said, Terminal, may_be_missing, run, skip};

/// A network of a test's own. What the thread of the test starts is in it; all of it ends with that thread.
pub(crate) struct Lan {
    folder: TempDir,
}

/// Runs a test in a thread whose network and mounts nobody else sees. Says so and returns where the system forbids it,
/// unless `UWASA_REQUIRE_PEER=1` demands it.
pub(crate) fn on_own_network(test: &str, play: impl FnOnce(&Lan) + Send + 'static) {
    let played = thread::spawn(move || {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)?;
        // What is mounted here stays here; the names of the machines below are files.
        let none: Option<&Path> = None;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
        mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), none)?;
        let lan = Lan { folder: tempfile::tempdir().expect("a folder") };
        lan.does("ip link set lo up");
        play(&lan);
        Ok::<_, nix::Error>(())
    });
    match played.join() {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            assert!(may_be_missing(), "UWASA_REQUIRE_PEER=1, but no network of one's own: {error}");
            skip(test, &format!("no right to make a network: {error}"));
        }
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

impl Lan {
    /// Runs a line of shell in the network that holds the switches; it must succeed.
    pub(crate) fn does(&self, line: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-ec", line]).current_dir(self.folder());
        run(self.folder(), shell).well()
    }

    /// A machine without cards but its loopback device.
    pub(crate) fn machine(&self, name: &str) -> Machine<'_> {
        self.does(&format!("ip netns add {name}; ip -n {name} link set lo up"));
        Machine { lan: self, name: name.to_owned() }
    }

    /// A machine with a card `eth0` that has `address` (with the bits of its network), on the one switch.
    pub(crate) fn host(&self, name: &str, address: &str) -> Machine<'_> {
        let machine = self.machine(name);
        machine.card("eth0", address, "switch");
        machine
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Writes a file of this test and tells where it is.
    pub(crate) fn write(&self, file: &str, text: &str) -> PathBuf {
        let path = self.folder().join(file);
        std::fs::write(&path, text).expect("a file");
        path
    }
}

/// One machine.
pub(crate) struct Machine<'l> {
    lan: &'l Lan,
    name: String,
}

impl Machine<'_> {
    /// Plugs a card into a switch, which is made when it is first named.
    pub(crate) fn card(&self, device: &str, address: &str, switch: &str) {
        let name = &self.name;
        let quickly = if address.contains(':') { "nodad" } else { "" };
        self.lan.does(&format!(
            "ip link show {switch} >/dev/null 2>&1 || ip link add {switch} type bridge; ip link set {switch} up
             ip link add {name}-{device} type veth peer name {device} netns {name}
             ip link set {name}-{device} master {switch} up
             ip -n {name} addr add {address} dev {device} {quickly}; ip -n {name} link set {device} up"
        ));
    }

    /// Runs a line of shell on this machine; it must succeed.
    pub(crate) fn does(&self, line: &str) -> String {
        run(self.lan.folder(), self.command("sh", &["-ec", line])).well()
    }

    /// Starts an agent with nothing but these words.
    pub(crate) fn agent(&self, kind: Kind, words: &[&str]) -> Terminal {
        let words: Vec<&str> = [&["agent"], words].concat();
        Terminal::open(self.lan.folder(), self.command(kind.program(), &words))
    }

    /// Runs a command of ours against the agent of this machine.
    pub(crate) fn serf(&self, words: &[&str]) -> Said {
        run(self.lan.folder(), self.command(Kind::Ours.program(), words))
    }

    fn command(&self, program: impl AsRef<OsStr>, words: &[&str]) -> Command {
        let mut command = Command::new("ip");
        // `ip` becomes the program: signals reach it.
        command.args(["netns", "exec", &self.name]).arg(program).args(words);
        command.env_remove("SERF_RPC_ADDR").env_remove("SERF_RPC_AUTH");
        command
    }
}
