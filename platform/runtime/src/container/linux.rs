//! Containers on Linux.

use std::fs::File;
use std::future::poll_fn;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{self, Command};
use std::task::Poll;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, tcgetpgrp, tcsetpgrp};
use rustix::io::Errno;
use rustix::process::{Gid, Uid, WaitOptions, wait};
use rustix::thread::{self, CapabilitySet, CapabilitySets};

use super::Account;
use crate::signal::listen;

/// Runs a program in place of this process. Process 1 stays as its parent instead, and returns its exit status, which is 128 plus
/// the number of the signal if one ended it. Call this before any thread is started: only the calling thread changes its user.
///
/// # Errors
/// The user cannot be changed, or the program cannot be started.
pub fn run(command: &mut Command, account: Option<Account>) -> io::Result<u8> {
    // Process 1 changes its user too: as root it would need CAP_KILL to signal the program.
    account.map_or(Ok(()), switch_to)?;
    if process::id() != 1 {
        return Err(command.exec());
    }
    tokio::runtime::Builder::new_current_thread().enable_io().build()?.block_on(supervise(command))
}

fn switch_to(Account { ids: (user, group), privileged_ports }: Account) -> io::Result<()> {
    let bind = CapabilitySet::NET_BIND_SERVICE;
    // A container without the capability may still allow the port by `ip_unprivileged_port_start`.
    let keep = privileged_ports && thread::capabilities(None)?.permitted.contains(bind);
    if keep {
        thread::set_keep_capabilities(true)?;
    }
    match thread::set_thread_groups(&[]) {
        // A user namespace may forbid this call alone.
        Ok(()) | Err(Errno::PERM) => {}
        Err(error) => return Err(error.into()),
    }
    thread::set_thread_gid(Gid::from_raw(group))?;
    thread::set_thread_uid(Uid::from_raw(user))?;
    if keep {
        let sets = CapabilitySets { effective: bind, permitted: bind, inheritable: bind };
        thread::set_capabilities(None, sets)?;
        // Unlike a file capability, an ambient one works with a read-only root and with `no_new_privs`.
        thread::configure_capability_in_ambient_set(bind, true)?;
    }
    Ok(())
}

/// Forwards signals to the program's process group and reaps orphans, until the program ends.
async fn supervise(command: &mut Command) -> io::Result<u8> {
    // All that can be caught.
    let mut listeners: Vec<_> =
        Signal::iterator().filter_map(|signal| Some((signal, listen(signal).ok()?))).collect();
    let child = Pid::from_raw(command.process_group(0).spawn()?.id().cast_signed());
    let has_terminal = File::open("/dev/tty")
        .is_ok_and(|tty| tcgetpgrp(&tty) == Ok(Pid::this()) && tcsetpgrp(&tty, child).is_ok());
    let forward = |signal: Signal| {
        // The program may have left its group, or ended.
        let _ = killpg(child, signal).or_else(|_| kill(child, signal));
    };
    loop {
        let received = poll_fn(|cx| {
            let ready = listeners.iter_mut().find_map(|(signal, listener)| {
                listener.poll_recv(cx).is_ready().then_some(*signal)
            });
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        if received != Signal::SIGCHLD {
            forward(received);
        }
        while let Some((pid, status)) = wait(WaitOptions::NOHANG | WaitOptions::UNTRACED)? {
            if pid.as_raw_nonzero().get() != child.as_raw() {
                continue;
            }
            let killed = status.terminating_signal().map(|number| 128 + number);
            if let Some(code) = status.exit_status().or(killed) {
                return Ok(u8::try_from(code).unwrap_or(u8::MAX));
            }
            // Ctrl-Z, or it used the terminal before it had it. No shell is there to continue it.
            if has_terminal
                && status.stopping_signal().is_some_and(|it| it != Signal::SIGSTOP as i32)
            {
                forward(Signal::SIGCONT);
            }
        }
    }
}
