//! `handlers probe`: TCP connection checks for the balancer scripts, for which no portable tool exists.

use core::time::Duration;
use std::io::ErrorKind;
use std::net::TcpStream;
use std::thread::{Builder, scope};

/// Long enough for one retransmitted SYN.
const TIMEOUT: Duration = Duration::from_millis(1500);
/// Concurrent attempts; below the smallest common limit on open files.
const CONCURRENCY: usize = 200;

/// Those of the `IP:PORT` addresses that accept no connection, one per line. An address that could not be tried is omitted.
pub(super) fn unreachable(addresses: &[&str]) -> String {
    try_all(addresses, |address, error| error.map(|_| format!("{address}\n")))
}

/// The addresses that accept or refuse a connection, each with a tab and `accepted` or `refused`.
pub(super) fn outcomes(addresses: &[&str]) -> String {
    try_all(addresses, |address, error| match error {
        None => Some(format!("{address}\taccepted\n")),
        Some(kind) => {
            (kind == ErrorKind::ConnectionRefused).then(|| format!("{address}\trefused\n"))
        }
    })
}

fn try_all(addresses: &[&str], report: fn(&str, Option<ErrorKind>) -> Option<String>) -> String {
    let line = |address: &str| {
        let connection = TcpStream::connect_timeout(&address.parse().ok()?, TIMEOUT);
        report(address, connection.err().map(|it| it.kind()))
    };
    let mut lines = String::new();
    for batch in addresses.chunks(CONCURRENCY) {
        scope(|scope| {
            let attempts: Vec<_> = batch
                .iter()
                .flat_map(|it| Builder::new().spawn_scoped(scope, || line(it)))
                .collect();
            lines.extend(attempts.into_iter().filter_map(|attempt| attempt.join().ok()?));
        });
    }
    lines
}
