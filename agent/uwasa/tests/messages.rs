//! Messages between real members on loopback, and against peers that the tests play themselves.

#[path = "messages/budget.rs"]
mod budget;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::span;
use uwasa::{Application, Builder, Context, Event, Events, Node};

const LONG: Duration = Duration::from_secs(60);

fn builder(name: &str) -> Builder {
    Node::builder(name).bind(([127, 0, 0, 1], 0)).setting("compression", false)
}

async fn pair() -> (Node, Node, Events) {
    let (a, _) = builder("a").start().await.expect("it starts");
    let (b, events) = builder("b").start().await.expect("it starts");
    a.join([b.addr()]).await.expect("it joins");
    (a, b, events)
}

async fn next(events: &mut Events) -> Event {
    timeout(LONG, events.next()).await.expect("in time").expect("it runs")
}

/// Reads so many messages, and returns the other events up to the last of them.
async fn read_messages(events: &mut Events, mut count: usize) -> Vec<Event> {
    let mut others = Vec::new();
    while count > 0 {
        let event = next(events).await;
        if let Event::Message { .. } = event { count -= 1 } else { others.push(event) }
    }
    others
}

#[tokio::test]
async fn messages_do_not_count_towards_the_events_that_may_wait() {
    let (a, b, mut events) = pair().await;
    let mut eager = b.subscribe();
    for _ in 0..5_000 {
        a.send("b", [0; 600]).await.unwrap();
    }
    read_messages(&mut eager, 5_000).await;
    b.broadcast("e", "").await.unwrap();
    let others = read_messages(&mut events, 5_000).await;
    assert!(others.iter().all(|it| matches!(it, Event::Joined(_))), "{others:?}");
    assert!(matches!(next(&mut events).await, Event::User { .. }));
}

#[tokio::test]
async fn a_reader_that_is_behind_makes_its_sender_wait_and_misses_nothing() {
    let (a, _b, mut events) = pair().await;
    // Fourteen fill the reader, and four wait at the sender.
    let payload = vec![0; 4 << 20];
    for _ in 0..18 {
        timeout(LONG, a.send("b", &payload)).await.unwrap().unwrap();
    }
    timeout(Duration::from_millis(300), a.send("b", &payload)).await.unwrap_err();
    read_messages(&mut events, 18).await;
    assert_eq!(a.leave_within(LONG).await, 0);
}

#[tokio::test]
async fn a_greeting_with_further_bytes_gets_no_welcome() {
    let (b, mut events) = builder("b").start().await.unwrap();
    let (mut stream, mut reply) = (TcpStream::connect(b.addr()).await.unwrap(), Vec::new());
    stream.write_all(b"\x08\x81\xaaUserMsgLen\x0a\x56\x01x\x01b\0\0\0\x01x").await.unwrap();
    _ = timeout(LONG, stream.read_to_end(&mut reply)).await.unwrap();
    assert_eq!(reply, b"");
    b.send("b", "first").await.unwrap();
    assert_eq!(message(&mut events).await, ("b".into(), b"first".into()));
}

/// The sender and the payload of the next message.
async fn message(events: &mut Events) -> (String, Vec<u8>) {
    loop {
        if let Event::Message { from, payload, .. } = next(events).await {
            return (from, payload);
        }
    }
}

#[tokio::test]
async fn encrypted_messages_of_all_sizes_arrive_whole_at_a_peer_and_at_oneself() {
    let start = |name| builder(name).key("MDEyMzQ1Njc4OWFiY2RlZg==").start();
    let ((a, at_a), (b, at_b)) = (start("a").await.unwrap(), start("b").await.unwrap());
    a.join([b.addr()]).await.unwrap();
    for (to, mut events) in [("a", at_a), ("b", at_b)] {
        for len in [0, 1_024, 1_025, 16 << 10, (16 << 10) + 1, 64 << 10, 300_000] {
            let payload = Vec::from_iter((0..=250).cycle().take(len));
            a.send(to, &payload).await.unwrap();
            assert!(message(&mut events).await == ("a".into(), payload), "{len} bytes to {to}");
        }
    }
}

#[tokio::test]
async fn a_sender_can_be_answered_before_it_has_joined() {
    let ((a, mut at_a), (b, mut at_b)) =
        (builder("a").start().await.unwrap(), builder("b").start().await.unwrap());
    assert!(matches!(b.send("a", "").await, Err(uwasa::Error::UnknownMember(_))));
    // The test relays a datagram from "a", and reads the answer to it.
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(b"\x08\x55\x01a\x01bask", b.addr()).await.unwrap();
    let (from, _) = message(&mut at_b).await;
    b.send(&from, "answer").await.unwrap();
    let mut buffer = [0; 100];
    let len = timeout(LONG, socket.recv(&mut buffer)).await.unwrap().unwrap();
    socket.send_to(&buffer[..len], a.addr()).await.unwrap();
    assert_eq!(message(&mut at_a).await, ("b".into(), b"answer".into()));
    assert!(b.member("a").is_none());
}

#[tokio::test(start_paused = true)]
async fn an_endless_exchange_with_oneself_lets_a_paused_clock_advance() {
    let (a, mut events) = builder("a").start().await.unwrap();
    let exchange = async {
        while a.send("a", "again").await.is_ok() {
            message(&mut events).await;
        }
    };
    timeout(Duration::from_millis(50), exchange).await.unwrap_err();
}

/// Collects the warnings of the members of all tests.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<String>>);

impl Warnings {
    fn collect() -> &'static Self {
        static ALL: LazyLock<Warnings> = LazyLock::new(|| {
            let warnings = Warnings::default();
            tracing::subscriber::set_global_default(warnings.clone()).expect("it is the first");
            warnings
        });
        &ALL
    }
}

impl tracing::Subscriber for Warnings {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::WARN
    }
    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut |_: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            self.0.lock().expect("no panic").push_str(&format!("{value:?}\n"));
        });
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[tokio::test]
async fn messages_that_are_given_up_are_logged_and_free_their_room() {
    let warnings = Warnings::collect();
    let (a, _) = builder("a").setting("tcp_timeout", "1s").start().await.unwrap();
    let (gone, _) = builder("gone").start().await.unwrap();
    while a.join([gone.addr()]).await.is_err() {}
    gone.stop().await;
    for _ in 0..5 {
        timeout(LONG, a.send("gone", vec![0; 4 << 20])).await.unwrap().unwrap();
    }
    a.stop().await;
    let log = warnings.0.lock().unwrap().clone();
    let given_up = log.lines().filter(|it| it.contains(" to gone: "));
    let counts = given_up
        .filter_map(|it| it.strip_prefix("Giving up ")?.split(' ').next()?.parse::<u32>().ok());
    assert_eq!(counts.sum::<u32>(), 5, "{log}");
}

#[tokio::test]
async fn gossip_gets_the_thread_between_slow_callbacks() {
    struct Slow(Arc<AtomicUsize>);
    impl Application for Slow {
        fn on_event(&mut self, event: &Event, _: &mut Context<'_>) {
            if let Event::User { .. } = event {
                std::thread::sleep(Duration::from_millis(2));
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
    let handled = Arc::new(AtomicUsize::new(0));
    let app = builder("a").start_with(Slow(Arc::clone(&handled))).await.unwrap();
    app.call(|_, cx| (0..60).for_each(|it| cx.broadcast("e", [it]).unwrap())).await.unwrap();
    while handled.load(Ordering::Relaxed) == 0 {
        tokio::task::yield_now().await;
    }
    app.node().why("a").await.unwrap();
    assert!(handled.load(Ordering::Relaxed) < 30, "the driver has waited for the queued callbacks");
}

#[tokio::test]
async fn a_queue_of_requests_that_never_empties_does_not_starve_the_listener() {
    let (a, b, mut events) = pair().await;
    // Enough senders to refill the queue whenever the driver has taken from it.
    for b in std::iter::repeat_n(b, 400) {
        tokio::spawn(async move {
            while b.why("nobody").await.is_err_and(|it| !matches!(it, uwasa::Error::Stopped)) {}
        });
    }
    a.send("b", [0; 2_000]).await.unwrap();
    read_messages(&mut events, 1).await;
}
