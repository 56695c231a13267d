//! Replays the recorded DNS queries.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::thread;

use serde_json::{Value, json};

use super::Wrong;
use crate::support::agent::{Agent, address};
use crate::support::packet::{decode, exchange, labels, question};
use crate::support::value::{Variables, fill, fill_text, short};

const SOA: u16 = 6;

/// A record as one line.
fn flat(record: &Value) -> String {
    let fields = ["name", "class", "type", "ttl", "data", "udp_size", "flags", "options"];
    let texts = fields.map(|name| {
        record
            .get(name)
            .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
            .unwrap_or_default()
    });
    texts.join(" ")
}

fn lines(records: &Value) -> Vec<String> {
    // Only Consul has this TXT record.
    let told = records
        .as_array()
        .into_iter()
        .flatten()
        .filter(|record| record["data"] != "\"consul-network-segment=\"");
    let mut lines: Vec<String> = told.map(flat).collect();
    lines.sort();
    lines
}

fn case(ip: Ipv4Addr, scenario: &Value, case: &Value, variables: &Variables) -> Wrong {
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let hex = text(&case["query"]["hex"]);
    let mut query: Vec<u8> = (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex"))
        .collect();
    let name = text(&case["query"]["name"]);
    if name.contains("${") {
        let end = 13 + query[12..].iter().position(|byte| *byte == 0).expect("a name ends");
        query = [&query[..12], &labels(&fill_text(&name, variables)), &query[end..]].concat();
    }
    let got = match exchange(ip, &query, case["query"]["transport"] == "tcp") {
        Ok(answer) => decode(&answer),
        Err(error) => return vec![format!("no answer: {error}")],
    };
    let mut want = fill(&case["response"], variables);
    // Consul omits the SOA from NODATA responses for nodes and addresses; RFC 2308 requires it.
    let is_empty = |section: &str| lines(&want[section]).is_empty();
    if want["rcode"] == "NOERROR" && want["aa"] == 1 && is_empty("answer") && is_empty("authority")
    {
        let soa = decode(
            &exchange(ip, &question(&fill_text(&name, variables), SOA), false).expect("the SOA"),
        );
        want["authority"] = soa["answer"].clone();
    }
    let mut wrong = Wrong::new();
    let mut keys =
        vec!["id", "qr", "opcode", "aa", "tc", "rd", "ra", "z", "ad", "cd", "rcode", "question"];
    if scenario["config"].to_string().contains("disable_compression") {
        keys.push("size");
    }
    for key in keys {
        if want[key] != got[key] {
            wrong.push(format!("{key}: want {}, got {}", want[key], got[key]));
        }
    }
    for section in ["answer", "authority", "additional"] {
        let (mine, theirs) = (lines(&got[section]), lines(&want[section]));
        if case["compare"] == "exact-set" {
            if mine != theirs {
                wrong.push(format!("{section}: want {theirs:?}, got {mine:?}"));
            }
            continue;
        }
        // The selection of instances is random.
        let pool =
            [lines(&fill(&case["pool_records"], variables)[section]), theirs.clone()].concat();
        if mine.len() != theirs.len() || mine.iter().any(|record| !pool.contains(record)) {
            wrong.push(format!(
                "{section}: want {} of the pool, got {}",
                theirs.len(),
                short(&json!(mine))
            ));
        }
    }
    wrong
}

/// Starts a recursor that resolves every name to the same address.
fn recursor() -> Ipv4Addr {
    let ip = address();
    let answer = |query: &[u8]| -> Vec<u8> {
        let end = 17 + query[12..].iter().position(|byte| *byte == 0).expect("a name ends");
        let hit = query[end - 4..end - 2] == [0, 1];
        let head = [
            &query[..2],
            &[0x80 | query[2] & 1, 0x80, 0, 1, 0, u8::from(hit), 0, 0, 0, 0],
            &query[12..end],
        ]
        .concat();
        let record: &[u8] = &[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 77, 0, 4, 192, 0, 2, 55];
        [&*head, if hit { record } else { &[] }].concat()
    };
    let udp = UdpSocket::bind((ip, 5300)).expect("a socket");
    thread::spawn(move || {
        let mut query = [0; 4096];
        while let Ok((length, from)) = udp.recv_from(&mut query) {
            let _ = udp.send_to(&answer(&query[..length]), from);
        }
    });
    let tcp = TcpListener::bind((ip, 5300)).expect("a socket");
    thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let mut length = [0; 2];
            if stream.read_exact(&mut length).is_ok() {
                let mut query = vec![0; usize::from(u16::from_be_bytes(length))];
                stream.read_exact(&mut query).expect("a question");
                let answer = answer(&query);
                let length = u16::try_from(answer.len()).expect("it is short").to_be_bytes();
                let _ = stream.write_all(&[&length, &answer[..]].concat());
            }
        }
    });
    ip
}

/// Plays a scenario on a fresh agent.
pub(crate) fn play(scenario: &Value, cases: &[&Value]) -> Vec<(String, Wrong)> {
    let mut variables = Variables::new();
    if scenario["config"].to_string().contains("${recursor}") {
        variables.insert("recursor".to_owned(), format!("{}:5300", recursor()));
    }
    let mut agent = Agent::new(&fill(&scenario["config"], &variables), true);
    let ip = agent.start().ready().ip;
    variables.insert("addr".to_owned(), ip.to_string());
    variables.insert(
        "addrhex".to_owned(),
        ip.octets().iter().map(|byte| format!("{byte:02x}")).collect(),
    );
    for request in scenario["setup"].as_array().expect("requests") {
        let answer = agent.send(
            request["method"].as_str().expect("a method"),
            request["path"].as_str().expect("a path"),
            &fill(&request["body"], &variables),
        );
        assert_eq!(answer.status, 200, "{request}: {}", answer.text());
    }
    agent.synced();
    let name = |case: &Value| case["name"].as_str().expect("a name").to_owned();
    cases
        .iter()
        .map(|recorded| (name(recorded), case(ip, scenario, recorded, &variables)))
        .collect()
}
