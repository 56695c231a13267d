//! Hosts in network namespaces, on private bridges.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use uwasa_testkit::namespace;
use uwasa_testkit::process::Process;
use uwasa_testkit::program::{Installed, path_with};

use crate::world::{Kind, Said, run};

/// A network of a test's own. What the thread of the test starts is in it; all of it ends with that thread.
pub(crate) struct Lan {
    folder: TempDir,
    ip: Installed,
}

/// Runs a test with a private network and private mounts.
pub(crate) fn on_own_network(test: impl FnOnce(&Lan) + Send) {
    namespace::with_ip_or_skip(|ip| {
        test(&Lan { folder: tempfile::tempdir().expect("a directory"), ip })
    });
}

impl Lan {
    /// Runs a line of shell in the network that holds the switches; it must succeed.
    pub(crate) fn does(&self, line: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-ec", line]).current_dir(self.folder()).env("PATH", path_with([&self.ip]));
        run(shell).well()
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
        self.does_with(&[], line)
    }

    /// The same for a line that calls other optional programs than `ip`.
    pub(crate) fn does_with(&self, programs: &[Installed], line: &str) -> String {
        let mut shell = self.command("sh", &["-ec", line]);
        shell.env("PATH", path_with(programs.iter().chain([&self.lan.ip])));
        run(shell).well()
    }

    /// Starts an agent with nothing but these words.
    pub(crate) fn agent(&self, kind: Kind, words: &[&str]) -> Process {
        let words: Vec<&str> = [&["agent"], words].concat();
        Process::start(&mut self.command(kind.program(), &words))
    }

    /// Runs a command of ours against the agent of this machine.
    pub(crate) fn serf(&self, words: &[&str]) -> Said {
        run(self.command(Kind::Ours.program(), words))
    }

    fn command(&self, program: impl AsRef<OsStr>, words: &[&str]) -> Command {
        let mut command = self.lan.ip.command();
        // `ip` becomes the program: signals reach it.
        command.args(["netns", "exec", &self.name]).arg(program).args(words);
        command.env_remove("SERF_RPC_ADDR").env_remove("SERF_RPC_AUTH");
        command
    }
}
