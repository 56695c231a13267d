//! Files on Unix. Locks are advisory, by `flock`.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::{
    FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::Path;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::kill;
use nix::unistd::Pid;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::{Identity, LockError, Special};

/// Opens a file. A new one gets `mode`.
pub fn open(options: &mut OpenOptions, path: &Path, mode: u32) -> io::Result<File> {
    options.mode(mode).open(path)
}

/// Enforces the mode that a file or directory was just created with. Unix has done so already.
pub fn restrict(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

/// Gives an existing regular file the mode 0600 if all users have access to it. A file that only its group shares is left as it is,
/// because somebody has chosen that.
pub fn make_private(path: &Path) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|it| it.is_file() && it.mode() & 0o007 != 0) {
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).map_err(|error| {
            let text =
                "all users have access to it, and its mode cannot be changed: run chmod 600 on it";
            io::Error::new(error.kind(), text)
        })?;
    }
    Ok(())
}

/// Gives `new` the owner, group, mode and extended attributes of the file at `from`.
#[cfg_attr(
    not(any(target_os = "linux", target_os = "macos")),
    expect(unused_variables, reason = "no extended attributes")
)]
pub fn copy_attributes(from: &Path, old: &Metadata, _to: &Path, new: &File) -> io::Result<()> {
    let present = new.metadata()?;
    if (present.uid(), present.gid()) != (old.uid(), old.gid()) {
        fchown(new, Some(old.uid()), Some(old.gid()))?;
    }
    #[cfg(any(target_os = "linux", target_os = "macos"))]
    super::extended::copy(from, new)?;
    // Last: an access list changes the mode.
    new.set_permissions(old.permissions())
}

/// The identity of what a path leads to.
pub fn identity(path: &Path) -> io::Result<Identity> {
    fs::metadata(path).map(|found| (found.dev(), found.ino()))
}

/// The identity of an open file.
pub fn identity_of(file: &File) -> io::Result<Identity> {
    file.metadata().map(|found| (found.dev(), found.ino()))
}

/// Makes [`open_unused`] refuse a file that is being written, until it is closed. It can still be read.
pub fn mark_in_use(file: &File) -> io::Result<()> {
    Ok(flock(file, FlockOperation::NonBlockingLockExclusive)?)
}

/// Opens a file for reading; `None` if it is in use.
pub fn open_unused(path: &Path) -> io::Result<Option<File>> {
    let file = File::open(path)?;
    Ok((flock(&file, FlockOperation::NonBlockingLockShared) != Err(Errno::WOULDBLOCK))
        .then_some(file))
}

/// Locks a directory until the result is closed. A lock file could be deleted by somebody who takes it for stale.
pub fn lock_dir(dir: &Path) -> Result<File, LockError> {
    lock(File::open(dir))
}

/// Creates and locks a file until the result is closed.
pub fn lock_file(path: &Path) -> Result<File, LockError> {
    lock(File::options().append(true).create(true).open(path))
}

fn lock(opened: io::Result<File>) -> Result<File, LockError> {
    let file = opened.map_err(LockError::Open)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(Errno::WOULDBLOCK) => Err(LockError::Held),
        Err(error) => Err(LockError::Unsupported(error.into())),
    }
}

/// Whether `process` has left a file behind, and the file belongs to this user or to the owner of `like`.
#[must_use]
pub fn is_abandoned(path: &Path, process: i32, like: &Path) -> bool {
    let owners = [Some(geteuid().as_raw()), fs::metadata(like).ok().map(|it| it.uid())];
    let process = Pid::from_raw(process);
    fs::symlink_metadata(path).is_ok_and(|it| it.is_file() && owners.contains(&Some(it.uid())))
        && (process == Pid::this() || kill(process, None) == Err(nix::Error::ESRCH))
        // In another container, a process of this number may be at work.
        && matches!(open_unused(path), Ok(Some(_)))
}

/// `None` for a regular file or a directory.
#[must_use]
pub fn special(found: &Metadata) -> Option<Special> {
    let kind = found.file_type();
    if kind.is_fifo() {
        Some(Special::Pipe)
    } else if kind.is_char_device()
        && fs::metadata("/dev/null").is_ok_and(|null| null.rdev() == found.rdev())
    {
        Some(Special::Null)
    } else {
        (kind.is_char_device() || kind.is_block_device() || kind.is_socket())
            .then_some(Special::Device)
    }
}

/// Opens for reading, without waiting for the writer of a pipe.
pub fn open_nonblocking(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path)
}

/// Whether a pipe becomes readable in time.
pub fn wait_readable(pipe: &File, timeout: Duration) -> io::Result<bool> {
    let mut ready = [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)];
    Ok(poll(&mut ready, PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX))? > 0)
}
