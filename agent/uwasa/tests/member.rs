//! Real members on loopback, through the public API.

use std::net::{TcpListener, UdpSocket};
use std::time::Duration;

use tokio::time::timeout;
use uwasa::{Application, Builder, Context, Error, Event, Events, Node, Request, Status};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const LONG: Duration = Duration::from_secs(60);

fn builder(name: &str) -> Builder {
    Node::builder(name).bind(([127, 0, 0, 1], 0)).key(KEY)
}

async fn start(builder: Builder) -> (Node, Events) {
    builder.start().await.expect("it starts")
}

async fn find(events: &mut Events, is_it: impl Fn(&Event) -> bool) -> Event {
    loop {
        let event = timeout(LONG, events.next()).await.expect("in time").expect("it runs");
        if is_it(&event) {
            return event;
        }
    }
}

async fn pair() -> [(Node, Events); 2] {
    let mut one = start(builder("one")).await;
    let mut two = start(builder("two").tag("v", "1.0+a").seeds([one.0.addr()])).await;
    for ((_, events), peer) in [(&mut one, "two"), (&mut two, "one")] {
        find(events, |it| matches!(it, Event::Joined(member) if member.name() == peer)).await;
    }
    [one, two]
}

#[test]
fn the_readme_shows_the_example() {
    let (_, code) = include_str!("../examples/member.rs").split_once("\n\n").unwrap();
    assert!(include_str!("../../../README.md").contains(code) && code.lines().count() <= 20);
}

#[tokio::test]
async fn members_share_tags_events_and_messages_and_a_cancelled_leave_completes() {
    let [(one, mut events), (two, _)] = pair().await;
    two.set_tags([("role", "db")]).await.unwrap();
    assert_eq!(two.member("two").unwrap().tags().collect::<Vec<_>>(), [("role", "db")]);
    find(&mut events, |it| matches!(it, Event::Updated(it) if it.tag("role") == Some("db"))).await;
    two.broadcast("e", [7; 471]).await.unwrap();
    find(&mut events, |it| matches!(it, Event::User { payload, .. } if *payload == [7; 471])).await;
    two.send("one", [8; 1_024]).await.unwrap();
    find(&mut events, |it| matches!(it, Event::Message { from, payload, .. } if from == "two" && *payload == [8; 1_024])).await;
    timeout(Duration::ZERO, two.leave()).await.unwrap_err();
    drop(two);
    find(&mut events, |it| matches!(it, Event::Left(_))).await;
    assert_eq!(one.member("two").unwrap().status(), Status::Left);
    assert!(one.why("two").await.unwrap().contains("left"));
}

#[tokio::test]
async fn a_query_reaches_the_members_with_exactly_that_tag() {
    let [(one, _), (two, mut events)] = pair().await;
    one.query(Request::new("other", "").tag("v", "1...a")).await.unwrap();
    let mut responses =
        one.query(Request::new("q", "?").tag("v", "1.0+a").timeout(LONG)).await.unwrap();
    let Event::Query(query) = find(&mut events, |it| matches!(it, Event::Query(_))).await else {
        unreachable!()
    };
    assert_eq!((&*query.name, &*query.from), ("q", "one"));
    two.respond(&query, "!").await.unwrap();
    assert!(matches!(two.respond(&query, "!").await, Err(Error::QueryClosed)));
    assert_eq!(
        responses.next().await.map(|it| (it.from, it.payload)),
        Some(("two".into(), b"!".into()))
    );
    one.stop().await;
    assert_eq!(responses.next().await, None);
    assert!(matches!(one.broadcast("e", "").await, Err(Error::Stopped)));
}

#[tokio::test]
async fn a_slow_reader_gets_the_current_members_and_delays_nobody() {
    let (one, mut events) = start(builder("one")).await;
    for _ in 0..4_200 {
        one.broadcast("e", "").await.unwrap();
    }
    let (two, _) = start(builder("two")).await;
    assert_eq!(one.join([two.addr()]).await.unwrap(), 1);
    find(&mut events, |it| matches!(it, Event::Lagged(members) if members.len() == 2)).await;
    one.set_tags([("a", "b")]).await.unwrap();
    assert!(matches!(events.next().await, Some(Event::Updated(_))));
}

#[tokio::test]
async fn dropping_the_last_handle_frees_tasks_and_ports() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let app = builder("one").seeds([silent.local_addr().unwrap()]).start_with(Boots).await.unwrap();
    let (node, addr) = (app.node().clone(), app.node().addr());
    drop(app);
    let _open =
        (node.query(Request::new("q", "").timeout(10 * LONG)).await.unwrap(), node.subscribe());
    assert!(UdpSocket::bind(addr).is_err());
    drop(node);
    let idle = async {
        while tokio::runtime::Handle::current().metrics().num_alive_tasks() > 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(LONG, idle).await.unwrap();
    UdpSocket::bind(addr).unwrap();
}

#[tokio::test]
async fn errors_name_the_limit_or_the_remedy() {
    let (node, _) = start(builder("one")).await;
    let (stranger, _) = start(Node::builder("two").bind(([127, 0, 0, 1], 0))).await;
    let refusal = async |builder: Builder| builder.start().await.unwrap_err();
    for (error, hint) in [
        (refusal(builder("")).await, "invalid name"),
        (refusal(builder("a").bind(node.addr())).await, "port 0"),
        (refusal(builder("a").key("secret")).await, "key 2 is not"),
        (refusal(builder("a").seeds(["http://a"])).await, "HOST:PORT"),
        (refusal(builder("a").tag("a", "x".repeat(600))).await, "512"),
        (refusal(builder("a").snapshot("missing/file")).await, "missing/file"),
        (refusal(builder("a").state_file("state")).await, "start_with"),
        (node.broadcast("e", [0; 472]).await.unwrap_err(), "473 bytes exceed the limit of 472"),
        (node.send("one", vec![0; (4 << 20) + 1]).await.unwrap_err(), "4194304"),
        (refusal(builder("a").setting("probe_interval", 5)).await, "such as 500ms"),
        (refusal(builder("a").setting("fanout", 5)).await, "gossip_nodes"),
        (refusal(builder("a").setting("snapshot", true)).await, "Builder::snapshot"),
        (refusal(builder("a").keyring_file("missing/keys")).await, "missing/keys"),
        (node.send("nobody", "").await.unwrap_err(), "nobody"),
        (node.query(Request::new("_serf_x", "")).await.unwrap_err(), "reserved"),
        (node.query(Request::new("q", [0; 900])).await.unwrap_err(), "limit"),
        (node.join([stranger.addr(), node.addr()]).await.unwrap_err(), "same key"),
    ] {
        assert!(error.to_string().contains(hint), "{error}");
    }
}

/// Counts its starts on disk, asks itself for that number, and broadcasts the response.
struct Boots;

impl Application for Boots {
    fn on_start(&mut self, cx: &mut Context<'_>) {
        cx.store([cx.stored().first().unwrap_or(&0) + 1]).ok();
    }

    fn on_timer(&mut self, _: u64, cx: &mut Context<'_>) {
        cx.query(Request::new("boots", "").timeout(LONG)).expect("short");
    }

    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        if let Event::Query(query) = event {
            let boots = cx.stored().to_vec();
            cx.respond(query, boots).expect("short");
        } else if let Event::Response(_, response) = event {
            cx.broadcast("boots", &response.payload).expect("short");
        }
    }
}

#[tokio::test]
async fn an_application_has_timers_queries_and_durable_bytes() {
    let dir = tempfile::tempdir().unwrap();
    for boots in 1..3 {
        let app =
            builder("one").state_file(dir.path().join("state")).start_with(Boots).await.unwrap();
        let mut events = app.node().subscribe();
        app.call(|_, cx| cx.set_timer(0, Duration::from_millis(1))).await.unwrap();
        find(&mut events, |it| matches!(it, Event::User { payload, .. } if *payload == [boots]))
            .await;
        app.node().stop().await;
    }
}

#[tokio::test]
async fn a_panic_or_a_failed_write_stops_the_member() {
    for panics in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let app =
            builder("one").state_file(dir.path().join("state")).start_with(Boots).await.unwrap();
        app.call(|_, _| ()).await.unwrap();
        dir.close().unwrap();
        let result =
            app.call(move |_, cx| if panics { panic!("a bug") } else { cx.store("lost") }).await;
        assert!(matches!(result, Err(Error::Stopped)));
        let reason = timeout(LONG, app.node().stopped()).await.unwrap().unwrap_err().to_string();
        assert!(reason.contains(if panics { "a bug" } else { "cannot use" }), "{reason}");
    }
}

#[tokio::test]
async fn a_panic_at_the_start_is_its_error() {
    struct Broken;
    impl Application for Broken {
        fn on_start(&mut self, _: &mut Context<'_>) {
            panic!("a bug");
        }
    }
    assert!(matches!(builder("one").start_with(Broken).await, Err(Error::Application(_))));
}

#[tokio::test]
async fn a_file_has_one_user_until_its_last_write() {
    let dir = tempfile::tempdir().unwrap();
    let (path, alias) = (dir.path().join("state"), dir.path().join("./state"));
    let with_state = || builder("one").state_file(&path);
    assert!(matches!(
        with_state().snapshot(&alias).start_with(Boots).await,
        Err(Error::FileInUse(_))
    ));
    let app = with_state().start_with(Boots).await.unwrap();
    assert!(matches!(with_state().start_with(Boots).await, Err(Error::FileInUse(_))));
    app.node().leave().await;
    app.node().stopped().await.unwrap();
    with_state().start_with(Boots).await.unwrap().node().stop().await;
    assert_eq!(std::fs::read(&path).unwrap(), [2]);
}

async fn message(events: &mut Events) -> Vec<u8> {
    let event = find(events, |it| matches!(it, Event::Message { .. })).await;
    let Event::Message { payload, .. } = event else { unreachable!() };
    payload
}

#[tokio::test]
async fn large_messages_arrive_whole_and_their_sender_waits_for_room() {
    let [(_one, mut events), (two, _)] = pair().await;
    let sizes = [1_025, 4 << 20, 4 << 20, 2_000, 2_000, 4 << 20, 4 << 20, 4 << 20];
    for (byte, size) in (0..).zip(sizes) {
        two.send("one", vec![byte; size]).await.unwrap();
    }
    assert_eq!(two.leave_within(LONG).await, 0);
    for (byte, size) in (0..).zip(sizes) {
        assert!(message(&mut events).await == vec![byte; size]);
    }
}

/// Counts the broadcasts on disk.
struct Ledger;

impl Application for Ledger {
    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        if let Event::User { name, .. } = event {
            assert_ne!(name, "panic");
            cx.store(vec![0; cx.stored().len() + 1]).expect("short");
        }
    }
}

#[tokio::test]
async fn a_stop_hands_the_application_its_queued_events() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let app = builder("one").state_file(&path).start_with(Ledger).await.unwrap();
    app.call(|_, cx| cx.store(vec![0; 100_000])).await.unwrap().unwrap();
    app.call(|_, cx| (0..1_000).try_for_each(|_| cx.broadcast("e", ""))).await.unwrap().unwrap();
    app.node().stop().await;
    assert_eq!(std::fs::read(path).unwrap().len(), 101_000);
}

#[tokio::test]
async fn a_panic_keeps_the_stores_that_wait_for_a_write() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let app = builder("one").state_file(&path).start_with(Ledger).await.unwrap();
    app.call(|_, cx| ["e", "e", "e", "panic"].map(|it| cx.broadcast(it, "").unwrap()))
        .await
        .unwrap();
    app.node().stopped().await.unwrap_err();
    assert_eq!(std::fs::read(path).unwrap().len(), 3);
}

#[tokio::test]
async fn a_leave_sends_what_was_accepted_or_counts_it() {
    for (flush, count) in [(LONG, 60), (Duration::ZERO, 255)] {
        let (one, mut events) = start(builder("one")).await;
        let two = builder("two")
            .setting("gossip_interval", "20ms")
            .setting("leave_propagate_delay", "0s");
        let app = two.start_with(Boots).await.unwrap();
        // A member runs no event from before the join.
        app.node().join([one.addr()]).await.unwrap();
        app.call(move |_, cx| (0..count).try_for_each(|it| cx.broadcast("e", [it; 400])))
            .await
            .unwrap()
            .unwrap();
        let unsent = app.node().leave_within(flush).await;
        assert_eq!(unsent > 0, flush.is_zero());
        for _ in unsent..count.into() {
            find(&mut events, |it| matches!(it, Event::User { .. })).await;
        }
    }
}

#[tokio::test]
async fn a_query_ends_when_all_that_it_names_have_responded() {
    let app = builder("one").start_with(Boots).await.unwrap();
    // More than may be open at once.
    for _ in 0..1_100 {
        let mut responses =
            app.node().query(Request::new("q", "").to("one").timeout(10 * LONG)).await.unwrap();
        assert!(responses.next().await.is_some());
        assert_eq!(timeout(LONG, responses.next()).await, Ok(None));
    }
}

#[tokio::test(start_paused = true)]
async fn timers_follow_a_paused_clock() {
    let (node, _) = start(builder("one")).await;
    let mut responses = node.query(Request::new("q", "").timeout(60 * LONG)).await.unwrap();
    assert_eq!(timeout(61 * LONG, responses.next()).await, Ok(None));
}

#[tokio::test]
async fn a_restart_is_told_and_the_keyring_file_wins_over_the_first_key() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("keys");
    let (one, mut events) = start(builder("one")).await;
    let with_file = |it: Builder| it.seeds([one.addr()]).keyring_file(&path).announce_restarts();
    let (two, _) = start(with_file(builder("two"))).await;
    two.joined().await.unwrap();
    two.set_tags([("a", "b")]).await.unwrap();
    find(&mut events, |it| matches!(it, Event::Updated(it) if it.tags().count() == 2)).await;
    two.stop().await;
    let (two, _) =
        start(with_file(Node::builder("two").bind(two.addr()).key(KEY.replace('M', "N")))).await;
    find(&mut events, |it| matches!(it, Event::Restarted(it) if it.name() == "two")).await;
    two.stop().await;
    for text in ["", "[]", "[\"short\"]", KEY] {
        std::fs::write(&path, text).unwrap();
        assert!(
            with_file(builder("a"))
                .start()
                .await
                .unwrap_err()
                .to_string()
                .contains("not a JSON list")
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
    }
}

#[tokio::test]
async fn names_of_reaped_members_do_not_fill_the_table() {
    let quick = [
        ("reap_interval", "10ms"),
        ("tombstone_timeout", "10ms"),
        ("gossip_to_the_dead", "10ms"),
        ("gossip_interval", "10ms"),
        ("probe_interval", "100ms"),
        ("probe_timeout", "50ms"),
        ("leave_propagate_delay", "0s"),
        ("members_max", "3"),
    ];
    let quick =
        |name: &str| quick.iter().fold(builder(name), |it, (key, value)| it.setting(*key, value));
    let (one, _) = start(quick("one")).await;
    for name in (0..9).map(|it| format!("job-{it}")) {
        let (job, _) = start(quick(&name)).await;
        let admitted = async {
            while one.member(&name).is_none() {
                _ = job.join([one.addr()]).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(LONG, admitted).await.unwrap();
        job.leave().await;
    }
}

#[tokio::test]
async fn the_first_format_of_the_state_file_is_read() {
    struct Idle;
    impl Application for Idle {}
    let dir = tempfile::tempdir().unwrap();
    let (path, stored) = (dir.path().join("state"), b"\0\xffno header\r\n");
    std::fs::write(&path, stored).unwrap();
    let app = builder("one").state_file(path).start_with(Idle).await.unwrap();
    assert_eq!(app.call(|_, cx| cx.stored().to_vec()).await.unwrap(), stored);
}

#[tokio::test]
async fn the_first_form_of_message_85_is_read() {
    let (node, mut events) = start(Node::builder("b").bind(([127, 0, 0, 1], 0))).await;
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.send_to(b"\x08\x55\x01a\x01bxy", node.addr()).unwrap();
    let event = find(&mut events, |it| matches!(it, Event::Message { .. })).await;
    assert!(matches!(event, Event::Message { payload, .. } if *payload == *b"xy"));
}

/// With one thread, and no wait before the response, the runtime has not yet polled the member's socket.
#[tokio::test]
async fn a_datagram_is_sent_before_the_runtime_has_seen_that_the_socket_is_writable() {
    let (node, mut events) = start(builder("one")).await;
    let mut responses = node.query(Request::new("load", "").timeout(LONG)).await.unwrap();
    let Event::Query(query) = find(&mut events, |it| matches!(it, Event::Query(_))).await else {
        unreachable!()
    };
    node.respond(&query, "0.3").await.unwrap();
    assert_eq!(responses.next().await.expect("the response arrives").payload, b"0.3");
}

fn own_tags(node: &Node) -> Vec<String> {
    let own = node.member(node.name()).expect("it lists itself");
    own.tags().map(|(name, _)| name.to_owned()).collect()
}

#[tokio::test]
async fn tasks_and_callbacks_that_each_set_a_tag_lose_none() {
    struct Idle;
    impl Application for Idle {}
    let one = builder("one").tag("old", "1").announce_restarts();
    let app = one.start_with(Idle).await.unwrap();
    let node = app.node();
    let call = app.call(|_, cx| {
        cx.remove_tag("_boot");
        cx.set_tag("c", "1").and_then(|()| cx.set_tag("d", "1"))
    });
    let results = tokio::join!(call, node.set_tag("a", "1"), node.set_tag("b", "1"));
    assert!(matches!(results, (Ok(Ok(())), Ok(()), Ok(()))), "{results:?}");
    for name in ["old", "_boot", "unknown"] {
        node.remove_tag(name).await.unwrap();
    }
    assert_eq!(own_tags(node), ["_boot", "a", "b", "c", "d"]);

    // Each value fits alone, but not beside the other.
    node.set_tag("a", "x".repeat(300)).await.unwrap();
    assert!(matches!(node.set_tag("e", "x".repeat(300)).await, Err(Error::TooLarge { .. })));
    let refused = app.call(|_, cx| cx.set_tag("e", "x".repeat(300))).await.unwrap();
    assert!(matches!(refused, Err(Error::TooLarge { .. })));
    assert_eq!(own_tags(node), ["_boot", "a", "b", "c", "d"]);
    node.stop().await;
    assert!(matches!(node.set_tag("a", "2").await, Err(Error::Stopped)));
}

#[tokio::test]
async fn a_watch_yields_the_latest_live_members_until_the_member_stops() {
    let [(one, mut events), (two, _)] = pair().await;
    let mut watch = one.watch_members();
    assert_eq!(watch.next().await.unwrap(), one.members());
    timeout(Duration::ZERO, watch.next()).await.unwrap_err();
    one.set_tag("v", "2").await.unwrap();
    one.set_tag("v", "3").await.unwrap();
    assert_eq!(watch.next().await.unwrap()[0].tag("v"), Some("3"));
    let waiting = tokio::spawn(async move { (watch.next().await, watch) });
    tokio::spawn(async move { two.leave().await });
    find(&mut events, |it| matches!(it, Event::Left(_))).await;
    let (live, mut watch) = timeout(LONG, waiting).await.unwrap().unwrap();
    assert_eq!(live.unwrap(), [one.member("one").unwrap()]);
    let (last, ()) = tokio::join!(watch.next(), one.stop());
    assert_eq!((last, watch.next().await), (None, None));
}

#[tokio::test]
async fn a_member_that_was_down_for_more_broadcasts_than_the_buffer_holds_is_told() {
    let directory = tempfile::tempdir().unwrap();
    let small = |name| builder(name).setting("event_buffer", 4);
    let (one, _) = start(small("one")).await;
    let second = small("two").snapshot(directory.path().join("snapshot"));
    let (two, _) = start(second.clone()).await;
    two.join([one.addr()]).await.unwrap();
    two.leave().await;
    for number in 0..7 {
        one.broadcast("e", [number]).await.unwrap();
    }
    let (_two, mut events) = start(second).await;
    find(&mut events, |it| matches!(it, Event::User { payload, .. } if *payload == [6])).await;
    find(&mut events, |it| matches!(it, Event::BroadcastsLost { count: 3, .. })).await;
}

#[tokio::test]
async fn a_label_keeps_clusters_apart() {
    let (shop, _) = start(builder("one").setting("label", "shop")).await;
    let (mail, _) = start(builder("two").setting("label", "mail")).await;
    let (peer, _) = start(builder("three").setting("label", "shop")).await;
    mail.join([shop.addr()]).await.unwrap_err();
    assert_eq!(peer.join([shop.addr()]).await.unwrap(), 1);
}
