//! `doctor`: what is wrong with the datacenter, on one screen or as JSON, with the exit status of a Nagios plugin.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write as _};
use std::time::Duration;

use serde_json::{Value, json};
use uwasa_consul_core::doctor::{Assessment, Code, Finding, Severity, Summary, listed};
use uwasa_core::text::shown;
use uwasa_platform::terminal::stdout_is_screen;

use super::api::ApiError;
use super::call::{Call, CommandResult};
use super::error::{ArgumentError, CliError};
use super::say;
use crate::http_client::Error;

pub(super) const NAME: &str = "doctor";
/// The exit status if the command line is wrong or the agent refuses. Status 1 would mean a warning.
pub(super) const UNKNOWN: u8 = 3;
const TIMEOUT: Duration = Duration::from_secs(10);
const COLUMNS: usize = 100;
/// One row of a terminal with 24 is left for the prompt.
const ROWS: usize = 23;

pub(super) fn run(call: &Call) -> CommandResult {
    let format = call.text("format");
    if !matches!(format, "text" | "json") {
        return Err(ArgumentError::WhyFormat(format.to_owned()).into());
    }
    let names = call.list("ignore").into_iter().flat_map(|list| list.split(','));
    let ignored = names.map(parse_code).collect::<Result<Vec<_>, _>>()?;
    call.warn_unused(&["stale"], "the agent at -http-addr handles this command locally");
    let request = async { tokio::time::timeout(TIMEOUT, ask(call)).await };
    let mut assessment = match call.api.runtime.block_on(request) {
        Ok(Err(CliError::Request { error, .. })) if is_down(&error) => {
            return Ok(report_down(&error.to_string(), format));
        }
        Err(_) => return Ok(report_down("no answer within 10 s", format)),
        Ok(result) => result?,
    };
    assessment.ignore(&ignored);
    if format == "json" {
        say(&format!("{:#}", json!(assessment)));
    } else {
        let has_colour =
            stdout_is_screen() && std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty());
        // `say` would escape the colours. A reader that went away does not change the status.
        let _ = writeln!(std::io::stdout(), "{}", screen(&assessment, has_colour).join("\n"));
    }
    Ok(assessment.status as u8)
}

async fn ask(call: &Call) -> Result<Assessment, CliError> {
    if let Some(wanted) = call.api.datacenter() {
        let agent: Value = call.api.read("/v1/agent/self", &[]).await.map_err(explain)?;
        let own = agent["Config"]["Datacenter"].as_str().unwrap_or_default();
        if !own.eq_ignore_ascii_case(wanted) {
            return Err(CliError::OtherDatacenter { own: own.into(), wanted: wanted.into() });
        }
    }
    call.api.read("/v1/agent/doctor", &[]).await.map_err(explain)
}

/// Whether no agent listens at the address, or it hangs up without a word. A socket that the user may not open says nothing of the agent.
fn is_down(error: &ApiError) -> bool {
    let ApiError::Send { error, .. } = error else { return false };
    matches!(&**error, Error::Dial(_))
        || matches!(&**error, Error::Unix { error, .. } if error.kind() != ErrorKind::PermissionDenied)
        || matches!(&**error, Error::Http(error) if error.is_incomplete_message())
}

/// By the guidelines for Nagios plugins, a service that does not run is critical, and a monitor shows only standard output.
fn report_down(why: &str, format: &str) -> u8 {
    let message = format!("The agent is down or hangs: {}.", why.lines().next().unwrap_or(why));
    let remedy = "Start it, or name its address with -http-addr or CONSUL_HTTP_ADDR.";
    let status = Severity::Critical;
    if format == "json" {
        let finding = json!({"code": "agent_down", "severity": status, "nodes": [], "message": message, "remedy": remedy});
        let summary = Summary::default();
        let answer =
            json!({"status": status, "findings": [finding], "unexamined": [], "summary": summary});
        say(&format!("{answer:#}"));
    } else {
        say(&format!("CRITICAL: {message} {remedy}"));
    }
    status as u8
}

/// During an upgrade, the program on a host is often newer than the agent that runs there.
fn explain(error: ApiError) -> CliError {
    if matches!(&error, ApiError::Status(it) if it.status == 404) {
        return CliError::NoDoctor;
    }
    CliError::Request { context: "Error querying agent", error }
}

fn parse_code(name: &str) -> Result<Code, ArgumentError> {
    let found = Code::ALL.into_iter().find(|(_, its)| *its == name);
    found.map(|(code, _)| code).ok_or_else(|| ArgumentError::FindingCode {
        given: name.to_owned(),
        known: Code::ALL.map(|(_, name)| name).join(", "),
    })
}

/// The lines of the screen. All text from the agents is escaped.
fn screen(assessment: &Assessment, has_colour: bool) -> Vec<String> {
    let paint = |line: String, severity: Severity| match line.split_once([':', ' ']) {
        Some((word, _)) if has_colour => {
            let colour = [32, 33, 31][severity as usize];
            format!("\x1b[1;{colour}m{word}\x1b[0m{}", &line[word.len()..])
        }
        Some(_) | None => line,
    };
    let mut lines = wrap(&headline(assessment), "", 2);
    lines[0] = paint(std::mem::take(&mut lines[0]), assessment.status);
    if assessment.findings.is_empty() {
        lines.extend(wrap(&releases(assessment), "", 2));
        return lines;
    }
    lines.push(String::new());
    let is_alike = |a: &Finding, b: &Finding| (a.severity, a.code) == (b.severity, b.code);
    let groups: Vec<_> = assessment.findings.chunk_by(is_alike).collect();
    let layout = |rows| -> Vec<_> { groups.iter().map(|it| describe(it, rows)).collect() };
    let fits = |blocks: &Vec<Vec<String>>| lines.len() + blocks.concat().len() <= ROWS;
    let blocks = (1..ROWS).rev().map(layout).find(fits).unwrap_or_else(|| layout(0));
    for (mut block, group) in blocks.into_iter().zip(&groups) {
        block[0] = paint(std::mem::take(&mut block[0]), group[0].severity);
        lines.extend(block);
    }
    lines
}

fn headline(Assessment { status, unexamined, summary, .. }: &Assessment) -> String {
    let counted = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let leader = match &summary.leader {
        Some(name) => format!("leader {name}"),
        None if summary.has_leader => "with a leader".to_owned(),
        None => "no leader".to_owned(),
    };
    let failed = match summary.failed_clients {
        0 => String::new(),
        count => format!(", {count} failed"),
    };
    format!(
        "{}: {}, {leader}; {}{failed}. Examined {} of {}.",
        status.as_str().to_uppercase(),
        counted(summary.servers, "server"),
        counted(summary.clients, "client"),
        summary.live.saturating_sub(unexamined.len()),
        counted(summary.live, "live agent"),
    )
}

fn releases(Assessment { summary, .. }: &Assessment) -> String {
    let known = summary.releases.iter().map(|(release, count)| format!("{count} Uwasa {release}"));
    let others = summary.live.saturating_sub(summary.releases.values().sum());
    let others = (others > 0).then(|| format!("{others} other"));
    format!("Releases: {}.", Vec::from_iter(known.chain(others)).join(", "))
}

/// The heading of findings with one code, and up to `rows` lines about them.
fn describe(group: &[Finding], rows: usize) -> Vec<String> {
    let nodes = BTreeSet::from_iter(group.iter().flat_map(|it| &it.nodes));
    let start = format!("{:<10}{}", group[0].severity.as_str(), group[0].code.as_str());
    let heading = |most| format!("{start}  {}", shown(&listed(&nodes, most), ""));
    let mut headings = (1..=nodes.len().min(COLUMNS)).rev().map(heading);
    let heading = headings.find(|it| it.chars().count() <= COLUMNS);
    let needs_names = group.len() > 1 || heading.is_none();
    let mut lines = vec![heading.unwrap_or(start.clone())];
    let text = |it: &Finding| {
        if needs_names && !it.nodes.is_empty() {
            format!("{}: {} {}", listed(&it.nodes, 3), it.message, it.remedy)
        } else {
            format!("{} {}", it.message, it.remedy)
        }
    };
    lines.extend(group.iter().take(ROWS).flat_map(|it| wrap(&text(it), "  ", usize::MAX)));
    if lines.len() > rows + 1 {
        lines.truncate(rows.max(1));
        lines.extend((rows > 0).then(|| "  ... -format=json shows the rest.".to_owned()));
    }
    lines
}

/// Escapes a text and breaks it into at most `rows` lines, between words where it can.
fn wrap(text: &str, indent: &str, rows: usize) -> Vec<String> {
    let (text, mut lines) = (shown(text, ""), Vec::new());
    let mut rest = &*text;
    while let Some((end, next)) = rest.char_indices().nth(COLUMNS - indent.len()) {
        let end = if next == ' ' { end } else { rest[..end].rfind(' ').unwrap_or(end) };
        lines.push(format!("{indent}{}", &rest[..end]));
        rest = rest[end..].trim_start();
    }
    lines.push(format!("{indent}{rest}"));
    lines.truncate(rows);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fetched::StatusError;

    #[test]
    fn an_agent_without_the_endpoint_is_explained() {
        let text = |status| {
            explain(ApiError::Status(StatusError { status, body: bytes::Bytes::new() })).to_string()
        };
        assert!(text(404).contains("Uwasa 0.2.0 or later") && text(403).contains("403"));
    }

    #[test]
    fn a_name_that_is_too_long_for_the_heading_is_shown_below_it() {
        let (code, name) = (Code::ClockSkew, "n".repeat(90));
        let (message, remedy) = ("It is wrong.".to_owned(), "Repair it.".to_owned());
        let nodes = vec![name.clone()];
        let finding = Finding { code, severity: code.severity(), nodes, message, remedy };
        assert!(describe(&[finding], ROWS)[1].contains(&name));
    }

    #[test]
    fn any_number_of_findings_fits_the_screen_with_every_code_and_without_control_characters() {
        let finding = |code: Code, number| Finding {
            code,
            severity: code.severity(),
            nodes: vec![format!("node\x1b[2J{number}")],
            message: format!("{} \x07{}", "word ".repeat(number), "é".repeat(150)),
            remedy: "Repair it.".to_owned(),
        };
        for (codes, each) in [(1, 1), (3, 40), (Code::ALL.len(), 200)] {
            let codes = &Code::ALL[..codes];
            let findings =
                codes.iter().flat_map(|it| (0..each).map(|at| finding(it.0, at))).collect();
            let (status, summary) = (Severity::Critical, Summary::default());
            let lines =
                screen(&Assessment { status, findings, unexamined: Vec::new(), summary }, false);
            assert!(lines.len() <= ROWS && lines.iter().all(|it| it.chars().count() <= COLUMNS));
            let text = lines.concat();
            assert!(codes.iter().all(|it| text.contains(it.1)) && !text.contains(char::is_control));
        }
    }
}
