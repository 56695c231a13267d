//! The namespaces and TUN devices in which `sim run --real` runs programs. Only Linux has them: elsewhere [`isolate`] fails.

use std::io;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(target_os = "linux"))]
mod other;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use other as system;
pub use system::{
    Cable, Network, Poller, is_ended_by, isolate, signal_group, spawn_group, thread_cpu_time,
};

/// Why this process cannot have a sandbox.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The system is not Linux.
    #[error(
        "--real needs the network namespaces of Linux: run it on Linux or in a virtual machine"
    )]
    Unsupported,
    /// The TUN device cannot be opened.
    #[error(
        "--real cannot open /dev/net/tun: {0}; run it as root, or let root run `modprobe tun && chmod 666 /dev/net/tun`. \
         A container needs `--device /dev/net/tun`"
    )]
    Tun(io::Error),
    /// The kernel refuses new namespaces.
    #[error(
        "--real cannot create namespaces: {0}; run it as root, or let root allow unprivileged user namespaces. \
         A container needs `--privileged`"
    )]
    Namespaces(io::Error),
    /// The kernel refuses new namespaces, and has a setting that explains it.
    #[error(
        "--real cannot create namespaces: {source}; this machine restricts unprivileged user namespaces with {setting} = {value}. \
         Run it as root, or let root run `sysctl -w {setting}={allowing}`. A container needs `--privileged`"
    )]
    Restricted {
        /// The kernel's error.
        source: io::Error,
        /// The name of the setting, as `sysctl` has it.
        setting: &'static str,
        /// Its current value.
        value: &'static str,
        /// A value that allows user namespaces.
        allowing: &'static str,
    },
    /// The program cannot start itself in the sandbox.
    #[error("--real cannot start sim again in its namespaces: {0}")]
    Restart(io::Error),
}

/// What can be done to a group of processes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
    /// SIGTERM.
    Terminate,
    /// SIGKILL.
    Kill,
}
