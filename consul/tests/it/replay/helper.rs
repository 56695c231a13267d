//! The HTTP server that checks probe.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::json;
use socket2::SockRef;
use uwasa_testkit::wait::DEADLINE;

use crate::support::agent::address;

/// The progress of a check through its sequence of status codes.
#[derive(Clone, Copy, Default)]
struct Served {
    asked: usize,
    /// How many responses may be sent.
    allowed: usize,
}

#[derive(Default)]
struct Steps {
    served: Mutex<BTreeMap<String, Served>>,
    moved: Condvar,
    codes: Mutex<BTreeMap<String, Vec<u16>>>,
}

/// A running server.
#[derive(Clone)]
pub(crate) struct Helper {
    pub(crate) ip: Ipv4Addr,
    steps: Arc<Steps>,
}

impl Helper {
    pub(crate) fn start() -> Self {
        let helper = Self { ip: address(), steps: Arc::default() };
        let listener = TcpListener::bind((helper.ip, 8080)).expect("a socket");
        let serving = helper.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let helper = serving.clone();
                thread::spawn(move || helper.answer(stream));
            }
        });
        helper
    }

    /// Sets the status codes that `/seq/NAME` returns in turn.
    pub(crate) fn plan(&self, name: &str, codes: Vec<u16>) {
        self.steps
            .codes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name.to_owned(), codes);
    }

    /// Waits for `asked` requests to `/seq/NAME`. The response waits for [`Helper::allow`].
    pub(crate) fn wait(&self, name: &str, asked: usize) {
        let served = self.steps.served.lock().unwrap_or_else(PoisonError::into_inner);
        let missing = |served: &mut BTreeMap<String, Served>| {
            served.get(name).is_none_or(|served| served.asked < asked)
        };
        let (_served, waited) =
            self.steps.moved.wait_timeout_while(served, DEADLINE, missing).expect("nobody panics");
        assert!(!waited.timed_out(), "{name} was not asked {asked} times");
    }

    pub(crate) fn allow(&self, name: &str, answers: usize) {
        let mut served = self.steps.served.lock().unwrap_or_else(PoisonError::into_inner);
        served.entry(name.to_owned()).or_default().allowed = answers;
        drop(served);
        self.steps.moved.notify_all();
    }

    fn step(&self, name: &str) -> u16 {
        let mut served = self.steps.served.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = served.entry(name.to_owned()).or_default();
        entry.asked += 1;
        let number = entry.asked;
        self.steps.moved.notify_all();
        let held = |served: &mut BTreeMap<String, Served>| served[name].allowed < number;
        drop(self.steps.moved.wait_timeout_while(served, DEADLINE, held).expect("nobody panics"));
        let codes = self.steps.codes.lock().unwrap_or_else(PoisonError::into_inner);
        codes[name].get(number - 1).or(codes[name].last()).copied().expect("codes")
    }

    fn answer(&self, mut stream: TcpStream) {
        let mut reader = BufReader::new(stream.try_clone().expect("a handle"));
        let mut lines = Vec::new();
        loop {
            let mut line = String::new();
            if reader.read_line(&mut line).unwrap_or(0) == 0 {
                return;
            }
            if line == "\r\n" {
                break;
            }
            lines.push(line.trim_end().to_owned());
        }
        let values = |name: &str| -> Vec<String> {
            let headers = lines.iter().filter_map(|line| line.split_once(": "));
            headers
                .filter(|(known, _)| known.eq_ignore_ascii_case(name))
                .map(|(_, value)| value.to_owned())
                .collect()
        };
        let length =
            values("content-length").first().and_then(|length| length.parse().ok()).unwrap_or(0);
        let mut body = vec![0; length];
        reader.read_exact(&mut body).expect("a body");
        let words: Vec<&str> = lines[0].split(' ').collect();
        let [method, target, _] = words[..] else { return };
        let parts: Vec<&str> = target.trim_matches('/').split('/').collect();
        let number = || parts[1].parse::<usize>().expect("a number");
        let (status, body, location) = match parts[0] {
            "code" if [301, 302, 307].contains(&number()) => (number(), Vec::new(), "/code/200"),
            "code" => (number(), format!("body {}", number()).into_bytes(), ""),
            "slow" => {
                sleep(Duration::from_secs(4));
                (200, Vec::new(), "")
            }
            "big" => (200, [b"HEAD", &*vec![b'z'; number() - 8], b"TAIL"].concat(), ""),
            "loop" => (302, Vec::new(), "/loop"),
            "latin" => (200, b"caf\xe9".to_vec(), ""),
            "seq" => (usize::from(self.step(parts[1])), Vec::new(), ""),
            "reset" => {
                // Closing with a linger time of zero resets the connection.
                SockRef::from(&stream).set_linger(Some(Duration::ZERO)).expect("an option");
                return;
            }
            _ => {
                // The format is that of the recorder's server.
                let first = |name: &str| json!(values(name).first());
                let x = Some(values("x-test")).filter(|values| !values.is_empty());
                let x = x.map_or("null".to_owned(), |values| {
                    json!(values).to_string().replace(',', ", ")
                });
                let (host, body) =
                    (!first("host").is_null(), json!(String::from_utf8_lossy(&body)));
                let told = format!(
                    "{{\"method\": \"{method}\", \"body\": {body}, \"x\": {x}, \"host\": {host}, \"ua\": {}, \"accept\": {}}}",
                    first("user-agent"),
                    first("accept")
                );
                (200, told.into_bytes(), "")
            }
        };
        let reason = hyper::StatusCode::from_u16(u16::try_from(status).expect("a status")).ok();
        let reason = reason.and_then(|status| status.canonical_reason()).unwrap_or_default();
        let reason = if status == 418 { "I'm a Teapot" } else { reason };
        let empty = status == 204 || status == 304;
        let mut head = format!("HTTP/1.1 {status} {reason}\r\nConnection: close\r\n");
        if !location.is_empty() {
            head += &format!("Location: {location}\r\n");
        }
        if !empty {
            head += &format!("Content-Length: {}\r\n", body.len());
        }
        let body = if empty || method == "HEAD" { Vec::new() } else { body };
        // A check that timed out has closed the connection.
        let _ = stream.write_all(&[head.as_bytes(), b"\r\n", &body].concat());
    }
}
