//! `sim play`: its engine, its server, and its page in a browser.

mod engine;
mod page;
mod tour;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

fn sim() -> Command {
    Command::new(env!("CARGO_BIN_EXE_sim"))
}

/// The trace hash that `sim run` gives a file.
fn hash_of(file: &Path) -> String {
    let mut command = sim();
    command.arg("run").arg(file).args(["--json", "--history", "0", "--out"]);
    let output = command.arg(file.with_extension("out")).output().expect("sim runs");
    let summary: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    summary["runs"][0]["trace_hashes"][0].as_str().unwrap_or_else(|| panic!("{summary}")).to_owned()
}

struct Server {
    process: Child,
    address: String,
}

impl Server {
    fn native() -> Self {
        Self::start(sim().args(["play", "--port", "0"]))
    }

    /// The program prints its URL in its first line.
    fn start(command: &mut Command) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().expect("the server starts");
        let mut line = String::new();
        BufReader::new(process.stdout.as_mut().expect("a pipe"))
            .read_line(&mut line)
            .expect("a line");
        Self { process, address: line.split('/').nth(2).expect("a URL").to_owned() }
    }

    fn send(&self, request: &str, headers: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect("the server listens");
        let length = body.len();
        let text = format!(
            "{request} HTTP/1.1\r\n{headers}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(text.as_bytes()).expect("the server reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        response
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn the_server_answers_only_its_own_page() {
    let server = Server::start(sim().args(["play", "2-nodes", "--port", "0"]));
    let host = &format!("Host: {}", server.address)[..];
    let own = &format!("{host}\r\nOrigin: http://{}", server.address)[..];
    let hello = r#"{"op": "hello"}"#;
    for (request, headers, body, expected) in [
        ("GET /", host, "", "frame-ancestors 'none'"),
        ("GET /main.js", "Host: localhost:1", "", "text/javascript"),
        ("GET /", "Host: localhost.example", "", "HTTP/1.1 403"),
        ("GET /../Cargo.toml", host, "", "HTTP/1.1 404"),
        ("POST /engine", host, hello, "HTTP/1.1 403"),
        ("POST /engine", &format!("{host}\r\nOrigin: http://127.0.0.1:1"), hello, "HTTP/1.1 403"),
        ("POST /engine", own, &" ".repeat(600_000), "HTTP/1.1 413"),
        ("POST /engine", own, "{", "invalid request"),
        ("POST /engine", own, hello, "server-timing: engine;dur="),
    ] {
        let response = server.send(request, headers, body);
        assert!(response.contains(expected), "{request} {headers}: {response:.300}");
    }
    let response = server.send("POST /engine", own, hello);
    let answer: Value = serde_json::from_str(response.lines().last().unwrap()).unwrap();
    assert_eq!(answer["text"], include_str!("../../../../scenarios/2-nodes.toml"));

    let port = server.address.split(':').nth(1).unwrap();
    for (scenario, code, expected) in [
        ("2-nodes", 3, "another --port"),
        ("10000-nodes", 2, "too large"),
        ("2-node", 2, "did you mean"),
    ] {
        let output = sim().args(["play", scenario, "--port", port]).output().unwrap();
        assert_eq!(output.status.code(), Some(code));
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
    }
}
