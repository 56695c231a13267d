//! Private network and mount namespaces, and hosts on bridges inside them.

use std::os::fd::AsRawFd as _;
use std::panic::resume_unwind;
use std::path::Path;
use std::process::Command;
use std::{env, io, thread};

use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::socket::{self, AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType};

use crate::program::{Installed, Program, REQUIRE_PEER, path_with};

const NONE: Option<&str> = None;

/// Runs `body` on a thread with its own network, mounts and `/run`. Its threads and processes inherit them.
///
/// # Errors
/// If the system does not permit it.
pub fn isolate<T: Send>(body: impl FnOnce() -> T + Send) -> io::Result<T> {
    let run = || {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)?;
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
        // `ip netns` keeps its names there.
        mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), NONE)?;
        start_loopback()?;
        Ok(body())
    };
    // Skips are reported under the name of the thread.
    let builder = thread::Builder::new().name(thread::current().name().unwrap_or("a test").into());
    thread::scope(|scope| builder.spawn_scoped(scope, run).expect("a thread").join())
        .unwrap_or_else(|panic| resume_unwind(panic))
}

/// `ip link set lo up`, as an `RTM_SETLINK` request of rtnetlink(7). Most tests need nothing else of `ip`.
fn start_loopback() -> io::Result<()> {
    const LOOPBACK_INDEX: u32 = 1;
    const UP: u32 = libc::IFF_UP.cast_unsigned();
    let flags = u16::try_from(libc::NLM_F_REQUEST | libc::NLM_F_ACK).expect("16 bits");
    let request = [
        // `nlmsghdr`: length, type, flags, sequence number and port.
        &32_u32.to_ne_bytes()[..],
        &libc::RTM_SETLINK.to_ne_bytes(),
        &flags.to_ne_bytes(),
        &[0; 8],
        // `ifinfomsg`: family and device type, index, flags, and the mask of the flags to change.
        &[0; 4],
        &LOOPBACK_INDEX.to_ne_bytes(),
        &UP.to_ne_bytes(),
        &UP.to_ne_bytes(),
    ];
    let (family, protocol) = (AddressFamily::Netlink, SockProtocol::NetlinkRoute);
    let kernel = socket::socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
    socket::send(kernel.as_raw_fd(), &request.concat(), MsgFlags::empty())?;
    // `nlmsghdr`, then zero or a negative `errno`. The rest is cut off.
    let mut reply = [0; 20];
    socket::recv(kernel.as_raw_fd(), &mut reply, MsgFlags::empty())?;
    match i32::from_ne_bytes(*reply.last_chunk().expect("4 bytes")) {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(-code)),
    }
}

/// Like [`isolate`]. Without the permission it skips the test, or fails under `UWASA_REQUIRE_PEER=1`.
pub fn isolate_or_skip(test: impl FnOnce() + Send) {
    if let Err(error) = isolate(test) {
        crate::skip(REQUIRE_PEER, &format!("namespaces are not permitted: {error}"));
    }
}

/// Like [`isolate_or_skip`], for a test that needs `ip`, as [`shell`], [`add_host`] and [`add_interface`] do.
pub fn with_ip_or_skip(test: impl FnOnce(Installed) + Send) {
    if let Some(ip) = Program::Ip.or_skip() {
        isolate_or_skip(|| test(ip));
    }
}

/// Like [`isolate_or_skip`], with an empty `/proc` and no address but 127.0.0.1, as on macOS.
pub fn without_proc_or_skip(test: impl FnOnce() + Send) {
    with_ip_or_skip(|_| {
        shell("ip addr del 127.0.0.1/8 dev lo; ip addr add 127.0.0.1/32 dev lo");
        mount(Some("tmpfs"), "/proc", Some("tmpfs"), MsFlags::empty(), NONE).expect("a tmpfs");
        test();
    });
}

/// A command that runs this executable as root of a user namespace, if [`isolate`] needs that and the system allows it.
pub fn rerun_as_root() -> Option<Command> {
    const INSIDE: &str = "UWASA_IN_USER_NAMESPACE";
    if env::var_os(INSIDE).is_some() || isolate(|| ()).is_ok() {
        return None;
    }
    let flags = ["--map-root-user", "--net", "--mount", "--"];
    let unshare = Program::Unshare.find()?;
    let probe = unshare.command().args(flags).arg("true").output();
    let mut command = unshare.command();
    command.args(flags).arg(env::current_exe().ok()?).env(INSIDE, "1");
    probe.ok()?.status.success().then_some(command)
}

/// Runs a shell script, which must succeed. It may call `ip`, if the test has asked for it.
pub fn shell(script: &str) {
    let path = path_with(&Program::Ip.if_asked());
    let output =
        Command::new("sh").args(["-ec", script]).env("PATH", path).output().expect("a shell");
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Creates a host with only a loopback interface, for `ip netns exec`.
pub fn add_host(name: &str) {
    shell(&format!("ip netns add {name}; ip -n {name} link set lo up"));
}

/// Connects a host to a bridge, which is created if it is new. `address` has a prefix length.
pub fn add_interface(host: &str, device: &str, address: &str, bridge: &str) {
    // Duplicate address detection would delay an IPv6 address by a second.
    let flags = if address.contains(':') { "nodad" } else { "" };
    shell(&format!(
        "ip link show {bridge} >/dev/null 2>&1 || ip link add {bridge} type bridge; ip link set {bridge} up
         ip link add {host}-{device} type veth peer name {device} netns {host}
         ip link set {host}-{device} master {bridge} up
         ip -n {host} addr add {address} dev {device} {flags}; ip -n {host} link set {device} up"
    ));
}

/// Creates a directory with a file system of `size`, such as `64k`.
pub fn small_disk(directory: &Path, size: &str) {
    std::fs::create_dir(directory).expect("a mount point");
    let options = format!("size={size}");
    mount(Some("tmpfs"), directory, Some("tmpfs"), MsFlags::empty(), Some(&*options))
        .expect("a tmpfs");
}

/// Mounts the file or directory `source` over `target`.
pub fn bind(source: &Path, target: impl AsRef<Path>) {
    mount(Some(source), target.as_ref(), NONE, MsFlags::MS_BIND, NONE).expect("a bind mount");
}
