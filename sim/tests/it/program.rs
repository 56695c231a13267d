//! Runs `sim` in a directory of the test's own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// An empty directory. Tests run in parallel, so each needs another name.
pub(crate) fn folder(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    if dir.exists() {
        fs::remove_dir_all(&dir).expect("an old directory can go");
    }
    fs::create_dir_all(&dir).expect("a directory for the test");
    dir
}

pub(crate) fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    command.current_dir(dir).args(args);
    command
}

pub(crate) fn sim(dir: &Path, args: &[&str]) -> Output {
    command(dir, args).output().expect("sim starts")
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("output is UTF-8")
}

/// The output on a terminal of 100 columns. `last` is a part of its last line.
#[cfg(unix)]
pub(crate) fn on_terminal(dir: &Path, args: &[&str], no_color: &str, last: &str) -> String {
    use std::io::Read as _;

    let size = nix::pty::Winsize { ws_row: 24, ws_col: 100, ws_xpixel: 0, ws_ypixel: 0 };
    let pty = nix::pty::openpty(&size, None).expect("a terminal");
    let mut command = command(dir, args);
    command.env("NO_COLOR", no_color).env("TERM", "xterm").stdout(pty.slave);
    let mut child = command.spawn().expect("sim starts");
    drop(command);
    // Another test's child may inherit the terminal and keep it open, so the last line marks the end.
    let (mut screen, mut shown, mut buffer) = (fs::File::from(pty.master), Vec::new(), [0; 4_096]);
    while let Ok(count @ 1..) = screen.read(&mut buffer) {
        shown.extend(&buffer[..count]);
        if shown.ends_with(b"\r\n") && text(&shown).contains(last) {
            break;
        }
    }
    child.wait().expect("sim ends");
    text(&shown).replace('\r', "")
}
