//! Console output. A terminal gets control characters escaped; pipes and files get the bytes unchanged, for scripts.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use uwasa_core::text::shown;

/// Writes bytes. On a terminal, control characters other than newline and tab are written as escapes.
pub(crate) fn write(mut out: impl Write + IsTerminal, bytes: &[u8]) {
    let written = if out.is_terminal() {
        out.write_all(shown(&String::from_utf8_lossy(bytes), "\n\t").as_bytes())
    } else {
        out.write_all(bytes)
    };
    // A reader that went away is no reason to stop.
    let _ = written.and_then(|()| out.flush());
}

/// A name for standard output. On a terminal newlines and tabs are escaped too, so that it cannot forge a row.
pub(crate) fn one_line(name: &str) -> Cow<'_, str> {
    if std::io::stdout().is_terminal() { shown(name, "") } else { Cow::Borrowed(name) }
}

/// Writes a line to standard output, escaped if that is a terminal.
pub(crate) fn say(line: &str) {
    write(std::io::stdout().lock(), format!("{line}\n").as_bytes());
}

/// Writes a line to standard error, escaped if that is a terminal.
pub(crate) fn warn(line: &(impl Display + ?Sized)) {
    write(std::io::stderr().lock(), format!("{line}\n").as_bytes());
}

/// Prints why a command failed, and returns exit status 1.
pub(crate) fn fail(line: &(impl Display + ?Sized)) -> ExitCode {
    warn(line);
    ExitCode::FAILURE
}
