//! What only HTTP/2 has: streams, their limits and their flow control. The other tests of the listener run over both protocols.

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use uwasa_testkit::wait::{DEADLINE, wait_for};

use super::tls::by_https;
use crate::support::agent::Agent;
use crate::support::authority::{Authority, SERVER};
use crate::support::protocol::connect_by_http2;

struct Client {
    runtime: Runtime,
    sender: SendRequest<Bytes>,
}

impl Client {
    /// `window`: how many bytes of each response it takes before it is read.
    fn new(agent: &Agent, window: u32) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let ca = agent.dir.path().join("ca.pem");
        let (sender, _) = runtime.block_on(connect_by_http2(agent.ip, &ca, window)).unwrap();
        Self { runtime, sender }
    }

    fn begin(&self, line: &str, headers: &[(&str, &str)], body: &[u8]) -> ResponseFuture {
        let (method, target) = line.split_once(' ').unwrap();
        let request = hyper::Request::builder()
            .method(method)
            .uri(format!("https://{SERVER}:8501/v1/{target}"));
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let mut sender = self.runtime.block_on(self.sender.clone().ready()).unwrap();
        let (response, mut stream) =
            sender.send_request(request.body(()).unwrap(), body.is_empty()).unwrap();
        if !body.is_empty() {
            // The agent may refuse the request before its body.
            let _ = stream.send_data(Bytes::copy_from_slice(body), true);
        }
        response
    }

    /// The status and the body.
    fn finish(&self, response: ResponseFuture) -> Result<(u16, String), h2::Error> {
        let read = async {
            let ((head, mut stream), mut body) = (response.await?.into_parts(), Vec::new());
            while let Some(data) = stream.data().await.transpose()? {
                stream.flow_control().release_capacity(data.len())?;
                body.extend(data);
            }
            Ok((head.status.as_u16(), String::from_utf8(body).unwrap()))
        };
        self.runtime
            .block_on(async { tokio::time::timeout(DEADLINE, read).await })
            .expect("a response in time")
    }

    fn ask(&self, line: &str, headers: &[(&str, &str)], body: &[u8]) -> (u16, String) {
        self.finish(self.begin(line, headers, body)).unwrap()
    }

    /// Begins so many blocking queries for the key `a`.
    fn watch(&self, agent: &Agent, count: usize) -> Vec<ResponseFuture> {
        let index = &agent.get("/v1/kv/a")[0]["ModifyIndex"];
        (0..count).map(|_| self.begin(&format!("GET kv/a?raw&index={index}"), &[], b"")).collect()
    }
}

fn start(config: &Value) -> (Agent, Client) {
    let agent = by_https(&Authority::new("ours"), config);
    agent.write("/v1/kv/a", "1");
    let client = Client::new(&agent, 1 << 16);
    (agent, client)
}

#[test]
fn a_stream_has_the_protections_of_a_connection() {
    let (_agent, client) = start(
        &json!({"limits": {"http_max_request_body_size": 600_000, "kv_max_value_size": 900_000}}),
    );
    let (large, own) = ("x".repeat(600_001), format!("https://{SERVER}:8501"));
    let head = |length: usize| [("x-padding", &large[..length])];
    for (line, headers, body, status) in [
        ("PUT kv/b", &[("origin", "https://elsewhere"), ("host", "elsewhere")][..], "1", 403),
        ("PUT kv/b", &[("origin", &own)], &large[1..], 200),
        ("PUT kv/c", &[], &large, 413),
        ("GET kv/a", &head(60_000), "", 200),
        ("HEAD kv/a", &[], "", 405),
    ] {
        assert_eq!(client.ask(line, headers, body.as_bytes()).0, status, "{line}");
    }
    assert!(client.ask("GET kv/b?raw", &[], b"").1 == large[1..]);
    assert_eq!(client.ask("GET kv/a", &head(100_000), b"").0, 431);
}

#[test]
fn a_refused_upload_is_discarded_instead_of_being_reset_with_its_answer() {
    let (_agent, client) = start(&json!({}));
    let request = hyper::Request::put(format!("https://{SERVER}:8501/v1/kv/b"));
    let request = request.header("origin", "https://elsewhere").body(()).unwrap();
    let mut sender = client.runtime.block_on(client.sender.clone().ready()).unwrap();
    let began = std::time::Instant::now();
    let (response, mut upload) = sender.send_request(request, false).unwrap();
    assert_eq!(client.finish(response).unwrap().0, 403);
    // A caller that never ends its upload is reset after all, and a slow machine only makes that later.
    let reset = std::future::poll_fn(|cx| upload.poll_reset(cx));
    client
        .runtime
        .block_on(async { tokio::time::timeout(DEADLINE, reset).await })
        .unwrap()
        .unwrap();
    assert!(began.elapsed().as_millis() >= 500);
}

#[test]
fn watches_count_as_parts_of_a_connection_until_their_streams_are_reset() {
    let (agent, client) = start(&json!({"limits": {"http_max_conns_per_client": 8}}));
    let watches = client.watch(&agent, 8 * 64);
    let (status, text) = client.ask("GET kv/a", &[], b"");
    assert!(status == 429 && text.contains("limits.http_max_conns_per_client"), "{text}");
    drop(watches);
    wait_for("the queries have ended", || {
        (client.ask("GET kv/a", &[], b"").0 == 200).then_some(())
    });
    let watches = client.watch(&agent, 500);
    agent.write("/v1/kv/a", "2");
    assert!(watches.into_iter().all(|it| client.finish(it).unwrap() == (200, "2".to_owned())));
}

#[test]
fn every_stream_gets_its_answer_when_the_agent_stops() {
    let (mut agent, client) = start(&json!({}));
    let watches = client.watch(&agent, 100);
    let log = client.begin("GET agent/monitor", &[], b"");
    // Streams begin in their order.
    client.ask("GET kv/a", &[], b"");
    agent.signal(Signal::SIGTERM);
    assert!(watches.into_iter().all(|it| client.finish(it).unwrap() == (200, "1".to_owned())));
    assert!(client.finish(log).is_err());
    agent.end();
}

#[test]
fn a_connection_ends_when_a_reload_demands_a_certificate_that_it_lacks() {
    let (mut agent, client) = start(&json!({}));
    let watches = client.watch(&agent, 1);
    client.ask("GET kv/a", &[], b"");
    agent.config["verify_incoming_https"] = true.into();
    agent.save();
    assert_eq!(client.ask("PUT agent/reload", &[], b"").0, 200);
    assert!(watches.into_iter().all(|it| client.finish(it).is_err()));
}

#[test]
#[ignore = "renders 100 MB, too slowly beside other tests; runs in `.ci/run slow-tests`"]
fn unread_responses_stay_within_the_budget_also_on_streams() {
    const TREE: &str = "abcdefghijklmnopqrstuvwxyz";
    let (agent, _) = start(&json!({}));
    (0..10).for_each(|key| agent.write(&format!("/v1/kv/{TREE}/{key}"), &"x".repeat(500_000)));
    let client = Client::new(&agent, 1 << 16);
    let (watch, target) =
        (client.watch(&agent, 1), |length: usize| format!("GET kv/{}?recurse", &TREE[..length]));
    let unread: Vec<_> = (3..18).map(|length| client.begin(&target(length), &[], b"")).collect();
    assert_eq!(client.ask(&target(2), &[], b"").0, 200);
    agent.write("/v1/kv/a", "2");
    assert!(
        watch.into_iter().all(|it| client.finish(it).is_ok()),
        "only the stalled streams are reset"
    );
    assert!(unread.into_iter().any(|it| client.finish(it).is_err_and(|error| error.is_reset())));
}
