//! Real agents on loopback sockets: joins, events, queries, and what a failed join tells.

use std::net::{IpAddr, Ipv4Addr, TcpListener, UdpSocket};
use std::time::Duration;

use bytes::Bytes;
use uwasa_core::command::QueryParams;
use uwasa_core::config::{Identity, Options};
use uwasa_core::tags::Tags;

use super::*;
use crate::answer::Answer;
use crate::driver::Start;
use crate::event::QueryId;
use crate::filter::Filter;

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// A TCP and a UDP socket on one free port.
fn sockets() -> (UdpSocket, TcpListener) {
    loop {
        let tcp = TcpListener::bind((LOCALHOST, 0)).unwrap();
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()) {
            tcp.set_nonblocking(true).unwrap();
            udp.set_nonblocking(true).unwrap();
            return (udp, tcp);
        }
    }
}

fn agent(name: &str, snapshot: Option<PathBuf>) -> AgentHandle {
    let (udp, tcp) = sockets();
    let options = Options { trace: true, snapshot: snapshot.is_some(), ..Options::local() };
    let start = Start {
        config: Arc::new(options.validate().unwrap()),
        identity: Identity::new(name, tcp.local_addr().unwrap()).unwrap(),
        udp,
        tcp,
        snapshot,
        signs_snapshot: false,
        keyring_file: None,
    };
    AgentHandle::start(start, Settings::default()).unwrap()
}

async fn wait_for_members(agent: &AgentHandle, count: usize) {
    let all = async {
        while agent.members().await.len() != count {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), all).await.expect("they meet");
}

#[tokio::test]
async fn two_agents_join_and_share_an_event_and_a_query() {
    let (one, two) = (agent("one", None), agent("two", None));
    let joined = two.join(&[one.addr().to_string()], false).await;
    assert_eq!((joined.contacted, joined.error), (1, None));
    wait_for_members(&one, 2).await;

    let filters = Filter::parse_list("user:deploy,query").unwrap();
    let mut events = one.subscribe(8, filters, "test".to_owned()).await;
    two.user_event("other", Bytes::new(), false).await.unwrap();
    two.user_event("deploy", Bytes::from_static(b"v1"), false).await.unwrap();
    let event = events.next().await.unwrap();
    let AgentEvent::User { name, payload, .. } = &*event else { panic!("{event:?}") };
    assert_eq!((&**name, &payload[..]), ("deploy", &b"v1"[..]));

    let timeout = Duration::from_millis(500);
    let query = QueryParams { name: "load".into(), ack: true, timeout, ..QueryParams::default() };
    let mut records = two.query(query).await.unwrap();
    let event = events.next().await.unwrap();
    let AgentEvent::Query { id, .. } = &*event else { panic!("{event:?}") };
    one.respond(*id, Bytes::from_static(b"0.1")).await.unwrap();
    let again = one.respond(*id, Bytes::from_static(b"0.1")).await.unwrap_err();
    assert_eq!(again.to_string(), "failed to respond to key query: response already sent");
    let mut seen = Vec::new();
    while let Some(record) = records.recv().await {
        seen.push(record);
    }
    let ack = |from: &str| QueryRecord::Ack { from: from.into() };
    assert!(seen.contains(&ack("one")) && seen.contains(&ack("two")), "{seen:?}");
    let response =
        QueryRecord::Response { from: "one".into(), payload: Bytes::from_static(b"0.1") };
    assert!(seen.contains(&response), "{seen:?}");
    assert_eq!(seen.last(), Some(&QueryRecord::Done));
}

#[tokio::test]
async fn a_failed_join_says_what_went_wrong_with_each_address() {
    let agent = agent("alone", None);
    let silent = TcpListener::bind((LOCALHOST, 0)).unwrap().local_addr().unwrap();
    let words = [silent.to_string(), "bad:port:x".to_owned()];
    let joined = agent.join(&words, false).await;
    let expected = format!(
        "2 errors occurred:\n\
         \t* Failed to join 127.0.0.1: dial tcp {silent}: connect: connection refused\n\
         \t* Failed to resolve bad:port:x: lookup bad:port:x: no such host\n\n"
    );
    assert_eq!(joined.error.unwrap().to_string(), expected);
}

#[tokio::test]
async fn tags_spread_and_a_leave_is_told() {
    let (one, two) = (agent("one", None), agent("two", None));
    two.join(&[one.addr().to_string()], false).await;
    wait_for_members(&one, 2).await;
    let mut tags = Tags::new();
    tags.insert("role", "web");
    two.update_tags(&tags, &[]).await.unwrap();
    let seen = async || {
        let members = one.members().await;
        members.iter().find(|member| &*member.name == "two").cloned().unwrap()
    };
    // The update is over once it was sent; the datagram may still be on its way.
    let told = async {
        while seen().await.tags.get("role") != Some("web") {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), told).await.expect("the tags arrive");
    two.leave().await.unwrap();
    two.shut_down().await;
    assert_eq!(two.members().await, []);
    assert_eq!(seen().await.status_word(), "left");
}

#[tokio::test]
async fn tags_changed_at_once_do_not_undo_each_other() {
    let agent = agent("one", None);
    let set = |name: &str| [(name, "1")].into_iter().collect::<Tags>();
    let (a, b) = (set("a"), set("b"));
    let (first, second) = tokio::join!(agent.update_tags(&a, &[]), agent.update_tags(&b, &[]));
    first.unwrap();
    second.unwrap();
    assert_eq!(agent.local().await.tags.len(), 2);
}

#[tokio::test]
async fn an_agent_goes_on_from_its_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("snapshot");
    let (one, two) = (agent("one", None), agent("two", Some(file.clone())));
    two.join(&[one.addr().to_string()], false).await;
    wait_for_members(&two, 2).await;
    two.shut_down().await;
    let again = agent("two", Some(file));
    wait_for_members(&again, 2).await;
}

/// Asks from `asker` and returns the query as `events` tell it, with what comes of it.
async fn ask(
    asker: &AgentHandle,
    events: &mut Subscription,
    relay_factor: u8,
) -> (QueryId, mpsc::Receiver<QueryRecord>) {
    let timeout = Duration::from_secs(60);
    let query = QueryParams { name: "q".into(), relay_factor, timeout, ..QueryParams::default() };
    let records = asker.query(query).await.unwrap();
    let event = events.next().await.unwrap();
    let AgentEvent::Query { id, .. } = &*event else { panic!("{event:?}") };
    (*id, records)
}

async fn response(mut records: mpsc::Receiver<QueryRecord>) -> Bytes {
    let record = records.recv().await;
    let Some(QueryRecord::Response { payload, .. }) = record else { panic!("{record:?}") };
    payload
}

#[tokio::test]
async fn a_clients_answer_that_is_too_long_is_truncated_unless_it_is_replaced() {
    let agent = agent("one", None);
    let filters = Filter::parse_list("query").unwrap();
    let mut events = agent.subscribe(8, filters, "test".to_owned()).await;
    let long = Bytes::from(vec![b'x'; 4_000]);

    let (id, records) = ask(&agent, &mut events, 0).await;
    let error = agent.respond_for_client(id, long.clone()).await.unwrap_err();
    assert!(error.0.ends_with("response exceeds limit of 1024 bytes"), "{error}");
    let payload = response(records).await;
    assert!(payload.starts_with(b"[too long: 4000 bytes, start cut off]\nxxx"), "{payload:?}");
    assert_eq!(payload.len(), agent.answer_max(id));

    let (id, records) = ask(&agent, &mut events, 0).await;
    agent.respond_for_client(id, long).await.unwrap_err();
    agent.respond_for_client(id, Bytes::from_static(b"short")).await.unwrap();
    assert_eq!(response(records).await, "short");
}

#[tokio::test]
async fn a_truncated_answer_leaves_room_for_the_envelope_of_a_relay() {
    let (one, two) = (agent("one", None), agent("two", None));
    let address = one.local().await.socket_addr().unwrap().to_string();
    assert_eq!(two.join(&[address], false).await.contacted, 1);
    wait_for_members(&one, 2).await;
    let filters = Filter::parse_list("query").unwrap();
    let mut events = one.subscribe(8, filters, "test".to_owned()).await;
    let (id, records) = ask(&one, &mut events, 1).await;
    assert!(one.answer_wait(id).await > Duration::ZERO);
    let mut answer = Answer::default();
    answer.push(vec![b'x'; 4_000], 4_000);
    one.respond_truncated(id, &answer).await;
    assert!(response(records).await.starts_with(b"[too long"));
    // A query counts as answered only when the copies for the relays have been sent too.
    assert_eq!(one.answer_wait(id).await, Duration::ZERO);
}
