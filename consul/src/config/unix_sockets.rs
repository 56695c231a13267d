//! `unix_sockets`: owner and mode of the sockets that `addresses.http` and `addresses.https` name.

use std::fs::{self, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt as _, lchown};
use std::path::Path;

use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::UnixListener;
use uwasa_agent::go::errors::os_text;

use super::RawConfig;
use super::declare::key;
use super::error::ValueError;

/// Connections that wait to be accepted; the kernel lowers it to its own maximum.
const BACKLOG: i32 = i32::MAX;

/// `None`: as the process creates it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct UnixSockets {
    mode: Option<u32>,
    user: Option<u32>,
    group: Option<u32>,
}

impl UnixSockets {
    pub(super) fn read(raw: &RawConfig) -> Result<Self, ValueError> {
        let mode = Some(raw.text(key!("unix_sockets.mode"))).filter(|text| !text.is_empty());
        let mode = mode.map(|text| {
            let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o7777);
            mode.ok_or_else(|| ValueError::SocketMode(text.to_owned()))
        });
        Ok(Self {
            mode: mode.transpose()?,
            user: id(raw, key!("unix_sockets.user"), "/etc/passwd")?,
            group: id(raw, key!("unix_sockets.group"), "/etc/group")?,
        })
    }

    /// Creates a socket. It listens only once it has its owner and mode, so nobody can connect before.
    ///
    /// # Errors
    /// The path cannot be bound, or the process may not give the socket away.
    pub(crate) fn bind(self, path: &Path) -> io::Result<UnixListener> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.bind(&SockAddr::unix(path)?)?;
        if let Err(error) = self.apply(path) {
            // The next start replaces a socket that is left behind.
            let _ = fs::remove_file(path);
            return Err(io::Error::other(format!("unix_sockets: {}", os_text(&error))));
        }
        socket.listen(BACKLOG)?;
        socket.set_nonblocking(true)?;
        UnixListener::from_std(OwnedFd::from(socket).into())
    }

    fn apply(self, path: &Path) -> io::Result<()> {
        if let Some(mode) = self.mode {
            fs::set_permissions(path, Permissions::from_mode(mode))?;
        }
        if self.user.is_some() || self.group.is_some() {
            lchown(path, self.user, self.group)?;
        }
        Ok(())
    }
}

/// A numeric ID, or that of a name in `file`. Static builds have no NSS, so every build reads the file itself.
fn id(raw: &RawConfig, key: &'static str, file: &'static str) -> Result<Option<u32>, ValueError> {
    let name = raw.text(key);
    if name.is_empty() {
        return Ok(None);
    }
    let listed = || {
        let text = fs::read_to_string(file).ok()?;
        let line = text.lines().find(|line| line.split(':').next() == Some(name))?;
        line.split(':').nth(2)?.parse().ok()
    };
    let id = name.parse().ok().or_else(listed);
    id.map(Some).ok_or_else(|| ValueError::SocketOwner { key, name: name.to_owned(), file })
}
