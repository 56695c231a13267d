//! Socket options and errors whose meaning depends on the system.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use socket2::{InterfaceIndexOrAddress, SockRef, Socket, TcpKeepalive};
use tokio::net::{TcpStream, UdpSocket};
use uwasa_platform::uses_linux_paths;

/// Holds the longest datagram and its headers.
const DATAGRAM_BUFFER_BYTES: usize = 128 << 10;
/// Linux charges a datagram to its socket until ARP has found the receiver, or has given up after 3 s. The default buffer holds 256
/// of them, so a node that searches for reachable members could send nothing more, not even to those that it has found.
const LINUX_SEND_BYTES: usize = 256 << 10;

/// Lets a listener bind while connections of its predecessor linger. Windows allows that anyway, and `SO_REUSEADDR` would let
/// two agents listen on one port there.
pub fn allow_rebind(socket: &Socket) -> io::Result<()> {
    if cfg!(windows) { Ok(()) } else { socket.set_reuse_address(true) }
}

/// Shares a multicast port with other programs.
pub fn share_port(socket: &Socket) -> io::Result<()> {
    #[cfg(unix)]
    socket.set_reuse_port(true)?;
    socket.set_reuse_address(true)
}

/// Joins a group on the interface with this index and address, or with 0 and `None` on the default one.
pub fn join_group(
    socket: &Socket,
    group: Ipv4Addr,
    index: u32,
    address: Option<Ipv4Addr>,
) -> io::Result<()> {
    match address {
        // Not every system takes an index for IPv4.
        Some(address) if !uses_linux_paths() => socket.join_multicast_v4(&group, &address),
        _ => socket.join_multicast_v4_n(&group, &InterfaceIndexOrAddress::Index(index)),
    }
}

/// Enlarges the buffers of a UDP socket, as far as the system allows.
pub fn size_buffers(socket: &Socket, mut receive_bytes: usize) {
    // Linux lowers a size above its maximum. The BSDs refuse it.
    while socket.set_recv_buffer_size(receive_bytes).is_err()
        && receive_bytes > DATAGRAM_BUFFER_BYTES
    {
        receive_bytes /= 2;
    }
    // They also send no datagram longer than this buffer, which starts at 9,216 bytes.
    if !uses_linux_paths() {
        let _ = socket.set_send_buffer_size(DATAGRAM_BUFFER_BYTES);
    } else if socket.send_buffer_size().is_ok_and(|bytes| bytes < 2 * LINUX_SEND_BYTES) {
        // Linux lowers the size to `net.core.wmem_max` and then doubles it. With the usual limit, that still holds 512 datagrams.
        let _ = socket.set_send_buffer_size(LINUX_SEND_BYTES);
    }
}

/// Whether opening or binding an IPv6 socket has failed because the machine has no IPv6.
#[must_use]
pub fn lacks_ipv6(error: &io::Error) -> bool {
    #[cfg(unix)]
    use nix::libc::{EAFNOSUPPORT, EPROTONOSUPPORT};
    #[cfg(windows)]
    const EAFNOSUPPORT: i32 = 10_047;
    #[cfg(windows)]
    const EPROTONOSUPPORT: i32 = 10_043;
    error.kind() == ErrorKind::AddrNotAvailable
        || matches!(error.raw_os_error(), Some(EAFNOSUPPORT | EPROTONOSUPPORT))
}

/// [`UdpSocket::try_recv_from`], without the errors by which Windows reports an ICMP message or a datagram that is too long.
#[inline]
pub fn try_recv_from(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
    const WSAEMSGSIZE: i32 = 10_040;
    const WSAENETRESET: i32 = 10_052;
    const WSAECONNRESET: i32 = 10_054;
    /// A flood of them must not hold the caller.
    const SKIPPED_MAX: usize = 256;
    let is_skipped = |error: &io::Error| {
        cfg!(windows)
            && matches!(error.raw_os_error(), Some(WSAEMSGSIZE | WSAENETRESET | WSAECONNRESET))
    };
    for _ in 0..SKIPPED_MAX {
        match socket.try_recv_from(buffer) {
            Err(error) if is_skipped(&error) => {}
            received => return received,
        }
    }
    Err(ErrorKind::WouldBlock.into())
}

/// Sends a datagram without waiting.
///
/// [`UdpSocket::try_send_to`] fails without asking the kernel until the runtime has noticed that the socket is writable, so it
/// would lose the first datagrams of a new socket.
#[inline]
pub fn send_now(socket: &UdpSocket, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
    SockRef::from(socket).send_to(bytes, &to.into())
}

/// The address to connect to. Not every system takes the unspecified address for loopback, as Linux does.
#[must_use]
pub fn dialable(mut addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() && !uses_linux_paths() {
        addr.set_ip(if addr.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    addr
}

/// Keeps the kernel from queueing megabytes, which would hide the progress of a slow reader and delay small replies.
#[cfg(target_os = "linux")]
pub fn limit_unsent(stream: &TcpStream) {
    if uses_linux_paths() {
        // The connection works without it.
        let _ = SockRef::from(stream).set_tcp_notsent_lowat(256 << 10);
    }
}

/// The send buffer is the limit.
#[cfg(not(target_os = "linux"))]
pub fn limit_unsent(_: &TcpStream) {}

/// A much stricter [`limit_unsent`], for all systems: the progress of writes then shows that of a slow line.
pub fn reveal_progress(stream: &TcpStream) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if uses_linux_paths() {
        return SockRef::from(stream).set_tcp_notsent_lowat(32 << 10);
    }
    // This buffer also holds the bytes in flight, so it limits the rate on a long line.
    SockRef::from(stream).set_send_buffer_size(128 << 10)
}

/// Probes a connection after `idle_seconds`, and ends it after twice as much silence. Only Linux also does so while data wait
/// to be acknowledged.
pub fn end_when_silent(stream: &TcpStream, idle_seconds: u32) -> io::Result<()> {
    let (socket, idle) = (SockRef::from(stream), Duration::from_secs(idle_seconds.into()));
    let probes = TcpKeepalive::new().with_time(idle).with_interval(Duration::from_secs(1));
    socket.set_tcp_keepalive(&probes)?;
    #[cfg(target_os = "linux")]
    if uses_linux_paths() {
        return socket.set_tcp_user_timeout(Some(2 * idle));
    }
    // Older versions of Windows always send ten probes.
    let _ = socket.set_tcp_keepalive(&probes.with_retries(idle_seconds));
    Ok(())
}
