//! Runs the programs that join lists name. Only flags and files may lead here, never a request.
//!
//! A program may echo its credentials. So its standard error is discarded, and only IP addresses leave this module.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::time::timeout;
pub use uwasa_agent_config::join::{Lookup, mentions_lookup, redacted};
use uwasa_platform_runtime::process::{Child, Pipe, Scope, Watchdog};

use super::addresses;
use crate::go::errors::os_text;
use crate::go::names;
use crate::task;

/// For a program, and again for the names that it prints.
const TIMEOUT: Duration = Duration::from_secs(30);
const OUTPUT_MAX: usize = 64 << 10;
/// What `aws`, `jq`, `kubectl` and Go's templates print for a host that has no address yet.
const PLACEHOLDERS: [&str; 5] = ["None", "null", "<none>", "<pending>", "<nil>"];

/// Why an entry of a join list gives no address.
#[derive(Debug, thiserror::Error)]
#[error("{entry}: {cause}")]
pub struct LookupError {
    entry: String,
    cause: Cause,
}

#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error("write an address, exec=COMMAND or provider=NAME KEY=VALUE…")]
    Syntax,
    #[error(
        "cloud auto-join needs HashiCorp's program discover on PATH: install it with `go install github.com/hashicorp/go-discover/cmd/discover@latest`, or use exec=COMMAND, addresses or DNS names"
    )]
    NoDiscover,
    #[error("the program cannot be run ({}): check its path and permissions", os_text(.0))]
    Run(#[from] io::Error),
    #[error(
        "the program failed ({0}): run it by hand to see why; its output may hold secrets and is not shown"
    )]
    Status(ExitStatus),
    #[error("the program was killed after {0:?}: run it by hand to see what it waits for")]
    Timeout(Duration),
    #[error("the program printed more than {OUTPUT_MAX} bytes: let it print only the servers")]
    TooLong,
    #[error(
        "word {0} of the program's output is no address: let it print only addresses, with blanks or newlines between them"
    )]
    NoAddress(usize),
    #[error(
        "the program printed no address, or only names that do not resolve: check its arguments"
    )]
    Empty,
    /// The resolver's text.
    #[error("{0}")]
    Unresolved(String),
}

/// A join list in which each program is replaced by its addresses.
#[derive(Debug, Default)]
pub struct Expanded {
    /// Addresses and host names.
    pub addresses: Vec<String>,
    /// The programs that gave none.
    pub failures: Vec<LookupError>,
}

/// Runs the programs of a list, all at once.
pub async fn expand(list: &[String]) -> Expanded {
    let (programs, addresses) = partition(list);
    let start = |entry: String| task::spawn(async move { resolve(&entry).await });
    let runs: Vec<_> = programs.into_iter().map(start).collect();
    let mut expanded = Expanded { addresses, failures: Vec::new() };
    for run in runs {
        match run.await {
            Ok(Ok(found)) => expanded.addresses.extend(found),
            Ok(Err(error)) => expanded.failures.push(error),
            // The runtime is shutting down.
            Err(_) => {}
        }
    }
    expanded
}

/// The programs of a list, and its other entries.
pub(super) fn partition(list: &[String]) -> (Vec<String>, Vec<String>) {
    list.iter().cloned().partition(|it| Lookup::parse(it).is_some())
}

/// The IP addresses behind an entry of any kind, with their ports if it gives them.
///
/// # Errors
/// There is none.
pub async fn resolve(entry: &str) -> Result<Vec<String>, LookupError> {
    let (entry, found) = match Lookup::parse(entry) {
        Some(lookup) => (lookup.to_string(), look_up(lookup).await),
        None => (entry.to_owned(), resolve_address(entry).await),
    };
    found.map_err(|cause| LookupError { entry, cause })
}

async fn resolve_address(word: &str) -> Result<Vec<String>, Cause> {
    let (host, port) = addresses::split(word, 0).map_err(Cause::Unresolved)?;
    let ips = match host.parse() {
        Ok(ip) => vec![ip],
        Err(_) => names::look_up_many(host).await.map_err(Cause::Unresolved)?,
    };
    let text = |ip: IpAddr| match port {
        0 => ip.to_string(),
        _ => SocketAddr::new(ip, port).to_string(),
    };
    Ok(ips.into_iter().map(text).collect())
}

async fn look_up(lookup: Lookup<'_>) -> Result<Vec<String>, Cause> {
    let output = match (run(&lookup.command(), TIMEOUT).await, lookup) {
        (Err(Cause::Run(error)), Lookup::Provider(_))
            if error.kind() == io::ErrorKind::NotFound =>
        {
            return Err(Cause::NoDiscover);
        }
        (output, _) => output?,
    };
    let (words, mut found) = (parse(&output)?, Vec::new());
    let resolve_all = async {
        for word in words {
            found.extend(resolve_address(word).await.unwrap_or_default());
        }
    };
    // The addresses found by then are still of use.
    let _ = timeout(TIMEOUT, resolve_all).await;
    if found.is_empty() { Err(Cause::Empty) } else { Ok(found) }
}

/// Placeholders are skipped. Any other wrong word rejects all, and a name needs a dot or a port, so that no message is sent to a name server.
fn parse(output: &str) -> Result<Vec<&str>, Cause> {
    let is_address = |word: &str| {
        let Ok((host, port)) = addresses::split(word, 0) else { return false };
        let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        host.parse::<IpAddr>().is_ok() || is_name && (port > 0 || host.contains('.'))
    };
    let words: Vec<_> = output.split_whitespace().collect();
    match words.iter().position(|word| !is_address(word) && !PLACEHOLDERS.contains(word)) {
        Some(index) => Err(Cause::NoAddress(index + 1)),
        None => Ok(words.into_iter().filter(|word| is_address(word)).collect()),
    }
}

/// The standard output of a program that succeeds within `limit`.
async fn run(words: &[String], limit: Duration) -> Result<String, Cause> {
    if words.is_empty() {
        return Err(Cause::Syntax);
    }
    let (reader, writer) = io::pipe()?;
    let pipe = Pipe::new(reader)?;
    let mut command = uwasa_platform_runtime::process::program(words, None);
    command.stdin(Stdio::null()).stderr(Stdio::null()).stdout(writer);
    // It ends the group if the agent exits first.
    let mut watchdog = Watchdog::start(Duration::ZERO, |_| {});
    let mut child = Child::spawn(command, Scope::Background)?;
    watchdog.guard(child.group());
    let output = timeout(limit, read(&mut child, pipe)).await.unwrap_or(Err(Cause::Timeout(limit)));
    if matches!(output, Err(Cause::Timeout(_) | Cause::TooLong)) {
        // It may have ended just now. Tokio reaps it.
        let _ = child.group().kill();
    }
    watchdog.dismiss().await;
    output
}

/// Reads until the program ends, even if a process that it has started still holds the pipe.
async fn read(child: &mut Child, mut pipe: Pipe) -> Result<String, Cause> {
    let (mut output, mut is_open) = (Vec::new(), true);
    let status = loop {
        tokio::select! {
            status = child.wait() => break status?,
            has_more = pipe.read(&mut output), if is_open => is_open = has_more,
        }
        if output.len() > OUTPUT_MAX {
            return Err(Cause::TooLong);
        }
    };
    if is_open {
        pipe.settle().await;
        pipe.read_out(&mut output);
    }
    if output.len() > OUTPUT_MAX {
        Err(Cause::TooLong)
    } else if status.success() {
        Ok(String::from_utf8_lossy(&output).into_owned())
    } else {
        Err(Cause::Status(status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_only_addresses() {
        assert_eq!(parse("10.0.0.1 ::1\r\n[::1]:1\ta.example b:1\n").unwrap().len(), 5);
        for output in ["10.0.0.1 hush", "::1 exec=a.sh", "::1 a.example:x"] {
            assert!(matches!(parse(output), Err(Cause::NoAddress(2))), "{output}");
        }
    }

    #[test]
    fn a_placeholder_keeps_the_addresses_and_a_message_does_not() {
        assert_eq!(parse("10.0.0.1\tNone\ta.example null").unwrap(), ["10.0.0.1", "a.example"]);
        assert!(matches!(parse("None of 10.0.0.1"), Err(Cause::NoAddress(2))));
    }

    #[cfg(unix)]
    #[tokio::test]
    async fn a_program_is_bounded_in_time_and_output() {
        let script = |line: &str| ["/bin/sh", "-c", line].map(str::to_owned);
        assert_eq!(run(&script("echo a; echo b >&2"), TIMEOUT).await.unwrap(), "a\n");
        assert!(matches!(run(&script("exit 3"), TIMEOUT).await, Err(Cause::Status(_))));
        let flood = script("while echo 10.0.0.1; do :; done");
        assert!(matches!(run(&flood, TIMEOUT).await, Err(Cause::TooLong)));

        // The program's own child creates the file again and again, for as long as it lives.
        let dir = tempfile::tempdir().unwrap();
        let (file, limit) = (dir.path().join("alive"), Duration::from_millis(100));
        let hangs = script(&format!("while : > '{}'; do :; done & wait", file.display()));
        assert!(matches!(run(&hangs, limit).await, Err(Cause::Timeout(_))));
        uwasa_testkit::wait::wait_for("the group has ended", || {
            let _ = std::fs::remove_file(&file);
            std::thread::sleep(limit);
            (!file.exists()).then_some(())
        });
    }
}
