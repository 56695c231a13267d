//! Files on Windows. Share modes stand in for locks, because `LockFileEx` would shut out readers too.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::windows::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use windows_permissions::constants::SeObjectType::SE_FILE_OBJECT;
use windows_permissions::constants::SecurityInformation;
use windows_permissions::utilities::current_process_sid;
use windows_permissions::wrappers::{
    ConvertSecurityDescriptorToStringSecurityDescriptor, GetNamedSecurityInfo, SetNamedSecurityInfo,
};
use windows_permissions::{LocalBox, SecurityDescriptor};

use super::{Identity, LockError, Special};

const ERROR_INVALID_FUNCTION: i32 = 1;
const ERROR_SHARING_VIOLATION: i32 = 32;
const ERROR_NOT_SUPPORTED: i32 = 50;
const FILE_SHARE_READ: u32 = 1;
const FILE_SHARE_DELETE: u32 = 4;
const FILE_FLAG_DELETE_ON_CLOSE: u32 = 0x0400_0000;

/// Opens a file. A new one is [restricted](restrict) by `mode`.
pub fn open(options: &mut OpenOptions, path: &Path, mode: u32) -> io::Result<File> {
    let is_new = !path.exists();
    let file = options.open(path)?;
    if is_new {
        // A second attempt must not find it, and take it for restricted.
        restrict(path, mode).inspect_err(|_| drop(fs::remove_file(path)))?;
    }
    Ok(file)
}

/// If `mode` is for the owner alone, admits only this account, SYSTEM and Administrators to a new file or directory.
pub fn restrict(path: &Path, mode: u32) -> io::Result<()> {
    if mode & 0o077 != 0 {
        return Ok(());
    }
    let inherit = if path.is_dir() { "OICI" } else { "" };
    let account = current_process_sid()?.to_string();
    let entries = [account.as_str(), "SY", "BA"].map(|who| format!("(A;{inherit};FA;;;{who})"));
    set_access(path, &format!("D:P{}", entries.concat()))
}

/// [Restricts](restrict) an existing regular file.
pub fn make_private(path: &Path) -> io::Result<()> {
    if path.is_file() { restrict(path, 0o600) } else { Ok(()) }
}

/// Gives the file at `to` the access list of that at `from`.
pub fn copy_attributes(from: &Path, _: &Metadata, to: &Path, _: &File) -> io::Result<()> {
    let old = GetNamedSecurityInfo(from, SE_FILE_OBJECT, SecurityInformation::Dacl)?;
    let sddl =
        ConvertSecurityDescriptorToStringSecurityDescriptor(&old, SecurityInformation::Dacl)?;
    set_access(to, &sddl.to_string_lossy())
}

fn set_access(path: &Path, sddl: &str) -> io::Result<()> {
    // A file system without access lists reports a null list, which has no entries to copy.
    if !sddl.contains('(') {
        return Ok(());
    }
    let descriptor: LocalBox<SecurityDescriptor> = sddl.parse()?;
    let inheritance = if sddl.starts_with("D:P") {
        SecurityInformation::ProtectedDacl
    } else {
        SecurityInformation::UnprotectedDacl
    };
    let parts = SecurityInformation::Dacl | inheritance;
    match SetNamedSecurityInfo(path, SE_FILE_OBJECT, parts, None, None, descriptor.dacl(), None) {
        // Such a file system ignores modes on Unix too.
        Err(error)
            if matches!(
                error.raw_os_error(),
                Some(ERROR_INVALID_FUNCTION | ERROR_NOT_SUPPORTED)
            ) =>
        {
            Ok(())
        }
        done => done,
    }
}

/// The identity of what a path leads to.
pub fn identity(path: &Path) -> io::Result<Identity> {
    identity_of(winapi_util::Handle::from_path_any(path)?.as_file())
}

/// The identity of an open file.
pub fn identity_of(file: &File) -> io::Result<Identity> {
    winapi_util::file::information(file).map(|it| (it.volume_serial_number(), it.file_index()))
}

/// Does nothing: [`open_unused`] refuses every file that is open for writing.
pub fn mark_in_use(_: &File) -> io::Result<()> {
    Ok(())
}

/// Opens a file for reading; `None` if it is in use.
pub fn open_unused(path: &Path) -> io::Result<Option<File>> {
    unless_held(
        File::options().read(true).share_mode(FILE_SHARE_READ | FILE_SHARE_DELETE).open(path),
    )
}

/// Locks a directory until the result is closed, by a file that nobody else can open or delete.
pub fn lock_dir(dir: &Path) -> Result<File, LockError> {
    lock_file(&dir.join(".lock"))
}

/// Creates and locks a file until the result is closed.
pub fn lock_file(path: &Path) -> Result<File, LockError> {
    let mut options = File::options();
    options.write(true).create(true).share_mode(0).custom_flags(FILE_FLAG_DELETE_ON_CLOSE);
    unless_held(options.open(path)).map_err(LockError::Open)?.ok_or(LockError::Held)
}

fn unless_held(opened: io::Result<File>) -> io::Result<Option<File>> {
    match opened {
        Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => Ok(None),
        opened => opened.map(Some),
    }
}

/// Whether its writer has left a file behind.
#[must_use]
pub fn is_abandoned(path: &Path, _process: i32, _like: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|it| it.is_file())
        && matches!(open_unused(path), Ok(Some(_)))
}

/// `None`: directories hold no devices or pipes.
#[must_use]
pub fn special(_: &Metadata) -> Option<Special> {
    None
}

/// Opens for reading, which never waits.
pub fn open_nonblocking(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Always true: the read itself waits.
pub fn wait_readable(_: &File, _: Duration) -> io::Result<bool> {
    Ok(true)
}
