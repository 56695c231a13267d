//! Replays HTTP requests in their recorded order.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use regex::Regex;
use serde_json::{Value, json};

use super::Wrong;
use crate::support::agent::{Agent, Response, call};
use crate::support::packet::{decode, exchange, question};
use crate::support::value::{Matcher, Variables, fill, fill_text, find, path, short};

/// Milliseconds added to the recorded upper bounds, for busy machines.
const SLACK: u64 = 5_000;

fn body(value: &Value, variables: &Variables) -> Vec<u8> {
    if let Some(json) = value.get("json") {
        return fill(json, variables).to_string().into_bytes();
    }
    let text = |name: &str| value.get(name).and_then(Value::as_str);
    if let Some(plain) = text("text") {
        return fill_text(plain, variables).into_bytes();
    }
    if let Some(coded) = text("base64") {
        return BASE64_STANDARD.decode(coded).expect("base64");
    }
    if let Some(piece) = text("repeat") {
        return piece
            .repeat(usize::try_from(value["count"].as_u64().expect("a count")).expect("it fits"))
            .into_bytes();
    }
    value["concat"]
        .as_array()
        .expect("parts")
        .iter()
        .flat_map(|part| body(part, variables))
        .collect()
}

/// Sends a step's request to the agent that it names, or to the only one.
fn ask(step: &Value, variables: &Variables) -> std::io::Result<Response> {
    let target = step["target"].as_str().unwrap_or("addr");
    let (ip, request) = (variables[target].parse().expect("an address"), &step["request"]);
    let text = |value: &Value| fill_text(value.as_str().expect("a string"), variables);
    if request["method"] == "DNS" {
        return ask_for_address(ip, &text(&request["path"]));
    }
    let headers = request.get("headers").and_then(Value::as_object).into_iter().flatten();
    let headers: Vec<(String, String)> =
        headers.map(|(name, value)| (name.clone(), text(value))).collect();
    let body =
        request.get("body").filter(|body| !body.is_null()).map(|value| body(value, variables));
    call(ip, (&text(&request["method"]), &text(&request["path"])), &headers, body.as_deref())
}

/// Sends an A query, and wraps the result as an HTTP response.
fn ask_for_address(ip: Ipv4Addr, name: &str) -> std::io::Result<Response> {
    let answer = decode(&exchange(ip, &question(name, 1), false)?);
    let records = answer["answer"].as_array().into_iter().flatten();
    let records: Vec<Value> =
        records.map(|record| json!([record["type"], record["ttl"], record["data"]])).collect();
    let body = json!({"rcode": answer["rcode"], "aa": answer["aa"], "answer": records});
    let (headers, body) = (Vec::new(), body.to_string().into_bytes());
    Ok(Response { status: 0, headers, body })
}

fn holds(until: &Value, answer: &Response, variables: &Variables) -> bool {
    let value = answer.json();
    let mut all = until.as_object().expect("conditions").iter();
    all.all(|(key, want)| {
        let want = fill(want, variables);
        let (place, how) = key.split_once('#').unwrap_or((key, ""));
        if key == "status" {
            return want == answer.status;
        }
        if key == "some" {
            let fields = want.as_object().expect("fields");
            let fits =
                |element: &Value| fields.iter().all(|(key, value)| element.get(key) == Some(value));
            return value.as_array().is_some_and(|values| values.iter().any(fits));
        }
        if place == "text" {
            return answer.text().contains(want.as_str().expect("a string"));
        }
        let found = find(&value, &path(place));
        let first = found.first().copied().unwrap_or(&Value::Null);
        match how {
            "len" => {
                let len = first
                    .as_array()
                    .map(Vec::len)
                    .or_else(|| first.as_object().map(serde_json::Map::len));
                len.is_some_and(|len| want == len)
            }
            "contains" => {
                first.as_str().is_some_and(|text| text.contains(want.as_str().expect("a string")))
            }
            _ => found == [&want],
        }
    })
}

/// Returns the differences, and the body in the order of the recording.
fn compare(
    want: &Value,
    masks: &[Value],
    answer: &Response,
    variables: &Variables,
) -> (Wrong, Value) {
    let (mut wrong, mut value) = (Wrong::new(), Value::Null);
    if want["status"] != answer.status {
        wrong.push(format!(
            "status: want {}, got {} {}",
            want["status"],
            answer.status,
            short(&answer.text().into())
        ));
    }
    for (name, text) in want["headers"].as_object().into_iter().flatten() {
        let mask = masks.iter().find(|mask| {
            mask["at"] == "header"
                && mask["name"].as_str().is_some_and(|masked| masked.eq_ignore_ascii_case(name))
        });
        let wanted = fill_text(text.as_str().unwrap_or_default(), variables);
        let is_number =
            |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        match answer.header(name) {
            None => wrong.push(format!("header {name}: missing, want {wanted}")),
            Some(got) if name == "X-Consul-Index" || name == "X-Consul-Lastcontact" => {
                if !is_number(got) {
                    wrong.push(format!("header {name}: want a number, got {got}"));
                }
            }
            Some(got) if mask.is_none() && !got.eq_ignore_ascii_case(&wanted) => {
                wrong.push(format!("header {name}: want {wanted}, got {got}"));
            }
            Some(_) => {}
        }
    }
    let wanted = &want["body"];
    if wanted.is_null() {
        if !answer.body.is_empty() {
            wrong.push(format!("body: want none, got {}", short(&answer.text().into())));
        }
    } else if let Some(json) = wanted.get("json") {
        let (inner, ordered) = Matcher::new(masks).compare(&fill(json, variables), &answer.json());
        wrong.extend(inner);
        value = ordered;
    } else if let Some(text) = wanted.get("text").and_then(Value::as_str) {
        let (mut expected, mut got) = (fill_text(text, variables), answer.text());
        for mask in
            masks.iter().filter(|mask| mask["at"] == "body" && mask.get("replace").is_some())
        {
            let expression =
                Regex::new(mask["regex"].as_str().expect("an expression")).expect("an expression");
            let by = mask["replace"].as_str().expect("a string");
            expected = expression.replace_all(&expected, by).into_owned();
            got = expression.replace_all(&got, by).into_owned();
        }
        if expected != got {
            wrong.push(format!("body: want {expected:?}, got {got:?}"));
        }
        value = answer.json();
    } else if wanted.get("omitted").is_none() && body(wanted, variables) != answer.body {
        wrong.push(format!("body: {} other bytes", answer.body.len()));
    }
    (wrong, value)
}

/// Whether the response matches one of the case's accepted alternatives.
fn accepted(case: &Value, masks: &[Value], answer: &Response, variables: &Variables) -> bool {
    case["accept"].as_array().into_iter().flatten().any(|other| {
        let mut changed = case["response"].clone();
        for key in ["status", "headers", "body"] {
            if let Some(value) = other.get(key) {
                changed[key] = value.clone();
            }
        }
        // Any non-empty body is accepted.
        if other.get("text").is_some_and(|text| text == "any") {
            return changed["status"] == answer.status && !answer.body.trim_ascii().is_empty();
        }
        let masks = [masks, other["masks"].as_array().map_or(&[][..], Vec::as_slice)].concat();
        compare(&changed, &masks, answer, variables).0.is_empty()
    })
}

/// The state of a running scenario.
pub(crate) struct Play {
    pub(crate) variables: Variables,
    /// The request path from which each variable was captured.
    captured: BTreeMap<String, String>,
}

fn without_query(case: &Value) -> String {
    let path = case["request"]["path"].as_str().expect("a path");
    path.split('?').next().unwrap_or(path).to_owned()
}

impl Play {
    pub(crate) fn new(variables: Variables) -> Self {
        Self { variables, captured: BTreeMap::new() }
    }

    fn capture(&mut self, case: &Value, answer: &Response) {
        for (name, source) in case["capture"].as_object().into_iter().flatten() {
            let source = source.as_str().expect("a place");
            let value = answer.json();
            let found = match source.strip_prefix("header:") {
                Some(header) => answer.header(header).map(str::to_owned),
                None => find(&value, &path(source))
                    .first()
                    .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned)),
            };
            if let Some(found) = found {
                self.variables.insert(name.clone(), found);
                self.captured.insert(name.clone(), without_query(case));
            }
        }
    }

    /// Checks a relation between indexes. Relations across keys or tables are not guaranteed, and are skipped.
    fn relation(
        &self,
        relation: &str,
        case: &Value,
        value: &Value,
        answer: &Response,
    ) -> Option<String> {
        let here = without_query(case);
        let mut names = relation
            .split("${")
            .skip(1)
            .filter_map(|rest| rest.split_once('}'))
            .map(|(name, _)| name);
        if names.any(|name| self.captured.get(name) != Some(&here)) {
            return None;
        }
        // Keys in paths may contain spaces.
        let signs = ["==", ">=", "<=", ">", "<"];
        let split = |sign: &&'static str| {
            relation.split_once(&format!(" {sign} ")).map(|(left, right)| (left, *sign, right))
        };
        let (left, sign, right) = signs.iter().find_map(split).expect("a relation");
        let is_loose = left == "header:X-Consul-Index" && (case["group"] != "kv" || right == "1");
        let sign = match sign {
            "<" if is_loose => return None,
            _ if is_loose => ">=",
            sign => sign,
        };
        let number = |text: &str| -> Option<i64> {
            if let Some(header) = text.strip_prefix("header:") {
                return answer.header(header)?.parse().ok();
            }
            if let Some(place) = text.strip_prefix("max(") {
                return find(value, &path(place.trim_end_matches(')')))
                    .iter()
                    .filter_map(|value| value.as_i64())
                    .max();
            }
            if text.starts_with("${") {
                return fill_text(text, &self.variables).parse().ok();
            }
            text.parse().ok().or_else(|| find(value, &path(text)).first()?.as_i64())
        };
        let (Some(a), Some(b)) = (number(left), number(right)) else {
            return Some(format!("{relation}: a side is missing"));
        };
        let holds = match sign {
            "==" => a == b,
            ">" => a > b,
            "<" => a < b,
            ">=" => a >= b,
            _ => a <= b,
        };
        (!holds).then(|| format!("{relation}: {a} {sign} {b} is false"))
    }

    /// Replays a case, and returns the differences.
    pub(crate) fn case(&mut self, case: &Value) -> Wrong {
        sleep(Duration::from_millis(case["delay_ms"].as_u64().unwrap_or(0)));
        // Taken before the concurrent request is scheduled, so a late start of this thread cannot shorten the wait.
        let began = Instant::now();
        let end = began + Duration::from_millis(case["until_ms"].as_u64().unwrap_or(10_000)) * 4;
        let (answer, took) = scope(|scope| {
            if let Some(during) = case.get("during") {
                let variables = &self.variables;
                scope.spawn(move || {
                    sleep(Duration::from_millis(during["after_ms"].as_u64().expect("a time")));
                    ask(during, variables)
                });
            }
            loop {
                let answer = ask(case, &self.variables);
                let done = match (case.get("until"), &answer) {
                    (None, _) => true,
                    (Some(until), Ok(answer)) => holds(until, answer, &self.variables),
                    (Some(_), Err(_)) => false,
                };
                let on_the_way = case["statuses_on_the_way"].as_array();
                let is_new = |answer: &Response| {
                    on_the_way.is_some_and(|known| !known.contains(&json!(answer.status)))
                };
                if done || Instant::now() > end || answer.as_ref().is_ok_and(is_new) {
                    return (answer, began.elapsed());
                }
                sleep(Duration::from_millis(50));
            }
        });
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => return vec![format!("no answer: {error}")],
        };
        self.capture(case, &answer);
        let masks = case["masks"].as_array().expect("masks");
        let (mut wrong, value) = compare(&case["response"], masks, &answer, &self.variables);
        if !wrong.is_empty() && accepted(case, masks, &answer, &self.variables) {
            return Wrong::new();
        }
        if wrong.is_empty() {
            let relations =
                case["relations"].as_array().into_iter().flatten().filter_map(Value::as_str);
            wrong.extend(
                relations.filter_map(|relation| self.relation(relation, case, &value, &answer)),
            );
        }
        if let (Some(timing), None) = (case.get("timing"), case.get("until")) {
            let took = u64::try_from(took.as_millis()).expect("it is short");
            let bound = |name: &str| timing[name].as_u64().expect("a time");
            if took + 60 < bound("min_ms") || took > bound("max_ms") + SLACK {
                wrong.push(format!("took {took} ms, want {timing}"));
            }
        }
        wrong
    }
}

pub(crate) fn name(case: &Value) -> String {
    case["name"].as_str().expect("a name").to_owned()
}

/// Plays a scenario on a fresh agent.
pub(crate) fn play(profile: &Value, cases: &[&Value]) -> Vec<(String, Wrong)> {
    let mut agent = Agent::new(&profile["config"], profile["dev"] == true);
    let ip = agent.start().ready().ip;
    let mut play = Play::new(Variables::from([("addr".to_owned(), ip.to_string())]));
    cases.iter().map(|case| (name(case), play.case(case))).collect()
}
