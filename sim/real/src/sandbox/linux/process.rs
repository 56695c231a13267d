//! The program starts itself again as process 1 of a new PID namespace. When that process ends, in whatever way, the kernel kills
//! all its descendants.

use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{self, Child, Command, ExitStatus};
use std::time::Duration;
use std::{env, fs, io};

use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::resource::{Resource, UsageWho, getrlimit, getrusage, setrlimit};
use nix::sys::signal::{SigSet, Signal as Number, kill, killpg};
use nix::sys::time::TimeValLike as _;
use nix::unistd::{Pid, getegid, geteuid};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGTERM};
use uwasa_platform::interrupt::is_ignored;

use crate::sandbox::{Error, Signal};

/// Tells the second process the id of the first, as `/proc` shows it.
const PARENT: &str = "UWASA_SANDBOX_PARENT";
/// The kernel settings that deny user namespaces to ordinary users: the name, the value that denies them, and one that allows them.
const RESTRICTIONS: [(&str, &str, &str); 3] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "10000"),
];

/// Runs this command line again in new PID and network namespaces. It must be called before any thread starts.
///
/// Returns `None` in the new process, and its exit status in the old one.
pub fn isolate() -> Result<Option<u8>, Error> {
    if let Some(parent) = env::var(PARENT).ok().filter(|_| process::id() == 1) {
        set_pdeathsig(Number::SIGKILL).map_err(|error| Error::Restart(error.into()))?;
        // This process is in a background group. With `stty tostop`, each write to the terminal would be repeated for ever.
        SigSet::from(Number::SIGTTOU)
            .thread_block()
            .map_err(|error| Error::Restart(error.into()))?;
        // The parent may have been killed before that call.
        let is_orphan = status_field("PPid:").map_err(Error::Restart)? != parent;
        return Ok(is_orphan.then_some(1));
    }
    fs::File::options().read(true).write(true).open("/dev/net/tun").map_err(Error::Tun)?;
    // A new user namespace has settings of its own, so those of the machine are read first.
    let restriction = restriction();
    enter_namespaces().map_err(|source| match restriction {
        Some((setting, value, allowing)) => Error::Restricted { source, setting, value, allowing },
        None => Error::Namespaces(source),
    })?;
    run_again().map(Some).map_err(Error::Restart)
}

/// The first of [`RESTRICTIONS`] that is in force.
fn restriction() -> Option<(&'static str, &'static str, &'static str)> {
    RESTRICTIONS.into_iter().find(|(setting, denying, _)| {
        let file = format!("/proc/sys/{}", setting.replace('.', "/"));
        fs::read_to_string(file).is_ok_and(|it| it.trim() == *denying)
    })
}

fn status_field(name: &str) -> io::Result<String> {
    let status = fs::read_to_string("/proc/self/status")?;
    let value = status.lines().find_map(|line| line.strip_prefix(name));
    Ok(value.unwrap_or_default().trim().to_owned())
}

fn enter_namespaces() -> io::Result<()> {
    let wanted = CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNET;
    // In a user namespace, root would lose its access to the files of other users.
    if unshare(wanted).is_ok() {
        return Ok(());
    }
    let (user, group) = (geteuid(), getegid());
    unshare(wanted | CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))
}

fn run_again() -> io::Result<u8> {
    // Each host takes several descriptors.
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    let forwarded = [SIGINT, SIGTERM, SIGHUP].into_iter().filter(|signal| !is_ignored(*signal));
    let mut signals = signal_hook::iterator::Signals::new(forwarded.chain([SIGCHLD]))?;
    let mut command = Command::new(env::current_exe()?);
    command.args(env::args_os().skip(1)).env(PARENT, status_field("Pid:")?);
    // In a group of its own it gets Ctrl-C once, from this process, and the agents do not get it.
    let mut child = spawn_group(&mut command)?;
    loop {
        if let Some(status) = child.try_wait()? {
            let code = status.code().or(status.signal().map(|signal| 128 + signal));
            return Ok(code.and_then(|it| u8::try_from(it).ok()).unwrap_or(u8::MAX));
        }
        for signal in signals.wait().filter(|signal| *signal != SIGCHLD) {
            kill(Pid::from_raw(child.id().cast_signed()), Number::try_from(signal)?)?;
        }
    }
}

/// Starts a command as the leader of a new process group.
pub fn spawn_group(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).spawn()
}

/// Sends a signal to the group that this process leads, if it still exists.
pub fn signal_group(leader: u32, signal: Signal) {
    let _has_ended = killpg(Pid::from_raw(leader.cast_signed()), number(signal));
}

/// Whether this signal has ended a process. A shell reports the signal that has ended its child as 128 plus the signal's number.
pub fn is_ended_by(status: ExitStatus, signal: Signal) -> bool {
    let number = number(signal) as i32;
    status.signal() == Some(number) || status.code() == Some(128 + number)
}

const fn number(signal: Signal) -> Number {
    match signal {
        Signal::Pause => Number::SIGSTOP,
        Signal::Resume => Number::SIGCONT,
        Signal::Terminate => Number::SIGTERM,
        Signal::Kill => Number::SIGKILL,
    }
}

/// The CPU time that the calling thread has used.
pub fn thread_cpu_time() -> Duration {
    let usage = getrusage(UsageWho::RUSAGE_THREAD);
    let micros = usage.map_or(0, |it| (it.user_time() + it.system_time()).num_microseconds());
    Duration::from_micros(micros.unsigned_abs())
}
