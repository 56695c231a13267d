//! Hosts in network namespaces, on private bridges.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use uwasa_testkit::namespace;

use crate::world::{Kind, Said, Terminal, run};

/// A network of a test's own. What the thread of the test starts is in it; all of it ends with that thread.
pub(crate) struct Lan {
    folder: TempDir,
}

/// Runs a test with a private network and private mounts.
pub(crate) fn on_own_network(test: impl FnOnce(&Lan) + Send) {
    namespace::isolate_or_skip(|| test(&Lan { folder: tempfile::tempdir().expect("a directory") }));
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
        namespace::add_host(name);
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
        namespace::add_interface(&self.name, device, address, switch);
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
