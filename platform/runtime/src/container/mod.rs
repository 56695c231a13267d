//! The main program of a container: its user, and the duties of process 1.

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
pub use linux::run;

/// The user that root becomes.
#[derive(Clone, Copy, Debug)]
pub struct Account {
    /// The user ID and the group ID.
    pub ids: (u32, u32),
    /// Whether it keeps root's right to listen on ports below 1024. Linux only.
    pub privileged_ports: bool,
}

/// Replaces this process with a program.
///
/// # Errors
/// The program cannot be started.
#[cfg(not(target_os = "linux"))]
pub fn run(command: &mut std::process::Command, account: Option<Account>) -> std::io::Result<u8> {
    Err(crate::process::exec(command, account.map(|account| account.ids)))
}
