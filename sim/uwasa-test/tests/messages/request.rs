//! The request with its answer and timeout that docs/embedding/README.md shows.

use std::time::Duration;
use uwasa::{Application, Context, Event};

const ASK: u8 = 0;
const ANSWER: u8 = 1;

#[derive(Default)]
struct Client {
    /// The ID of the open request. It is random, so that an answer to an earlier process does not match.
    id: [u8; 8],
    answer: Option<Vec<u8>>,
}

impl Application for Client {
    fn on_start(&mut self, cx: &mut Context<'_>) {
        self.id = cx.random().to_be_bytes();
        self.on_timer(0, cx);
    }

    fn on_timer(&mut self, timer: u64, cx: &mut Context<'_>) {
        // If `db1` has not joined yet, or its queue is full, the next timeout tries again.
        _ = cx.send("db1", [&[ASK][..], &self.id].concat());
        cx.set_timer(timer, Duration::from_millis(500));
    }

    fn on_event(&mut self, event: &Event, cx: &mut Context<'_>) {
        let Event::Message { from, payload, .. } = event else { return };
        match payload.split_first() {
            Some((&ASK, id)) => _ = cx.send(from, [&[ANSWER], id, b"42"].concat()),
            Some((&ANSWER, rest)) if rest.starts_with(&self.id) => {
                self.answer = Some(rest[8..].to_vec());
                cx.cancel_timer(0);
            }
            _ => {}
        }
    }
}

#[test]
fn the_manual_shows_this_application() {
    let code = include_str!("request.rs").split_once("\n\n").unwrap().1;
    let code = code.split_once("\n#[test]").unwrap().0;
    assert!(include_str!("../../../../docs/embedding/README.md").contains(code));
}

#[test]
fn each_member_gets_its_answer_although_datagrams_are_lost() {
    let scenario = "title = 't'\nduration = '30s'\nnodes = ['db1', 'a', 'b']\nnetwork.loss = 0.1";
    let check = |cluster: &uwasa_test::Cluster<'_, Client>| {
        let without = cluster.nodes().find(|it| it.1.answer.as_deref() != Some(b"42"));
        without.map_or(Ok(()), |it| Err(format!("{} has no answer", it.0)))
    };
    let simulation = uwasa_test::Simulation::new(scenario, |_| Client::default());
    simulation
        .eventually("answered", Duration::from_secs(10), check)
        .run()
        .unwrap()
        .assert_passed();
}
