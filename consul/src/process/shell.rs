//! Which program runs a command line or a script.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;

use tempfile::TempPath;

/// The arguments that run a command line.
pub(crate) fn command(line: &str) -> Vec<String> {
    vec![shell(), "-c".to_owned(), line.to_owned()]
}

fn shell() -> String {
    usable(&std::env::var("SHELL").unwrap_or_default()).to_owned()
}

/// The shell for a value of `$SHELL`. Service accounts have one that only refuses logins, and systemd exports it.
fn usable(shell: &str) -> &str {
    match shell.rsplit('/').next() {
        None | Some("" | "false" | "true" | "nologin") => "/bin/sh",
        Some(_) => shell,
    }
}

/// A script in a temporary file that only its owner can read. The file is removed with this value.
pub(crate) struct Script {
    /// The arguments that run it.
    pub(crate) args: Vec<String>,
    _file: TempPath,
}

impl Script {
    /// Writes the file.
    ///
    /// # Errors
    /// The temporary directory cannot be written.
    pub(crate) fn write(content: &[u8]) -> io::Result<Self> {
        let mut builder = tempfile::Builder::new();
        builder.prefix("consul-exec-").permissions(Permissions::from_mode(0o700));
        let mut file = builder.tempfile()?;
        file.write_all(content)?;
        let file = file.into_temp_path();
        let mut args = interpreter(content).unwrap_or_else(|| vec![shell()]);
        args.push(file.to_string_lossy().into_owned());
        Ok(Self { args, _file: file })
    }
}

/// The arguments that go before a script's path, unless it is for the shell: those of its `#!` line, none for a binary.
///
/// The line is read as the kernel does, but here, so that scripts also run where the temporary directory is `noexec`.
pub(crate) fn interpreter(content: &[u8]) -> Option<Vec<String>> {
    if content.starts_with(b"\x7fELF") {
        return Some(Vec::new());
    }
    let line = content.strip_prefix(b"#!")?.split(|&byte| byte == b'\n').next()?;
    let line = String::from_utf8_lossy(line.trim_ascii());
    let words = line.splitn(2, [' ', '\t']).map(|word| word.trim_start().to_owned());
    (!line.is_empty()).then(|| words.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shell_of_a_service_account_is_not_used() {
        for shell in ["", "/bin/false", "/usr/sbin/nologin"] {
            assert_eq!(usable(shell), "/bin/sh");
        }
        assert_eq!(usable("/usr/bin/zsh"), "/usr/bin/zsh");
    }

    #[test]
    fn a_shebang_line_has_a_program_and_at_most_one_argument() {
        let words = |script: &str| interpreter(script.as_bytes()).map(|words| words.join("|"));
        assert_eq!(words("#!/bin/sh").as_deref(), Some("/bin/sh"));
        assert_eq!(words("#! /usr/bin/env  -S a b \r\nx").as_deref(), Some("/usr/bin/env|-S a b"));
        assert_eq!(words("\x7fELF").as_deref(), Some(""));
        assert_eq!(words("#!\necho"), None);
        assert_eq!(words("echo\n#!/bin/sh"), None);
    }
}
