//! A link over yamux, and a backup, in virtual time.

use std::future::poll_fn;
use std::sync::Arc;

use futures_util::{AsyncWriteExt as _, StreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::{Instant, sleep};
use tokio_util::compat::TokioAsyncReadCompatExt as _;
use uwasa_consul_core::rpc::Message;
use uwasa_consul_core::store::restore::consul::object::map;

use super::*;
use crate::caller::ABANDONED_MAX;
use crate::wire::{self, Scanner};
use crate::{backup, connect, link};

/// Answers with recorded results, after the wait of a blocking query.
async fn serve_stream(mut stream: yamux::Stream) -> Option<()> {
    loop {
        let (mut bytes, mut scanner) = (Vec::new(), Scanner::new(2));
        while scanner.scan(&bytes).ok()?.is_none() {
            bytes.extend(stream.next().await?.ok()?.as_ref());
        }
        let mut rest = &bytes[..];
        let [header, arguments] = [(); 2].map(|()| to_json(&wire::decode(&mut rest).unwrap()));
        sleep(Duration::from_nanos(arguments["MaxQueryTime"].as_u64().unwrap_or(0))).await;
        let call = CASES.iter().find_map(|it| call_of(it, text(&header["ServiceMethod"])))?;
        stream.write_all(&[b"\x81\xa5Error\xa0", &*unhex(&call["result"])].concat()).await.ok()?;
    }
}

async fn serve_connection(mut transport: DuplexStream) {
    assert_eq!(transport.read_u8().await.unwrap(), 4);
    let mut config = yamux::Config::default();
    config.set_max_num_streams(2 * ABANDONED_MAX);
    let mut mux = yamux::Connection::new(transport.compat(), config, yamux::Mode::Server);
    while let Some(Ok(mut stream)) = poll_fn(|cx| mux.poll_next_inbound(cx)).await {
        tokio::spawn(async move {
            // Consul acknowledges a stream at once, and the library with its first frame.
            assert_eq!(stream.write(&[]).await.ok()?, 0);
            serve_stream(stream).await
        });
    }
}

fn start(has_leader: bool) -> (Arc<Adapter>, UnboundedSender<Message>, UnboundedReceiver<Message>) {
    let (near, far) = tokio::io::duplex(4_096);
    let (server, broken) = connect(Box::new(near));
    let adapter = Arc::new(Adapter::new(settings(), server));
    let ((calls, mut inbox), (outbox, replies), own) =
        (mpsc::unbounded_channel(), mpsc::unbounded_channel(), Arc::clone(&adapter));
    tokio::spawn(serve_connection(far));
    tokio::spawn(broken);
    tokio::spawn(async move {
        link::run(own, has_leader, stream::poll_fn(|cx| inbox.poll_recv(cx)).boxed(), &|it| {
            outbox.send(it).unwrap()
        })
        .await;
    });
    (adapter, calls, replies)
}

#[tokio::test(start_paused = true)]
async fn abandoned_queries_hold_up_no_write_and_shorten_new_waits() {
    let ((adapter, calls, mut replies), began) = (start(true), Instant::now());
    assert!(matches!(replies.recv().await, Some(Message::Leaderless(false))));
    let call = |number, line, body: &str| {
        calls
            .send(Message::Call(number, request(&adapter, line, body).unwrap().into(), false))
            .unwrap()
    };
    let numbers = 10..10 + ABANDONED_MAX as u64;
    numbers.clone().for_each(|number| call(number, "GET kv/a?index=9&wait=1m", ""));
    call(1, "PUT kv/a", &"x".repeat(600_000));
    assert!(
        matches!(replies.recv().await, Some(Message::Reply(1, RpcResponse::Api(it))) if it.result.is_ok())
    );
    numbers.for_each(|number| calls.send(Message::Cancel(number)).unwrap());
    for seconds in [5, 125] {
        call(2, "GET kv/a?index=9&wait=1m", "");
        assert!(matches!(replies.recv().await, Some(Message::Reply(2, _))));
        assert_eq!(began.elapsed().as_secs(), seconds);
        sleep(Duration::from_secs(60)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_link_reports_when_its_server_has_a_leader_again() {
    let (_, calls, mut replies) = start(false);
    calls.send(Message::Ping(7)).unwrap();
    for wanted in ["Leaderless(true)", "Pong(7)", "Leaderless(false)"] {
        assert_eq!(format!("{:?}", replies.recv().await.unwrap()), wanted);
    }
}

#[tokio::test]
async fn a_backup_ends_its_request_so_that_a_follower_forwards_it() {
    let ((mut near, mut far), mut bytes) = (tokio::io::duplex(4_096), Vec::new());
    wire::encode(&map([("Error", "".into()), ("Index", 23.into())]), &mut bytes);
    far.write_all(&[&bytes[..], &[0x1f]].concat()).await.unwrap();
    backup::request(&mut near, backup::Operation::Save(false), "dc1", "").await.unwrap();
    assert_eq!(backup::reply(&mut near).await.unwrap(), 23);
    assert_eq!([far.read_u8().await.unwrap(), near.read_u8().await.unwrap()], [5, 0x1f]);
    assert!(far.read_to_end(&mut Vec::new()).now_or_never().is_some());
}
