//! Runs programs with what every system has: ports on 127.0.0.1, files and exit codes.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

use crate::process::{self, Launch, Output};
pub use crate::wait::wait_for as wait_until;

/// Makes tests of a function that takes a [`Host`]. Linux also runs it on the code paths of the other Unix systems.
#[macro_export]
macro_rules! portable_test {
    ($(#[$attribute:meta])* $test:ident) => {
        mod $test {
            use $crate::portable::Host;

            #[test]
            $(#[$attribute])*
            fn native() {
                super::$test(&Host::new(&[]));
            }

            #[cfg(target_os = "linux")]
            #[test]
            fn with_the_switch() {
                super::$test(&Host::new(&[("UWASA_PORTABLE", "1")]));
            }

            #[cfg(target_os = "linux")]
            #[test]
            fn without_proc() {
                $crate::namespace::without_proc_or_skip(|| super::$test(&Host::new(&[])));
            }
        }
    };
}

/// The working directory and the environment of a test's processes.
pub struct Host {
    dir: TempDir,
    env: &'static [(&'static str, &'static str)],
}

impl Host {
    /// An empty directory. Processes get `env` beside the variables of the test.
    pub fn new(env: &'static [(&'static str, &'static str)]) -> Self {
        Self { dir: tempfile::tempdir().expect("a directory"), env }
    }

    /// Creates a file.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).expect(name);
    }

    /// The trimmed text of a file; empty if there is none.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).unwrap_or_default().trim().to_owned()
    }

    /// Starts a program, which runs its scripts in the system's default shell.
    pub fn start(&self, program: &str, args: &[&str]) -> Process {
        let mut command = Command::new(program);
        command.args(args).current_dir(&self.dir).env_remove("SHELL");
        command.envs(self.env.iter().copied());
        Process(Launch::new(&mut command).output(Output::Merged).start())
    }

    /// Runs a program, which must succeed, and returns its output.
    pub fn run(&self, program: &str, args: &[&str]) -> String {
        let (code, output) = self.start(program, args).wait();
        assert_eq!(code, Some(0), "{args:?}: {output}");
        output
    }
}

/// A [`process::Process`] whose two streams are merged.
pub struct Process(process::Process);

impl Process {
    /// The PID.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Sends a signal.
    #[cfg(unix)]
    pub fn signal(&self, signal: process::Signal) {
        self.0.signal(signal);
    }

    /// Waits for the end. Returns the exit code, and the trimmed text of standard output and standard error.
    pub fn wait(&mut self) -> (Option<i32>, String) {
        (self.0.wait().code(), self.0.stdout().trim().to_owned())
    }
}

/// An unused port on 127.0.0.1. It is below the ephemeral ports of every system, which connections take at any time.
pub fn free_address() -> SocketAddr {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    const PORTS: u32 = 5_000;
    // Concurrent test processes start far apart, although their PIDs are close.
    let start = std::process::id() % PORTS * 1_919;
    let mut candidates = (0..PORTS).map(|_| {
        let port = 2_000 + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS;
        SocketAddr::from((Ipv4Addr::LOCALHOST, u16::try_from(port).expect("a port")))
    });
    candidates.find(|address| is_free(*address)).expect("a free port")
}

/// Whether a program could listen at a TCP address.
///
/// The probe does not listen: a process that another test forks holds it until `exec`, and must not block the port.
pub fn is_free(address: SocketAddr) -> bool {
    let probe = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    // On Windows, the option permits binding a port that is in use.
    probe.set_reuse_address(cfg!(unix)).expect("SO_REUSEADDR");
    probe.bind(&address.into()).is_ok()
}
