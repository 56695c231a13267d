//! One event for one handler: what the script is told, and what the log says of it.

use core::time::Duration;
use std::sync::LazyLock;
use std::time::Instant;

use bytes::Bytes;

use crate::event::{AgentEvent, Member};
use crate::handlers::background::Background;
use crate::handlers::process::{self, Output, Program, Run};
use crate::handlers::script::Script;
use crate::handlers::{Backend, Handler};

/// When a script counts as slow.
const SLOW: Duration = Duration::from_secs(1);

/// Bytes of output that are kept, as in Serf; of a query's handler more, if a longer answer can be sent.
const OUTPUT: usize = 8192;

/// Bytes of a failed script's output that are logged with the failure. The end tells most.
const COMPLAINT: usize = 1024;

/// Runs the script of `handler` for `event`, to its end. Returns its output if it succeeded.
pub(super) async fn invoke<B: Backend>(
    backend: &B,
    background: &Background,
    handler: &Handler,
    event: &AgentEvent,
    variables: Vec<(String, String)>,
    timeout: Option<Duration>,
) -> Option<Output> {
    let script = &handler.script;
    let mut environment = environment(&backend.local().await, event);
    environment.extend(variables);
    environment.extend(PROGRAM.iter().map(|it| ("UWASA_PROGRAM".to_owned(), it.clone())));
    if backend.is_mass_failure().await {
        environment.push(("SERF_MASS_FAILURE".to_owned(), "1".to_owned()));
    }
    let output_max = match event {
        AgentEvent::Query { id, .. } => backend.answer_max(*id).max(OUTPUT),
        AgentEvent::Members { .. } | AgentEvent::User { .. } => OUTPUT,
    };
    let stdin = stdin(event);
    let started = Instant::now();
    let program = Program::Script(script.text());
    let run = Run { program, environment: &environment, stdin, output_max, timeout };
    let mut run = core::pin::pin!(process::run(run));
    let finished = match tokio::time::timeout(SLOW, &mut run).await {
        Ok(finished) => finished,
        Err(_) => {
            tracing::warn!(target: "agent", "Script '{script}' slow, execution exceeding 1s");
            run.await
        }
    };
    metrics::histogram!(format!("agent.invoke.{script}"))
        .record(started.elapsed().as_secs_f64() * 1e3);
    if let Some(left) = finished.left {
        background.take(left, script);
    }
    if let Some(output) = &finished.output {
        log_output(output, script, event);
    }
    let Some(error) = finished.error else { return finished.output };
    tracing::error!(target: "agent", "Error invoking script '{script}': {error}");
    log_complaint(&finished.output.map(|output| output.tail).unwrap_or_default());
    None
}

/// The path of this program, unless the agent is a library in another one.
static PROGRAM: LazyLock<Option<String>> = LazyLock::new(|| {
    let path = std::env::current_exe().ok()?;
    matches!(path.file_stem()?.to_str()?, "agent" | "serf")
        .then(|| path.to_str().map(str::to_owned))?
});

fn log_output(output: &Output, script: &Script, event: &AgentEvent) {
    let (written, kept) = (output.written, output.tail.len());
    if written > kept {
        tracing::warn!(
            target: "agent",
            "Script '{script}' generated {written} bytes of output, truncated to {kept}"
        );
    }
    let text = String::from_utf8_lossy(&output.tail);
    let text = text.strip_suffix('\n').unwrap_or(&text);
    tracing::debug!(
        target: "agent", lines = true, "Event '{}' script output: {text}", event.kind()
    );
}

/// Logs what a failed script said last, for those who do not log all output.
fn log_complaint(output: &[u8]) {
    let output = output.trim_ascii();
    let last = &output[output.len().saturating_sub(COMPLAINT)..];
    if last.is_empty() {
        return;
    }
    let dots = if last.len() < output.len() { "..." } else { "" };
    let text = String::from_utf8_lossy(last);
    tracing::error!(target: "agent", lines = true, "The failed script wrote: {dots}{text}");
}

/// Variables that a script gets on top of the agent's own.
fn environment(own: &Member, event: &AgentEvent) -> Vec<(String, String)> {
    let mut variables = vec![
        ("SERF_EVENT".to_owned(), event.kind().to_owned()),
        ("SERF_SELF_NAME".to_owned(), own.name.to_string()),
        ("SERF_SELF_ROLE".to_owned(), own.tags.get("role").unwrap_or_default().to_owned()),
    ];
    for (name, value) in &own.tags {
        variables.push((format!("SERF_TAG_{}", variable_name(name)), value.to_owned()));
    }
    match event {
        AgentEvent::Members { .. } => {}
        AgentEvent::User { ltime, name, .. } => {
            variables.push(("SERF_USER_EVENT".to_owned(), name.to_string()));
            variables.push(("SERF_USER_LTIME".to_owned(), ltime.to_string()));
        }
        AgentEvent::Query { id, name, .. } => {
            variables.push(("SERF_QUERY_NAME".to_owned(), name.to_string()));
            variables.push(("SERF_QUERY_LTIME".to_owned(), id.ltime.to_string()));
        }
    }
    variables
}

/// A tag's name in a variable's name: in upper case, whatever is not `A-Z0-9_` replaced by `_`.
fn variable_name(tag: &str) -> String {
    let letter = |c: char| {
        // A character whose upper case is several stays as it is in Go.
        let mut upper = c.to_uppercase();
        let upper = if upper.len() == 1 { upper.next().unwrap_or(c) } else { c };
        let plain = upper.is_ascii_uppercase() || upper.is_ascii_digit();
        if plain { upper } else { '_' }
    };
    tag.chars().map(letter).collect()
}

/// What a script reads.
fn stdin(event: &AgentEvent) -> Bytes {
    let payload = match event {
        AgentEvent::Members { members, .. } => {
            return members.iter().map(member_line).collect::<String>().into();
        }
        AgentEvent::User { payload, .. } | AgentEvent::Query { payload, .. } => payload,
    };
    if payload.is_empty() || payload.ends_with(b"\n") {
        return payload.clone();
    }
    [payload, &b"\n"[..]].concat().into()
}

fn member_line(member: &Member) -> String {
    let addr = member.addr.map_or_else(|| "<nil>".to_owned(), |ip| ip.to_canonical().to_string());
    let tags: Vec<String> =
        member.tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let role = member.tags.get("role").unwrap_or_default();
    format!("{}\t{addr}\t{}\t{}\n", escape(&member.name), escape(role), escape(&tags.join(",")))
}

/// Keeps a text in its field. Not reversible: backslashes stay as they are.
fn escape(text: &str) -> String {
    text.replace('\t', "\\t").replace('\n', "\\n")
}

#[cfg(test)]
#[path = "invoke_tests.rs"]
mod tests;
