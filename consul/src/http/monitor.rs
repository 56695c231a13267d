//! `GET /v1/agent/monitor`.

use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::sync::mpsc;
use uwasa_agent::log::parse_level;
use uwasa_agent::task;
use uwasa_consul_core::acl::{Resource, Secret};
use uwasa_consul_core::http::Response;

use super::Reply;
use crate::agent::RunningAgent;

/// Most log lines queued for a client.
const LINES: usize = 512;
/// How often the token is judged while the log is silent.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Streams the log while the token has the right to read it.
pub(super) fn stream(agent: &RunningAgent, level: &str, as_json: bool, token: &Secret) -> Reply {
    let Some(known) = parse_level(level) else {
        return Response::text(400, format!("Bad request: Unknown log level: {level}")).into();
    };
    let mut monitor = agent.log.monitor(known);
    let (sender, pieces) = mpsc::channel(LINES);
    let (driver, node, token) = (agent.driver.clone(), agent.config.node.clone(), token.clone());
    task::spawn(async move {
        let may_read = async || {
            driver.identify(&token).await.is_ok_and(|it| it.allows(Resource::Agent.read(&node)))
        };
        let mut backlog = std::mem::take(&mut monitor.backlog).into_iter();
        loop {
            let line = match backlog.next() {
                Some(line) => Some(line),
                None => tokio::select! {
                    line = monitor.lines.recv() => line,
                    () = sender.closed() => return,
                    () = tokio::time::sleep(RECHECK_INTERVAL), if driver.gate().is_some() => {
                        if may_read().await { continue } else { return }
                    }
                },
            };
            let Some(line) = line else { return };
            if !may_read().await {
                return;
            }
            let line = if as_json { object(&line) } else { line.to_string() };
            if sender.send(Bytes::from(format!("{line}\n"))).await.is_err() {
                return;
            }
        }
    });
    Reply::Stream(pieces)
}

/// A line of the log, `DATE TIME [LEVEL] MODULE: TEXT`, as an object.
fn object(line: &str) -> String {
    let (at, rest) = line.split_once(" [").unwrap_or(("", line));
    let (level, rest) = rest.split_once("] ").unwrap_or(("", rest));
    let (module, text) = rest.split_once(": ").unwrap_or(("", rest));
    json!({"@level": level.to_lowercase(), "@message": text, "@module": module, "@timestamp": at})
        .to_string()
}
