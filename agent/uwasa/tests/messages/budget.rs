//! The order in which senders get room in the queues.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use uwasa_app::Error;
use uwasa_app::budget::Budget;

const MIB: usize = 1 << 20;

fn poll<T>(future: Pin<&mut impl Future<Output = Result<T, Error>>>) -> Option<T> {
    let Poll::Ready(result) = future.poll(&mut Context::from_waker(Waker::noop())) else {
        return None;
    };
    result.ok()
}

fn fill(budget: &Budget, to: &str, len: usize, is_short: bool) -> Vec<impl AsRef<[u8]> + use<>> {
    let payload = vec![0; len];
    std::iter::from_fn(|| budget.charge(to, &payload, is_short).ok()).collect()
}

#[test]
fn later_messages_do_not_take_the_room_that_a_large_one_waits_for() {
    for (len, is_short) in [(MIB / 16, false), (768, true)] {
        let budget = Budget::default();
        let mut queued = fill(&budget, "b", len, is_short);
        let mut large = pin!(budget.charge_in_turn("b", vec![0; 4 * MIB], false));
        let mut freed = 0;
        while poll(large.as_mut()).is_none() {
            assert!(fill(&budget, "b", len, is_short).is_empty());
            freed += queued.pop().unwrap().as_ref().len();
        }
        assert!(freed <= 4 * MIB, "{freed}");
    }
}

#[test]
fn a_short_message_passes_a_long_one_that_waits() {
    let budget = Budget::default();
    let _queued = fill(&budget, "b", MIB, false);
    let mut large = pin!(budget.charge_in_turn("b", vec![0; MIB], false));
    assert!(poll(large.as_mut()).is_none());
    assert_eq!(fill(&budget, "b", 768, true).len(), 1_024);
}

#[test]
fn a_cancelled_call_frees_its_place_and_its_room() {
    let budget = Budget::default();
    let mut queued = fill(&budget, "b", MIB, false);
    let mut calls =
        [4, 1, 1].map(|it| Box::pin(budget.charge_in_turn("b", vec![0; it * MIB], false)));
    assert!(calls.iter_mut().all(|it| poll(it.as_mut()).is_none()));
    let [first, second, mut third] = calls;
    queued.pop();
    drop(first);
    assert!(poll(third.as_mut()).is_none(), "the second has got the room");
    drop(second);
    assert!(poll(third.as_mut()).is_some());
    queued.clear();
    assert!(!budget.is_charged("b"));
}

#[test]
fn the_full_queues_of_dead_members_leave_the_others_a_share() {
    let budget = Budget::default();
    let queues = Vec::from_iter((0..30).map(|it| fill(&budget, &it.to_string(), 4 * MIB, false)));
    let counts = Vec::from_iter(queues.iter().map(Vec::len));
    assert_eq!(counts, [&[4; 4][..], &[1; 16], &[0; 10]].concat());
    assert!(budget.charge("healthy", b"ping", true).is_ok());
}

/// With a look at the whole line for each call, this would take billions of steps.
#[test]
fn a_long_line_of_calls_is_admitted_in_order() {
    let budget = Budget::default();
    let mut queued = fill(&budget, "b", 2_048, false);
    let payload = [0; 2_048];
    let mut calls =
        Vec::from_iter((0..50_000).map(|_| Box::pin(budget.charge_in_turn("b", &payload, false))));
    assert!(calls.iter_mut().all(|it| poll(it.as_mut()).is_none()));
    queued.pop();
    assert!(calls.iter_mut().all(|it| poll(it.as_mut()).is_some()));
}
