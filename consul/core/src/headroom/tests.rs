//! Refusals, and what a process gives up before them.

use std::sync::{Arc, Mutex};

use super::*;

/// The mebibytes of a process, by what it takes to free them.
#[derive(Default)]
struct Pages {
    needed: u64,
    cached: u64,
    free: u64,
    measurements: u32,
    drops: u32,
}

impl Process for Arc<Mutex<Pages>> {
    fn used(&self) -> u64 {
        let mut pages = self.lock().unwrap();
        pages.measurements += 1;
        (pages.needed + pages.cached + pages.free) << 20
    }

    fn release_free_pages(&self) {
        self.lock().unwrap().free = 0;
    }

    fn drop_caches(&self) {
        let mut pages = self.lock().unwrap();
        pages.free += std::mem::take(&mut pages.cached);
        pages.drops += 1;
    }
}

fn process(mebibytes: u64, pages: Pages) -> (Headroom, Arc<Mutex<Pages>>) {
    let pages = Arc::new(Mutex::new(pages));
    (Headroom::new(mebibytes << 20, mebibytes << 20, Box::new(Arc::clone(&pages))), pages)
}

pub(crate) fn nearly_full() -> Headroom {
    process(100, Pages { needed: 99, ..Pages::default() }).0
}

#[test]
fn a_length_that_can_never_fit_is_known_without_a_measurement() {
    let (headroom, pages) = process(100, Pages::default());
    assert_eq!([75, 76].map(|it| headroom.could_hold(it << 20)), [Ok(()), Err(NoMemory)]);
    assert_eq!(pages.lock().unwrap().measurements, 0);
}

#[test]
fn only_a_large_buffer_is_refused_and_only_if_it_would_use_the_reserve() {
    let (headroom, pages) = process(1_024, Pages { needed: 876, ..Pages::default() });
    let mut buffer = vec![0; LARGE_BYTES - 1];
    assert_eq!(headroom.reserve(&mut buffer, 1), Ok(()));
    assert_eq!((buffer.capacity(), pages.lock().unwrap().measurements), (LARGE_BYTES, 0));
    assert_eq!(headroom.reserve(&mut Vec::new(), 20 << 20), Ok(()));
    assert_eq!(headroom.reserve(&mut Vec::new(), 21 << 20), Err(NoMemory));
}

#[test]
fn a_small_agent_also_checks_smaller_buffers_which_may_use_half_of_its_reserve() {
    let (headroom, pages) = process(96, Pages { needed: 80, ..Pages::default() });
    assert_eq!([4, 5].map(|it| headroom.admit(it << 20)), [Ok(()), Err(NoMemory)]);
    pages.lock().unwrap().needed = 95;
    assert_eq!(headroom.admit(1 << 20), Ok(()));
}

#[test]
fn uploads_leave_the_whole_reserve_free() {
    let admits = |needed| process(100, Pages { needed, ..Pages::default() }).0.admit_upload();
    assert_eq!([75, 76].map(admits), [Ok(()), Err(NoMemory)]);
}

#[test]
fn a_configured_memory_below_the_real_limit_refuses_only_large_buffers() {
    let pages = Arc::new(Mutex::new(Pages { needed: 80, ..Pages::default() }));
    let headroom = Headroom::new(64 << 20, 256 << 20, Box::new(pages));
    assert_eq!([8, 9].map(|it| headroom.admit(it << 20)), [Ok(()), Err(NoMemory)]);
}

#[test]
fn free_pages_go_before_caches_and_both_before_a_read_is_refused() {
    let (headroom, pages) =
        process(100, Pages { needed: 20, cached: 20, free: 30, ..Pages::default() });
    let outcome =
        |mebibytes: usize| (headroom.admit(mebibytes << 20), pages.lock().unwrap().cached);
    assert_eq!(outcome(30), (Ok(()), 20));
    assert_eq!(outcome(80), (Err(NoMemory), 20));
    assert_eq!(outcome(50), (Ok(()), 0));
    assert_eq!(outcome(60), (Err(NoMemory), 0));
}

#[test]
fn small_messages_make_room_but_not_again_and_again_in_vain() {
    let (headroom, pages) = process(100, Pages { needed: 70, cached: 10, ..Pages::default() });
    let drops_at = |needed| {
        pages.lock().unwrap().needed = needed;
        for _ in 0..1_000 {
            headroom.note_received(4 << 10);
        }
        pages.lock().unwrap().drops
    };
    assert_eq!([70, 74, 80, 82, 84].map(drops_at), [1, 1, 2, 2, 3]);
}
