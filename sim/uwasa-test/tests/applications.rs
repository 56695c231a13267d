//! Small applications in the simulator, through the public API.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use uwasa::{Application, Context, Event, Request};
use uwasa_test::{Cluster, Simulation};

const SECOND: Duration = Duration::from_secs(1);

fn scenario(rest: &str) -> String {
    format!("title = 't'\nnodes = 4\nduration = '100s'\n{rest}")
}

/// Uses every means to reach the others, and notes what arrives.
#[derive(Default)]
struct Chatter {
    boots: u8,
    ticks: u32,
    got: BTreeSet<(&'static str, String)>,
}

impl Application for Chatter {
    fn on_start(&mut self, cx: &mut Context<'_>) {
        self.boots = cx.stored().first().unwrap_or(&0) + 1;
        cx.store([self.boots]).expect("short");
        cx.set_timer(1, SECOND);
        cx.set_timer(1, 10 * SECOND);
        cx.set_timer(2, SECOND);
        cx.cancel_timer(2);
        cx.set_timer(3, Duration::MAX);
    }

    fn on_timer(&mut self, timer: u64, cx: &mut Context<'_>) {
        assert_eq!(timer, 1);
        self.ticks += 1;
        let (name, random) = (cx.name().to_owned(), cx.random());
        cx.broadcast(&name, "").expect("short");
        cx.set_tags([("random", random.to_string())]).expect("short");
        cx.query(Request::new("q", "")).expect("short");
        cx.members().iter().for_each(|it| cx.send(it.name(), "").expect("a member"));
        cx.set_timer(timer, 10 * SECOND);
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "as users write it")]
    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        self.got.insert(match event {
            Event::Joined(member) => ("join", member.name().into()),
            Event::Updated(member) => ("tags", member.name().into()),
            Event::User { name, .. } => ("event", name.clone()),
            Event::Message { from, .. } => ("message", from.clone()),
            Event::Response(_, response) => ("response", response.from.clone()),
            Event::QueryEnded(_) => ("end", String::new()),
            Event::Query(query) => return cx.respond(query, "").expect("short"),
            _ => return,
        });
    }
}

fn has_all(cluster: &Cluster<'_, Chatter>) -> Result<(), String> {
    let lacking = cluster.nodes().find(|(_, app)| app.got.len() < 5 * cluster.nodes().count() + 1);
    lacking.map_or(Ok(()), |(name, app)| Err(format!("{name} has {:?}", app.got)))
}

fn chatter(rest: &str) -> Simulation<Chatter> {
    Simulation::new(scenario(rest), |_| Chatter::default())
}

#[test]
fn everything_arrives_after_a_warm_or_cold_start_and_after_random_faults() {
    for start in ["start = 'warm'", "start = 'cold'"] {
        let simulation = chatter(start).eventually("all", 40 * SECOND, has_all);
        simulation.run().unwrap().assert_passed();
        simulation.swarm(8).unwrap().assert_passed();
    }
}

#[test]
fn timers_follow_pauses_and_clocks_and_only_stored_bytes_survive_a_crash() {
    let faults = "fault = [{ at = '1s', for = '44s', pause = 'host1' }, { at = '1s', for = '54s', crash = 'host2' },
        { at = '1s', clock = { nodes = 'host3', jump = '8s' } }]";
    let at_end = |cluster: &Cluster<'_, Chatter>| {
        let counts = Vec::from_iter(cluster.nodes().map(|(_, it)| (it.boots, it.ticks)));
        if cluster.now() < 99 * SECOND { Ok(()) } else { Err(format!("{counts:?}")) }
    };
    let outcome = chatter(faults).eventually("counts", SECOND, at_end).run().unwrap();
    assert_eq!(outcome.violation().unwrap().text, "[(1, 6), (2, 4), (1, 10), (1, 9)]");
}

#[test]
fn a_check_before_or_during_the_last_fault_does_not_count() {
    for fault in
        ["partition = 'host1'", "partition = 'host1', for = '89s'", "degrade = { loss = 0.01 }"]
    {
        let simulation = chatter(&format!("fault = [{{ at = '10s', {fault} }}]"));
        let outcome = simulation.eventually("true", 2 * SECOND, |_| Ok(())).run().unwrap();
        assert!(!outcome.passed() && outcome.violation().is_none(), "{outcome}");
        assert!(
            outcome.to_string().contains("never checked") && outcome.summary().contains("FAIL")
        );
    }
}

#[test]
fn members_start_alone_and_a_poller_does_not_spin_while_its_member_leaves() {
    struct Poller;
    impl Application for Poller {
        fn on_start(&mut self, cx: &mut Context<'_>) {
            assert_eq!(cx.members().len(), 1);
            self.on_event(&Event::QueryEnded(0), cx);
        }
        fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
            if let Event::QueryEnded(_) = event {
                cx.query(Request::new("q", "").timeout(SECOND / 4)).unwrap();
            }
        }
    }
    let text = "title = 't'\nnodes = 2\nduration = '20s'\nwork = [{ at = '5s', leave = 'host1' }]";
    Simulation::new(text, |_| Poller).run().unwrap().assert_passed();
}

struct Script(fn(&Event, &mut Context<'_>));

impl Application for Script {
    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        self.0(event, cx);
    }
}

#[test]
fn a_panic_is_found_shrunk_reported_and_replayed() {
    let app = |_: &str| Script(|event, _| assert!(!matches!(event, Event::Failed(_)), "<a> bug"));
    let dir = tempfile::tempdir().unwrap();
    let outcome = Simulation::new(scenario(""), app)
        .always("<b>old", |_| Ok(()))
        .report(dir.path())
        .swarm(8)
        .unwrap();
    let violation = outcome.violation().unwrap();
    assert!(violation.invariant == "panic" && violation.text.contains("<a> bug"), "{outcome}");
    assert!(violation.scenario.matches("[[fault]]").count() <= 1, "{outcome}");
    assert_eq!(
        Simulation::new(&violation.scenario, app).run().unwrap().violation(),
        Some(violation)
    );
    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    assert!(
        page.contains("&lt;a&gt; bug") && !page.contains("<a> bug") && !page.contains("<b>old")
    );
}

#[test]
fn an_application_that_is_not_deterministic_is_named() {
    static SHARED: AtomicU64 = AtomicU64::new(0);
    let app = |_: &str| {
        Script(|_, cx| cx.store(SHARED.fetch_add(1, Ordering::Relaxed).to_le_bytes()).unwrap())
    };
    let simulation = Simulation::new(scenario(""), app);
    for outcome in [simulation.run(), simulation.swarm(2)] {
        assert_eq!(outcome.unwrap().violation().unwrap().invariant, "determinism");
    }
}

#[test]
fn an_endless_loop_in_one_instant_is_a_violation() {
    struct Busy;
    impl Application for Busy {
        fn on_start(&mut self, cx: &mut Context<'_>) {
            self.on_timer(0, cx);
        }
        fn on_timer(&mut self, timer: u64, cx: &mut Context<'_>) {
            cx.set_timer(timer, Duration::ZERO);
        }
    }
    let outcome = Simulation::new(scenario(""), |_| Busy).run().unwrap();
    assert!(outcome.violation().unwrap().text.contains("no time passes"));
}

#[test]
fn bad_input_is_an_error_with_the_remedy() {
    let late = chatter("").calls(200 * SECOND..300 * SECOND, SECOND, |_, _| ());
    assert!(late.run().unwrap_err().to_string().contains("raise its `duration`"));
    for (simulation, hint) in [
        (chatter("sedes = 3"), "seeds"),
        (chatter("servers = 3"), "remove `servers`"),
        (chatter("").calls(SECOND..SECOND, SECOND, |_, _| ()), "give `calls`"),
        (chatter("").seeds([]), "give 1 to"),
        (chatter("").seeds(0..), "give 1 to"),
        (chatter("").always("panic", has_all), "is taken"),
    ] {
        for error in [simulation.run().unwrap_err(), simulation.swarm(1).unwrap_err()] {
            assert!(error.to_string().contains(hint), "{error}");
        }
    }
}

/// Counts what arrives.
#[derive(Default)]
struct Tally {
    events: usize,
    bytes: usize,
    restarted: Vec<String>,
}

impl Application for Tally {
    fn on_event(&mut self, event: &Event, _: &mut Context<'_>) {
        self.events += usize::from(matches!(event, Event::User { .. }));
        if let Event::Message { payload, .. } = event {
            self.bytes += payload.len();
        } else if let Event::Restarted(member) = event {
            self.restarted.push(member.name().into());
        }
    }
}

/// host2 makes the call in each of these seconds.
fn tally(rest: &str, seconds: &[u32], call: fn(&mut Context<'_>)) -> Simulation<Tally> {
    seconds.iter().fold(Simulation::new(scenario(rest), |_| Tally::default()), |it, &at| {
        it.calls(at * SECOND..(at + 1) * SECOND, SECOND, move |_, cx| {
            if cx.name() == "host2" {
                call(cx)
            }
        })
    })
}

#[track_caller]
fn ends_with(simulation: Simulation<Tally>, check: fn(&Tally)) {
    let check = move |it: &Cluster<'_, Tally>| it.node("host1").map(check).ok_or_else(String::new);
    simulation.eventually("check", 35 * SECOND, check).run().expect("it runs").assert_passed();
}

#[test]
fn messages_are_bounded_and_their_room_returns_when_they_are_lost_or_sent() {
    let simulation =
        tally("fault = [{ at = '9s', for = '45s', partition = 'host2' }]", &[10, 60, 62], |cx| {
            let payload = vec![0; 4 << 20];
            (0..4).for_each(|_| cx.send("host1", &payload).unwrap());
            assert!(matches!(cx.send("host1", [0; 1_025]), Err(uwasa::Error::Busy(_))));
        });
    ends_with(simulation, |it| assert_eq!(it.bytes, 32 << 20));
}

#[test]
fn broadcasts_are_bounded_and_a_leave_first_sends_them() {
    let flood = tally("", &[97, 99], |cx| {
        let accepted = (0..5_000).filter(|_| cx.broadcast("e", [0; 400]).is_ok()).count();
        assert!(accepted == 4_096 || (512..600).contains(&accepted), "{accepted}");
    });
    flood.run().unwrap().assert_passed();
    let simulation = tally("work = [{ at = '11s', leave = 'host2' }]", &[10], |cx| {
        (0..200).for_each(|it| cx.broadcast("e", [it; 400]).unwrap());
    });
    ends_with(simulation, |it| assert_eq!(it.events, 200));
}

#[test]
fn an_unnoticed_restart_is_told_but_no_return_or_change_of_tags() {
    let faults = "fault = [{ at = '5s', restart = 'host3', every = '1s' }, { at = '10s', for = '30s', partition = 'host4' }]";
    let simulation = tally(faults, &[7], |cx| cx.set_tags([("a", "b")]).unwrap());
    ends_with(simulation.announce_restarts(), |it| assert_eq!(it.restarted, ["host3"]));
}

#[test]
fn faults_step_the_wall_clock_both_ways() {
    let faults = "fault = [{ at = '10s', for = '10s', wall_clock = 'host2', offset = '-1h' },
        { at = '30s', clock = { nodes = 'host2', jump = '1m' } }]";
    let simulation = tally(faults, &[5, 15, 25, 35], |cx| {
        let seconds = cx.wall_clock().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
        assert!([5, 15 - 3_600, 25, 95].contains(&(seconds.cast_signed() - 1_893_456_000)));
        cx.send("host1", "x").unwrap();
    });
    ends_with(simulation, |it| assert_eq!(it.bytes, 4));
}

/// A value that is broadcast once.
struct Setting {
    value: Vec<u8>,
    stores: bool,
    asks: bool,
}

impl Application for Setting {
    fn on_start(&mut self, cx: &mut Context<'_>) {
        self.value = cx.stored().into();
        self.on_timer(0, cx);
    }

    fn on_timer(&mut self, _: u64, cx: &mut Context<'_>) {
        if self.asks && self.value.is_empty() {
            cx.members().iter().for_each(|it| _ = cx.send(it.name(), ""));
            cx.set_timer(0, 2 * SECOND);
        }
    }

    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        if let Event::User { payload, .. } | Event::Message { payload, .. } = event
            && !payload.is_empty()
        {
            self.value.clone_from(payload);
            self.stores.then(|| cx.store(payload));
        } else if let Event::Message { from, .. } = event
            && !self.value.is_empty()
        {
            _ = cx.send(from, &self.value);
        }
    }
}

fn setting(scenario: &str, stores: bool, asks: bool) -> Simulation<Setting> {
    Simulation::new(scenario, move |_| Setting { value: Vec::new(), stores, asks }).eventually(
        "all have it",
        40 * SECOND,
        |cluster| {
            cluster
                .nodes()
                .find(|it| it.1.value != b"v1")
                .map_or(Ok(()), |it| Err(format!("{} lacks it", it.0)))
        },
    )
}

#[test]
fn a_shrunk_scenario_shows_its_cause_and_passes_once_the_bug_is_fixed() {
    let four = scenario("work = [{ at = '3s', event = 'set', payload = 'v1' }]");
    // Two members get no newcomer.
    let two = four.replace("nodes = 4", "nodes = 2");
    for (simulation, cause) in [
        (setting(&two, false, false), "stops"),
        (setting(&two, true, false).lose_disks(), "loses its disk"),
        (setting(&four, true, false), "[[node]]"),
    ] {
        let outcome = simulation.swarm(20).unwrap();
        let text = outcome.to_string();
        assert!(
            text.contains(cause) && text.contains("starts") && !text.contains("bytes per node"),
            "{text}"
        );
        setting(&outcome.violation().unwrap().scenario, true, true).run().unwrap().assert_passed();
    }
}

#[test]
fn a_stranger_runs_no_application() {
    let text = scenario(
        "fault = [{ at = '5s', crash = 'host4' }]\nnode = [{ name = 'x', takes = 'host4', peers = 1, at = '40s' }]",
    );
    let simulation = Simulation::new(text, |name| {
        assert!(name.starts_with("host"));
        Tally::default()
    });
    ends_with(simulation, |_| ());
}

#[test]
fn changes_of_single_tags_add_up_within_a_callback_and_across_callbacks() {
    struct Tagger;
    impl Application for Tagger {
        fn on_start(&mut self, cx: &mut Context<'_>) {
            cx.set_tag("a", "1").expect("short");
            cx.set_tag("b", "1").expect("short");
            cx.set_timer(0, SECOND);
        }

        fn on_timer(&mut self, timer: u64, cx: &mut Context<'_>) {
            if timer == 0 {
                cx.remove_tag("a");
                cx.set_tag("c", "x".repeat(300)).expect("it fits");
                cx.set_tag("d", "x".repeat(300)).expect_err("it does not fit beside c");
                return cx.set_timer(1, 40 * SECOND);
            }
            for member in cx.members() {
                assert_eq!(Vec::from_iter(member.tags().map(|it| it.0)), ["_boot", "b", "c"]);
            }
        }
    }
    Simulation::new(scenario(""), |_| Tagger).announce_restarts().run().unwrap().assert_passed();
}
