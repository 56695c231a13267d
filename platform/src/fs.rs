//! Modes, owners, renames and syncs of files.

use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

pub use system::{create_dir, owner, set_link_owner, set_mode, set_owner, write_at};

/// Waits for the disk, where the file system knows how to.
pub fn sync(file: &File) -> io::Result<()> {
    sync_with(file, File::sync_all)
}

/// [`sync`] for the content and the length of a file, but not for its times.
pub fn sync_data(file: &File) -> io::Result<()> {
    sync_with(file, File::sync_data)
}

fn sync_with(file: &File, call: fn(&File) -> io::Result<()>) -> io::Result<()> {
    let synced = call(file);
    // That was `F_FULLFSYNC`, which network file systems refuse.
    #[cfg(target_os = "macos")]
    let synced = synced.or_else(|error| {
        use rustix::io::Errno;
        match Errno::from_io_error(&error) {
            Some(Errno::NOTSUP | Errno::OPNOTSUPP | Errno::NOTTY | Errno::INVAL) => {
                Ok(rustix::fs::fsync(file)?)
            }
            _ => Err(error),
        }
    });
    match synced {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
            Ok(())
        }
        done => done,
    }
}

/// Makes the content of a file durable, or the names in a directory.
pub fn sync_path(path: &Path) -> io::Result<()> {
    #[cfg(windows)]
    if path.is_dir() {
        use std::os::windows::fs::OpenOptionsExt as _;
        const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
        let dir = File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path);
        // Windows does not promise that a directory can be flushed.
        let _ = dir.and_then(|dir| dir.sync_all());
        return Ok(());
    }
    // `FlushFileBuffers` needs write access.
    sync(&File::options().read(true).write(cfg!(windows)).open(path)?)
}

/// [`fs::create_dir_all`], after which a power cut cannot take the directory away: the directories that hold the new ones are synced.
pub fn create_dir_durably(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let new = path.ancestors().take_while(|dir| !dir.exists()).count();
    fs::create_dir_all(&path)?;
    if new == 0 {
        // An installer may have made the directory a moment ago. Its parent may be on a file system that is none of our business.
        if let Some(parent) = fs::canonicalize(&path).ok().as_deref().and_then(Path::parent) {
            let _ = sync_path(parent);
        }
    }
    for holder in path.ancestors().skip(1).take(new) {
        match sync_path(holder) {
            // The user may be allowed to write to a directory, but not to open it.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            synced => synced?,
        }
    }
    Ok(())
}

/// [`fs::rename`]. On Windows it is retried for half a second, because virus scanners briefly hold new files open.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    const ERROR_ACCESS_DENIED: i32 = 5;
    const ERROR_SHARING_VIOLATION: i32 = 32;
    let is_held = |error: &io::Error| {
        cfg!(windows)
            && matches!(error.raw_os_error(), Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION))
    };
    for attempt in 0..9 {
        match fs::rename(from, to) {
            Err(error) if is_held(&error) => {
                std::thread::sleep(Duration::from_millis(1 << attempt))
            }
            done => return done,
        }
    }
    fs::rename(from, to)
}

/// Truncates the file at `path`, which is open for appending. On Windows such a handle lacks the right to.
pub fn truncate(file: &File, path: &Path, len: u64) -> io::Result<()> {
    if cfg!(windows) {
        File::options().write(true).open(path)?.set_len(len)
    } else {
        file.set_len(len)
    }
}

#[cfg(unix)]
mod system {
    use std::os::unix::fs::{
        DirBuilderExt as _, FileExt as _, MetadataExt as _, PermissionsExt as _, fchown, lchown,
    };

    use super::{DirBuilder, File, Metadata, Path, fs, io};

    /// Creates one directory with this mode.
    pub fn create_dir(path: &Path, mode: u32) -> io::Result<()> {
        DirBuilder::new().mode(mode).create(path)
    }

    /// `chmod`.
    pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
        fs::set_permissions(path, fs::Permissions::from_mode(mode))
    }

    /// The IDs of user and group.
    #[must_use]
    pub fn owner(found: &Metadata) -> Option<(u32, u32)> {
        Some((found.uid(), found.gid()))
    }

    /// `fchown`.
    pub fn set_owner(file: &File, (user, group): (u32, u32)) -> io::Result<()> {
        fchown(file, Some(user), Some(group))
    }

    /// `lchown`.
    pub fn set_link_owner(path: &Path, user: Option<u32>, group: Option<u32>) -> io::Result<()> {
        lchown(path, user, group)
    }

    /// Writes all bytes at an offset. The file's position is unspecified afterwards.
    pub fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        file.write_all_at(bytes, offset)
    }
}

#[cfg(not(unix))]
mod system {
    use std::io::{ErrorKind, Seek as _, SeekFrom, Write as _};

    use super::{DirBuilder, File, Metadata, Path, io};

    /// Creates one directory, which inherits its parent's access list.
    pub fn create_dir(path: &Path, _: u32) -> io::Result<()> {
        DirBuilder::new().create(path)
    }

    /// Fails: files have no mode.
    pub fn set_mode(_: &Path, _: u32) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    /// `None`: owners have no numeric IDs.
    #[must_use]
    pub fn owner(_: &Metadata) -> Option<(u32, u32)> {
        None
    }

    /// Fails: owners have no numeric IDs.
    pub fn set_owner(_: &File, _: (u32, u32)) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    /// Fails: owners have no numeric IDs.
    pub fn set_link_owner(_: &Path, _: Option<u32>, _: Option<u32>) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    /// Writes all bytes at an offset. The file's position is unspecified afterwards.
    pub fn write_at(mut file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        file.seek(SeekFrom::Start(offset))?;
        file.write_all(bytes)
    }
}
