//! Tests of the queue and the budget.

use bytes::Bytes;
use uwasa_core::time::{Instant, SECOND};

use super::queue::{CALLER_JOBS_MAX, TRIAL_AFTER, WAIT_MAX};
use super::*;

const HOST: Caller = Caller::Http(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));
const LINK: Caller = Caller::Link(1);

fn body(mebibytes: usize) -> Bytes {
    vec![0; mebibytes << 20].into()
}

fn queue_of(callers: &[Caller]) -> FairQueue<usize> {
    let mut queue = FairQueue::default();
    for (job, caller) in callers.iter().enumerate() {
        queue.push_read(*caller, job, Instant::ZERO).unwrap();
    }
    queue
}

/// The order in which jobs run, if every trial fails.
fn run(queue: &mut FairQueue<usize>, budget: &Budget, nanos: u64) -> Vec<usize> {
    let next = || {
        let (job, ticket) = queue.pop(budget, Instant::from_nanos(nanos))?;
        ticket.inspect(|ticket| queue.put_back(*ticket, job));
        Some(job)
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn callers_take_turns() {
    let mut queue = queue_of(&[HOST, HOST, HOST, LINK, Caller::Link(2), LINK]);
    assert_eq!(run(&mut queue, &Budget::default(), 0), [0, 3, 4, 1, 5, 2]);
    assert_eq!(queue.waiting(), 0);
}

#[test]
fn neither_a_subscription_nor_a_later_read_outwaits_a_burst() {
    let mut queue = queue_of(&[LINK, LINK, LINK, Caller::Subscriber(1)]);
    queue.push_read(LINK, 4, Instant::from_nanos(SECOND)).unwrap();
    assert_eq!(run(&mut queue, &Budget::default(), SECOND), [4, 3, 0, 1, 2]);
}

#[test]
fn a_shared_body_counts_once_until_its_last_holder_is_done() {
    let (mut budget, shared) = (Budget::default(), body(30));
    for caller in [HOST, HOST, LINK] {
        budget.charge(caller, &shared);
    }
    assert!(budget.has_room(HOST) && budget.is_free(&shared) && !budget.is_free(&body(1)));
    for caller in [HOST, LINK, HOST] {
        assert_eq!(budget.bytes(), shared.len());
        budget.release(caller, &shared);
    }
    assert_eq!(budget.bytes(), 0);
}

#[test]
fn one_huge_body_leaves_room_and_many_leave_it_only_for_small_ones() {
    let mut budget = Budget::default();
    let states = [(); 4].map(|()| {
        budget.charge(HOST, &body(65));
        (budget.has_room(HOST), budget.tolerates(HOST, &body(1)))
    });
    assert_eq!(states, [(true, true), (false, true), (false, true), (false, false)]);
    assert!(budget.tolerates(HOST, b"small"));
}

#[test]
fn reads_without_room_get_one_trial_and_a_new_one_does_not_outwait_the_backlog() {
    let (mut budget, mut queue) = (Budget::default(), queue_of(&[HOST, HOST, HOST, HOST, LINK]));
    let unread = [(); 2].map(|()| budget.charge(HOST, &body(25)));
    queue.push_exempt(HOST, 9);
    assert_eq!(run(&mut queue, &budget, 0), [9, 4]);
    assert_eq!(run(&mut queue, &budget, TRIAL_AFTER), [3, 2, 1, 0]);
    assert!(run(&mut queue, &budget, SECOND).is_empty());
    assert!(queue.is_held_up_by(HOST, &budget) && !queue.is_held_up_by(LINK, &budget));
    assert!(!queue_of(&[]).is_held_up_by(HOST, &budget));
    budget.release(HOST, &unread[0]);
    assert_eq!(run(&mut queue, &budget, SECOND), [3, 0, 2, 1]);
}

#[test]
fn a_full_queue_refuses_only_the_callers_that_fill_it() {
    let mut queue = queue_of(&vec![HOST; CALLER_JOBS_MAX]);
    assert_eq!([HOST, LINK].map(|it| queue.push_read(it, 7, Instant::ZERO)), [Err(7), Ok(())]);
    let mut queue = queue_of(&[2, 3, 4, 5].map(Caller::Link).repeat(CALLER_JOBS_MAX));
    assert_eq!([LINK; 2].map(|it| queue.push_read(it, 7, Instant::ZERO)), [Ok(()), Err(7)]);
    assert!(matches!(Refusal::QueueFull.into(), api::Error::Busy(_)));
}

#[test]
fn reads_expire_and_sooner_after_a_hangup() {
    let mut queue = queue_of(&[HOST, HOST]);
    let expired =
        [0, SECOND, WAIT_MAX].map(|at| queue.expire(Instant::from_nanos(at), |job| *job == 1));
    assert_eq!((expired, queue.waiting()), ([vec![], vec![1], vec![0]], 0));
}

#[test]
fn downloads_take_no_room_from_deltas_and_a_pause_holds_back_none() {
    let (mut budget, subscriber) = (Budget::default(), LINK.of_reply(true));
    [HOST, HOST, LINK, LINK].into_iter().for_each(|it| _ = budget.charge(it, &body(33)));
    assert_eq!(run(&mut queue_of(&[LINK, subscriber]), &budget, 0), [1]);
    assert!(budget.tolerates(subscriber, &body(1)));
    let mut backlog = Backlog::default();
    for (number, is_delta) in [(1, false), (2, true), (3, true)] {
        backlog.push(number, (), is_delta).unwrap();
    }
    assert_eq!(backlog.pop(), Some((2, ())));
    backlog.set_paused(true, Instant::ZERO);
    assert_eq!([backlog.pop(), backlog.pop()], [Some((3, ())), None]);
    assert_eq!(backlog.deadline(), Some(Instant::from_nanos(5 * SECOND)));
    assert_eq!((backlog.review(false).len(), backlog.review(true).len()), (0, 1));
}

#[test]
fn a_small_agent_has_a_smaller_budget() {
    for (mebibytes, is_full) in [(100, true), (512, false)] {
        let mut budget = Budget::within(mebibytes << 20);
        for _ in 0..3 {
            budget.charge(HOST, &body(5));
        }
        assert_eq!(budget.is_full(), is_full);
    }
}
