//! Console output. Control characters in messages and names are escaped, also in a pipe, which may end at a terminal, as with
//! `ssh HOST consul maint`. Only data, such as a KV value, reaches a pipe or a file unchanged.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use uwasa_core::text::shown;

/// Writes data. On a terminal, control characters other than newline and tab are written as escapes.
pub(crate) fn write(mut out: impl Write + IsTerminal, bytes: &[u8]) {
    let written = if out.is_terminal() {
        out.write_all(shown(&String::from_utf8_lossy(bytes), "\n\t").as_bytes())
    } else {
        out.write_all(bytes)
    };
    // A reader that went away is no reason to stop.
    let _ = written.and_then(|()| out.flush());
}

/// A name with its newlines and tabs escaped too, so that it cannot forge a row.
pub(crate) fn one_line(name: &str) -> Cow<'_, str> {
    shown(name, "")
}

/// Writes a message and a newline. A text with the line endings of Windows, such as the rules of a policy, keeps them in a pipe.
fn write_line(out: impl Write + IsTerminal, text: &str) {
    let lines = Vec::from_iter(text.split("\r\n").map(|line| shown(line, "\n\t")));
    write(out, (lines.join("\r\n") + "\n").as_bytes());
}

/// Writes a line to standard output, escaped.
pub(crate) fn say(line: &str) {
    write_line(std::io::stdout().lock(), line);
}

/// Writes a line to standard error, escaped.
pub(crate) fn warn(line: &(impl Display + ?Sized)) {
    write_line(std::io::stderr().lock(), &line.to_string());
}

/// Prints why a command failed, and returns exit status 1.
pub(crate) fn fail(line: &(impl Display + ?Sized)) -> ExitCode {
    warn(line);
    ExitCode::FAILURE
}
