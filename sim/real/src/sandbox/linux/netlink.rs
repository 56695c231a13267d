//! The requests to the kernel that the TUN library does not make. Their layouts are those of rtnetlink(7).

use std::io;
use std::os::fd::AsRawFd as _;

use nix::libc::{
    IFF_UP, IFLA_TXQLEN, NLM_F_ACK, NLM_F_CREATE, NLM_F_REQUEST, RT_SCOPE_LINK, RT_TABLE_MAIN,
    RTA_METRICS, RTA_OIF, RTM_NEWLINK, RTM_NEWROUTE, RTN_UNICAST, RTPROT_BOOT,
};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

const AF_INET: u8 = 2;
const RTAX_ADVMSS: u16 = 8;
/// The TCP segments of Ethernet.
const SEGMENT_BYTES: u32 = 1_460;
const HEADER_BYTES: usize = 16;

pub(super) fn set_up(interface: u32) -> io::Result<()> {
    let up = IFF_UP.cast_unsigned();
    // The family and the type, the index, the flags, and which flags change.
    request(RTM_NEWLINK, 0, &[0, interface, up, up].map(u32::to_ne_bytes).concat())
}

/// The ioctl for this needs the machine's root user, whereas netlink also accepts the root of a user namespace.
pub(super) fn set_queue_length(interface: u32, packets: u32) -> io::Result<()> {
    let link = [0, interface, 0, 0].map(u32::to_ne_bytes).concat();
    request(RTM_NEWLINK, 0, &[link, attribute(IFLA_TXQLEN, &packets.to_ne_bytes())].concat())
}

pub(super) fn add_default_route(interface: u32) -> io::Result<()> {
    let route =
        [AF_INET, 0, 0, 0, RT_TABLE_MAIN, RTPROT_BOOT, RT_SCOPE_LINK, RTN_UNICAST, 0, 0, 0, 0];
    let device = attribute(RTA_OIF, &interface.to_ne_bytes());
    let metrics = attribute(RTA_METRICS, &attribute(RTAX_ADVMSS, &SEGMENT_BYTES.to_ne_bytes()));
    request(RTM_NEWROUTE, NLM_F_CREATE, &[&route[..], &device, &metrics].concat())
}

/// The length of `value` must be a multiple of four.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).expect("the attributes have a few bytes");
    [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat()
}

fn request(kind: u16, flags: i32, body: &[u8]) -> io::Result<()> {
    let (family, protocol) = (AddressFamily::Netlink, SockProtocol::NetlinkRoute);
    let socket = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
    let length = u32::try_from(HEADER_BYTES + body.len()).map_err(io::Error::other)?;
    let flags = u16::try_from(flags | NLM_F_REQUEST | NLM_F_ACK).map_err(io::Error::other)?;
    let message =
        [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], body];
    send(socket.as_raw_fd(), &message.concat(), MsgFlags::empty())?;
    let mut answer = [0; 512];
    let length = recv(socket.as_raw_fd(), &mut answer, MsgFlags::empty())?;
    let code = answer[..length].get(HEADER_BYTES..).and_then(<[u8]>::first_chunk);
    match code.map(|it| i32::from_ne_bytes(*it)) {
        Some(0) => Ok(()),
        Some(code) => Err(io::Error::from_raw_os_error(-code)),
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}
