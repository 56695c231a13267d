//! Replacing a file as a whole.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::Path;

use uwasa_platform::fs::{rename, sync, sync_path};
use uwasa_platform_runtime::files;

use super::Kind;
use super::leftovers;

/// Replaces the content of `path`: a reader sees the old content or the new one, and so does the next start after a
/// crash. Owner, group, mode and extended attributes stay; a new file has `mode`. A symbolic link is followed.
///
/// Where no file can be put in the place of another (the folder belongs to somebody else, the file is a mount point, as
/// in containers, or its owner could not be kept), the file itself is written, without that promise.
///
/// # Errors
///
/// The operating system's. The old content is kept then.
pub fn write_atomically(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let Ok(target) = fs::canonicalize(path) else {
        return if path.is_symlink() {
            // It leads to a file that is still to be made.
            overwrite(
                &files::open(OpenOptions::new().write(true).create(true), path, mode)?,
                content,
            )
        } else {
            exchange(path, None, content, mode)
        };
    };
    let old = fs::metadata(&target)?;
    match Kind::of(&old)? {
        Kind::Nothing => return Ok(()),
        Kind::Pipe => return Err(io::Error::other("is a pipe, not a file")),
        Kind::File => {}
    }
    match exchange(&target, Some(&old), content, mode) {
        Err(error) if is_fixed(&error) => write_in_place(&target, content),
        done => done,
    }
}

/// Like [`write_atomically`], for content that other users must not read. A new file has the mode 0600, and so has one to which all
/// users had access. If such a file belongs to somebody else, a file of this user takes its place.
///
/// # Errors
///
/// The operating system's, also if the file can be neither made private nor exchanged. The old content is kept then.
pub fn write_secret(path: &Path, content: &[u8]) -> io::Result<()> {
    let Err(exposed) = files::make_private(path) else {
        return write_atomically(path, content, 0o600);
    };
    exchange(&fs::canonicalize(path)?, None, content, 0o600)
        .map_err(|error| if is_fixed(&error) { exposed } else { error })
}

/// Like [`write_atomically`], but it never writes in place.
///
/// # Errors
///
/// The operating system's. The old content is kept then.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let target = fs::canonicalize(path).unwrap_or_else(|_| path.into());
    exchange(&target, fs::metadata(&target).ok().as_ref(), content, mode)
}

/// Whether a failure means that the file cannot be exchanged, which says nothing about its content.
fn is_fixed(error: &io::Error) -> bool {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | ResourceBusy | CrossesDevices)
}

/// Puts a new file in the place of `old`.
fn exchange(target: &Path, old: Option<&Metadata>, content: &[u8], mode: u32) -> io::Result<()> {
    let (temporary, file) = leftovers::create(target, if old.is_some() { 0o600 } else { mode })?;
    let written = (&file).write_all(content).and_then(|()| {
        if let Some(old) = old {
            // What cannot be kept in this way is kept by writing the file itself.
            files::copy_attributes(target, old, &temporary, &file)
                .map_err(|_| io::ErrorKind::PermissionDenied)?;
        }
        sync(&file)?;
        rename(&temporary, target)
    });
    if written.is_err() {
        // Nothing is left to do if this fails as well.
        let _ = fs::remove_file(&temporary);
        return written;
    }
    let folder = target.parent().filter(|parent| !parent.as_os_str().is_empty());
    // Makes the new name last. Some file systems cannot do it for folders, or need not.
    let _ = sync_path(folder.unwrap_or(Path::new(".")));
    Ok(())
}

/// Writes the file itself; should that fail, as on a full disk, its old content is put back.
fn write_in_place(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    let mut old = Vec::new();
    file.read_to_end(&mut old)?;
    overwrite(&file, content).inspect_err(|_| {
        // Its room was not given back, so this works unless the disk itself is broken.
        let _ = overwrite(&file, &old);
    })
}

fn overwrite(mut file: &File, content: &[u8]) -> io::Result<()> {
    file.rewind()?;
    file.write_all(content)?;
    file.set_len(content.len() as u64)?;
    sync(file)
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    #[test]
    fn content_is_replaced_and_nothing_is_left_behind() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        write_atomically(&path, b"a long old content", 0o600).unwrap();
        assert_eq!(mode(&path), 0o600);
        write_atomically(&path, b"new", 0o600).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_stays_its_owner_s() {
        use std::os::unix::fs::{PermissionsExt, chown};

        use rustix::fs::{XattrFlags, getxattr, setxattr};

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        fs::write(&path, "old").unwrap();
        // Only root can give files away.
        let given = chown(&path, Some(4_321), Some(4_322)).is_ok();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o640)).unwrap();
        // Not every file system knows attributes.
        let marked = setxattr(&path, "user.note", b"mine", XattrFlags::empty()).is_ok();
        let before = fs::metadata(&path).unwrap();
        write_atomically(&path, b"new", 0o600).unwrap();
        let after = fs::metadata(&path).unwrap();
        assert_ne!(after.ino(), before.ino(), "it was exchanged");
        assert_eq!((after.uid(), after.gid()), (before.uid(), before.gid()));
        assert!(!given || after.uid() == 4_321);
        assert_eq!(mode(&path), 0o640);
        let mut value = [0; 8];
        let kept =
            getxattr(&path, "user.note", &mut value[..]).is_ok_and(|len| value[..len] == *b"mine");
        assert_eq!(kept, marked);
    }

    #[test]
    fn a_link_stays_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let (real, link) = (dir.path().join("real"), dir.path().join("link"));
        symlink(&real, &link).unwrap();
        for content in ["first", "second"] {
            write_atomically(&link, content.as_bytes(), 0o600).unwrap();
            assert_eq!(fs::read_to_string(&real).unwrap(), content);
            assert!(link.is_symlink());
            assert_eq!(mode(&real), 0o600);
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn what_is_no_file_stays_what_it_is() {
        use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};

        let dir = tempfile::tempdir().unwrap();
        let (null, full, pipe) =
            (dir.path().join("null"), dir.path().join("full"), dir.path().join("pipe"));
        let make = |path, kind, device| mknodat(CWD, path, kind, Mode::RWXU, device).is_ok();
        // Only root can make devices.
        if make(&null, FileType::CharacterDevice, makedev(1, 3)) {
            write_atomically(&null, b"new", 0o600).unwrap();
            assert_eq!(fs::metadata(&null).unwrap().rdev(), makedev(1, 3));
            assert!(make(&full, FileType::CharacterDevice, makedev(1, 7)));
            assert!(write_atomically(&full, b"new", 0o600).is_err());
        }
        assert!(make(&pipe, FileType::Fifo, 0));
        assert!(write_atomically(&pipe, b"new", 0o600).is_err());
    }

    #[test]
    fn a_file_that_cannot_be_exchanged_is_written_in_place() {
        for errno in [nix::libc::EACCES, nix::libc::EPERM, nix::libc::EROFS, nix::libc::EBUSY] {
            assert!(is_fixed(&io::Error::from_raw_os_error(errno)), "{errno}");
        }
        assert!(!is_fixed(&io::Error::from_raw_os_error(nix::libc::ENOSPC)));
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        assert!(write_in_place(&path, b"new").is_err(), "nothing is created");
        fs::write(&path, "a long old content").unwrap();
        write_in_place(&path, b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
    }

    #[test]
    fn a_failure_keeps_the_old_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        fs::create_dir(&path).unwrap();
        assert!(write_atomically(&path, b"new", 0o600).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
