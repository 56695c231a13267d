//! HTTP checks.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};
use uwasa_consul_core::entry::{CRITICAL, PASSING, WARNING};
use uwasa_consul_core::local::{Diagnosis, Outcome};

use super::{USER_AGENT, failed};
use crate::http_client::{self, Fetch, Proxy};

/// The configured headers, and the usual ones that they do not replace.
pub(super) fn headers(configured: &BTreeMap<String, Vec<String>>) -> Vec<(String, String)> {
    let pairs =
        configured.iter().flat_map(|(name, values)| values.iter().map(move |it| (name, it)));
    let mut headers: Vec<_> = pairs.map(|(name, value)| (name.clone(), value.clone())).collect();
    let usual = [
        ("User-Agent", USER_AGENT),
        ("Accept", "text/plain, text/*, */*"),
        ("Connection", "close"),
    ];
    for (name, value) in usual {
        if !headers.iter().any(|(given, _)| given.eq_ignore_ascii_case(name)) {
            headers.push((name.to_owned(), value.to_owned()));
        }
    }
    headers
}

/// A remark for a check that gets no response, if Consul's agent would have sent it through a proxy.
fn unused_proxy(url: &str) -> String {
    let Ok(Some(Proxy { variable, .. })) = Proxy::of(url) else { return String::new() };
    format!(" ({variable} is set, but checks connect directly and use no proxy)")
}

/// The status code decides, also if the body breaks off or has no end.
pub(super) async fn run(
    fetch: &Fetch<'_>,
    server_name: &str,
    limit: Duration,
    output_max: usize,
) -> Outcome {
    let (method, url) = (fetch.method, http_client::redacted(fetch.url));
    let unanswered = |diagnosis, why: String| {
        let verb = http_client::verb(method);
        failed(diagnosis, format!("{verb} \"{url}\": {why}{}", unused_proxy(fetch.url)))
    };
    let deadline = Instant::now() + limit;
    let response = match timeout_at(deadline, http_client::follow(fetch, server_name)).await {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => return unanswered(error.diagnosis(), error.to_string()),
        Err(_) => return unanswered(Diagnosis::Timeout, format!("no answer within {limit:?}")),
    };
    let (code, reason) = (response.status().as_u16(), http_client::reason(&response));
    let mut tail = VecDeque::new();
    // After a timeout, the body read so far is the output.
    let _ = timeout_at(deadline, read_tail(response.into_body(), &mut tail, output_max)).await;
    let body = String::from_utf8_lossy(tail.make_contiguous());
    let status = match code {
        200..=299 => PASSING,
        429 => WARNING,
        _ => CRITICAL,
    };
    let output = format!("HTTP {method} {url}: {code} {reason} Output: {body}");
    Outcome::new(status, output).because(Diagnosis::HttpStatus(code))
}

/// Reads a body, and keeps only its last `max` bytes.
async fn read_tail(mut body: Incoming, tail: &mut VecDeque<u8>, max: usize) {
    while let Some(Ok(frame)) = body.frame().await {
        let Some(data) = frame.data_ref() else { continue };
        tail.extend(&data[data.len().saturating_sub(max)..]);
        tail.drain(..tail.len().saturating_sub(max));
    }
}
