//! Messages between applications on slow lines and under faults, in virtual time.

#[path = "messages/request.rs"]
mod request;

use std::time::Duration;

use uwasa::{Application, Context, Event};
use uwasa_test::{Cluster, Simulation};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Inbox {
    messages: usize,
    /// When the last one has arrived, since the start of the process.
    last: Duration,
    has_seen_failure: bool,
}

impl Application for Inbox {
    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        self.has_seen_failure |= matches!(event, Event::Failed(_));
        if let Event::Message { .. } = event {
            (self.messages, self.last) = (self.messages + 1, cx.now());
        } else if let (Event::Restarted(member), "host1") = (event, cx.name()) {
            (0..10).for_each(|it| cx.send(member.name(), [it; 50_000]).expect("room"));
        }
    }
}

/// At 10 s, host1 sends each of the others `count` messages of `len` bytes.
fn sending(rest: &str, count: usize, len: usize) -> Simulation<Inbox> {
    let scenario = format!("title = 't'\nduration = '100s'\n{rest}");
    Simulation::new(scenario, |_| Inbox::default()).calls(
        10 * SECOND..11 * SECOND,
        SECOND,
        move |_, cx| {
            for member in cx.members() {
                if cx.name() == "host1" && member.name() != "host1" {
                    (0..count).for_each(|_| cx.send(member.name(), vec![0; len]).expect("room"));
                }
            }
        },
    )
}

#[track_caller]
fn each_gets(simulation: Simulation<Inbox>, count: usize, by_second: u32) {
    let check = move |cluster: &Cluster<'_, Inbox>| {
        let mut others = cluster.nodes().skip(1).filter(|_| cluster.now() > 90 * SECOND);
        let wrong = others.find(|(_, it)| it.messages != count || it.last > by_second * SECOND);
        wrong.map_or(Ok(()), |(name, it)| {
            Err(format!("{name} has {} at {:?}", it.messages, it.last))
        })
    };
    simulation.eventually("all arrive", SECOND, check).run().expect("it runs").assert_passed();
}

#[test]
fn a_transfer_that_makes_progress_outlasts_the_tcp_timeout() {
    each_gets(sending("nodes = 2\nnetwork.bandwidth = '200kB/s'", 1, 4 << 20), 1, 33);
}

#[test]
fn transfers_share_their_line_with_each_other_and_with_probes() {
    let simulation = sending("nodes = 5\nnetwork.bandwidth = '200kB/s'", 1, 2 << 20);
    let is_calm = |it: &Cluster<'_, Inbox>| match it.nodes().find(|it| it.1.has_seen_failure) {
        Some((name, _)) => Err(format!("{name} has declared a member failed")),
        None => Ok(()),
    };
    each_gets(simulation.always("nobody fails", is_calm), 1, 55);
}

#[test]
fn a_burst_of_short_messages_takes_a_stream_and_overflows_no_buffer() {
    let rest = "nodes = 2\nnetwork.receive_buffer = '256KiB'\nfault = [{ at = '9s', for = '3s', pause = 'host2' }]";
    each_gets(sending(rest, 2_000, 1_000), 2_000, 14);
}

#[test]
fn a_failed_attempt_is_repeated_while_the_member_is_alive() {
    let cut = "fault = [{ at = '9s', for = '25s', cut = { from = '*', transport = 'tcp' } }]";
    each_gets(sending(&format!("nodes = 2\n{cut}"), 3, 2_000), 3, 45);
}

#[test]
fn short_messages_fall_back_to_datagrams_where_tcp_is_blocked() {
    let cut = "fault = [{ at = '9s', for = '75s', cut = { from = '*', transport = 'tcp' } }]";
    each_gets(sending(&format!("nodes = 2\n{cut}"), 200, 1_000), 200, 75);
}

#[test]
fn a_dial_of_the_dead_process_does_not_take_the_messages_for_the_new_one_with_it() {
    let crash = "nodes = 2\nfault = [{ at = '9s', for = '10s', crash = 'host2' }]";
    let check = |it: &Cluster<'_, Inbox>| {
        let count = it.node("host2").map_or(0, |it| it.messages);
        if count >= 10 { Ok(()) } else { Err(format!("host2 has {count}")) }
    };
    let simulation = sending(crash, 1, 2_000).announce_restarts();
    simulation.eventually("all arrive", 20 * SECOND, check).run().unwrap().assert_passed();
}

#[test]
fn messages_for_a_new_address_do_not_wait_for_the_dial_of_the_old_one() {
    // The cut keeps the first message in its dial until the member has moved.
    let faults = "fault = [{ at = '9s', for = '2s', cut = { from = '*', transport = 'tcp' } }, { at = '11s', move = { node = 'host2', to = '10.9.0.1:7946' } }]";
    each_gets(sending(&format!("nodes = 2\n{faults}"), 1, 2_000).announce_restarts(), 11, 5);
}

#[test]
fn heavy_loss_slows_a_transfer_by_each_segment() {
    let early = |it: &Cluster<'_, Inbox>| match it.node("host2") {
        Some(it) if it.messages > 0 && it.last < 60 * SECOND => Err(format!("{:?}", it.last)),
        Some(_) | None => Ok(()),
    };
    let simulation = sending("nodes = 2\nnetwork.loss = 0.2", 1, 4 << 20);
    simulation.always("it takes long", early).run().unwrap().assert_passed();
}

#[test]
fn the_full_queues_of_dead_members_delay_no_message_to_a_healthy_one() {
    let crash = "fault = [{ at = '9s', crash = ['host3', 'host4', 'host5', 'host6'] }]";
    let scenario = format!("title = 't'\nduration = '20s'\nnodes = 6\n{crash}");
    let send = |_: &mut Inbox, cx: &mut Context<'_>| {
        if cx.name() == "host1" {
            for to in ["host3", "host4", "host5", "host6"] {
                while cx.send(to, vec![0; 4 << 20]).is_ok() {}
            }
            cx.send("host2", [0; 50_000]).expect("its share");
        }
    };
    let check = |it: &Cluster<'_, Inbox>| match it.node("host2") {
        Some(host) if host.messages == 0 && it.now() > 11_100 * SECOND / 1_000 => {
            Err("none".into())
        }
        Some(_) | None => Ok(()),
    };
    let simulation = Simulation::new(scenario, |_| Inbox::default());
    let simulation = simulation.calls(10 * SECOND..11 * SECOND, SECOND, send);
    simulation.always("it arrives at once", check).run().unwrap().assert_passed();
}

/// The simulator itself checks that promise.
#[test]
fn accepted_messages_arrive_between_random_faults() {
    let scenario = "title = 't'\nduration = '60s'\nnodes = 4\nnetwork.bandwidth = '1MB/s'";
    let send = |_: &mut Inbox, cx: &mut Context<'_>| {
        let members = cx.members();
        let to = members[usize::try_from(cx.random() % 4).unwrap() % members.len()].name();
        let (count, len) = [(1, 10), (70, 900), (2, 2_000), (1, 70_000)]
            [usize::try_from(cx.random() % 4).unwrap()];
        for _ in 0..count {
            let mut payload = vec![0; len];
            payload[..8].copy_from_slice(&cx.random().to_le_bytes());
            _ = cx.send(to, payload);
        }
    };
    let simulation = Simulation::new(scenario, |_| Inbox::default()).announce_restarts();
    simulation.calls(SECOND..120 * SECOND, 4 * SECOND, send).swarm(8).unwrap().assert_passed();
}

/// Stamps each start with the wall clock, or with more than its stored stamp, and tells the others. They must never see it go back.
#[derive(Default)]
struct Stamper {
    stamp: u64,
    newest: std::collections::BTreeMap<String, u64>,
    stale: Option<String>,
}

impl Application for Stamper {
    fn on_start(&mut self, cx: &mut Context<'_>) {
        let stored = cx.stored().try_into().map_or(0, u64::from_le_bytes);
        let now = cx.wall_clock().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
        self.stamp = now.as_secs().max(stored + 1);
        cx.store(self.stamp.to_le_bytes()).expect("short");
        cx.set_tags([("stamp", self.stamp.to_string())]).expect("short");
    }

    fn on_event(&mut self, event: &Event, _: &mut Context<'_>) {
        let Some(member) = event.member() else { return };
        let Some(stamp) = member.tag("stamp").and_then(|it| it.parse::<u64>().ok()) else { return };
        let newest = self.newest.entry(member.name().into()).or_default();
        *newest = stamp.max(*newest);
        if stamp + 200 < *newest && member.is_alive() {
            self.stale = Some(format!("the stamp of {} has gone back", member.name()));
        }
    }
}

#[test]
fn the_swarm_loses_a_disk_while_the_clock_is_behind_and_shows_when_that_broke_the_invariant() {
    let check = |it: &Cluster<'_, Stamper>| {
        it.nodes().find_map(|it| it.1.stale.clone()).map_or(Ok(()), Err)
    };
    let simulation =
        Simulation::new("title = 't'\nduration = '60s'\nnodes = 3", |_| Stamper::default());
    let outcome =
        simulation.lose_disks().eventually("stamps rise", SECOND, check).swarm(30).unwrap();
    let (violation, text) = (outcome.violation().expect("it is found"), outcome.to_string());
    assert!(
        violation.scenario.contains("wipe") && violation.scenario.contains("wall_clock"),
        "{text}"
    );
    assert!(violation.scenario.contains(&format!("seed {}\"", violation.seed)), "{text}");
    assert!(text.contains("`stamps rise` last held at"), "{text}");
}

#[test]
fn a_violation_shows_what_happened_when_the_condition_last_held() {
    let check = |it: &Cluster<'_, Inbox>| match it.node("host2") {
        Some(it) if it.messages > 0 => Err("host2 has mail".into()),
        Some(_) | None => Ok(()),
    };
    let outcome =
        sending("nodes = 2", 1, 10).eventually("no mail", 30 * SECOND, check).run().unwrap();
    let text = outcome.to_string();
    let (then, _) = text.split_once("Before the violation").unwrap();
    assert!(then.contains("`no mail` last held at 10 s") && then.contains("from host1"), "{text}");
}
