//! A host that joins right after an event was not there when it was sent, and must not act on it.

use super::*;

fn event(name: &str) -> Command {
    Command::UserEvent { name: name.into(), payload: Bytes::new(), coalesce: false }
}

/// Names of the user events that a node told its application.
fn names(wire: &Wire, node: usize) -> Vec<&str> {
    let told = wire.events.iter().filter(|(to, _)| *to == node);
    told.filter_map(
        |(_, event)| if let Event::User(event) = event { Some(&*event.name) } else { None },
    )
    .collect()
}

/// A host that joins `after` milliseconds after an event, while streams take longer than datagrams.
fn joined_after(after: u64, replay_events: bool) -> Wire {
    // On ticks, as in Go: eager gossip is over before the join.
    let mut wire = cluster(rules::config(Options::lan(), |rules| rules.eager_gossip = false), 3);
    wire.stream_delay = 20 * DELAY;
    // The host already runs, so the age of the event does not rule it out.
    wire.nodes.push(None);
    wire.start(3, 1);
    // Each moment of a gossip interval is somebody's.
    wire.run(Duration::from_millis(7 * after));
    wire.command(0, event("before"));
    wire.run(Duration::from_millis(after));
    wire.command(3, Command::Join { seeds: vec![addr(0)], replay_events });
    wire
}

#[test]
fn who_joins_right_after_an_event_does_not_run_it() {
    let mut wrong = [0, 0];
    for after in (0..300).step_by(3) {
        for holds in [false, true] {
            let mut wire = joined_after(after, false);
            if !holds {
                wire.nodes[3].as_mut().expect("running").serf.is_at_home();
            }
            wire.run(seconds(1));
            wire.command(1, event("after"));
            wire.run(seconds(3));
            wrong[usize::from(holds)] += u32::from(names(&wire, 3) != ["after"]);
        }
    }
    assert!(wrong[0] > 3, "without holding events the scene shows what it is for: {wrong:?}");
    assert_eq!(wrong[1], 0, "of 100 joins");
}

#[test]
fn who_wants_old_events_gets_each_once() {
    for after in 100..140 {
        let mut wire = joined_after(after, true);
        wire.run(seconds(3));
        assert_eq!(names(&wire, 3), ["before"], "{after} ms later");
    }
}

/// The cluster goes on gossiping to a host that was restarted so fast that nobody missed it. Its members tell no ages.
fn restarted(events: usize) -> Wire {
    let mut wire = cluster(rules::config(Options::lan(), |it| it.catch_up_events = false), 3);
    wire.crash(2);
    wire.config = Arc::new(traced(&Options::lan().into()));
    wire.start(2, 2);
    for number in 0..events {
        wire.command(0, event(&format!("e{number}")));
        wire.run(Duration::from_millis(100));
    }
    wire
}

#[test]
fn who_joins_nobody_hears_events_late_but_hears_them() {
    let mut wire = restarted(5);
    assert_eq!(names(&wire, 2), [""; 0], "held");
    assert!(wire.node(2).serf.events.time() > 1, "its own events are later");
    wire.run(seconds(1));
    assert_eq!(names(&wire, 2), ["e0", "e1", "e2", "e3", "e4"]);
}

#[test]
fn who_is_never_answered_hears_events_late_but_hears_them() {
    let mut wire = restarted(5);
    wire.black_hole = true;
    wire.command(2, Command::Join { seeds: vec![addr(8)], replay_events: false });
    wire.run(seconds(9));
    assert_eq!(names(&wire, 2), [""; 0], "held");
    wire.run(seconds(2));
    assert_eq!(names(&wire, 2), ["e0", "e1", "e2", "e3", "e4"]);
    wire.command(0, event("later"));
    wire.run(seconds(2));
    assert_eq!(names(&wire, 2).last(), Some(&"later"), "at once from now on");
}

#[test]
fn a_flood_at_a_newcomer_is_bounded() {
    let mut wire = Wire::new(Options::lan(), 1);
    for ltime in 1..=2_000 {
        let event = crate::msg::serf::UserEventMessage {
            ltime,
            name: "flood",
            payload: None,
            coalesce: false,
            age: None,
        };
        let mut bytes = vec![crate::msg::swim::MessageType::User as u8];
        crate::wire::serf::encode_user_event(&event, &mut bytes);
        wire.input(0, Input::Datagram { from: addr(7), bytes: &bytes });
        wire.input(0, Input::Datagram { from: addr(7), bytes: &bytes });
    }
    assert_eq!(wire.node(0).stats().dropped(DropReason::EventsFull), 2_000 - 512);
    wire.run(seconds(10));
    assert_eq!(wire.user_events(0), 512, "the newest, each once");
}

#[test]
fn a_restarted_seed_does_not_take_its_own_state_for_that_of_its_first_peer() {
    let mut wire = cluster(rules::config(Options::lan(), |_| {}), 3);
    wire.command(1, event("before"));
    wire.run(seconds(5));
    wire.crash(0);
    wire.start(0, 2);
    wire.events.clear();
    // Gossip tells it of a member before it dials its seeds.
    wire.command(1, Command::SetTags(crate::tags::Tags::from_iter([("role", "web")])));
    wire.run(Duration::from_millis(500));
    assert!(wire.nodes[0].as_ref().expect("running").swim.has_peers());
    wire.command(0, Command::Join { seeds: vec![addr(0)], replay_events: false });
    wire.run(seconds(120));
    wire.command(1, event("after"));
    wire.run(seconds(3));
    assert_eq!(names(&wire, 0), ["after"]);
}
