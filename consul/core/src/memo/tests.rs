use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;
use crate::store::Store;

const BYTES_MAX: usize = CacheSizes::FULL.responses;

fn key(store: &Store, number: u8) -> Key {
    Key::new("test", store.version(&[])).and(&[number])
}

#[test]
fn concurrent_callers_compute_once() {
    let (memo, key) = (Memo::default(), key(&Store::default(), 0));
    let (start, runs) = (Barrier::new(4), AtomicUsize::new(0));
    let compute = || {
        while memo.lock().clock < 4 {
            std::thread::yield_now();
        }
        // Too large to be kept, so only the wait can share it.
        (runs.fetch_add(1, Ordering::Relaxed), BYTES_MAX)
    };
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                start.wait();
                assert_eq!(*memo.get(&key, |_| compute()), 0);
            });
        }
    });
    assert!(memo.lock().entries.is_empty());
}

#[test]
fn memory_is_bounded_and_what_is_used_stays() {
    let (memo, store) = (Memo::default(), Store::default());
    for number in 0..200 {
        memo.get(&key(&store, number), |_| ((), 1 << 20));
        assert!(memo.peek::<()>(&key(&store, 0)).is_some());
        assert!(memo.lock().bytes <= BYTES_MAX);
    }
    for (sweep, left) in [(1, 40..48), (2, 0..1)] {
        memo.expire(Instant::ZERO.plus_nanos(sweep * SWEEP_INTERVAL));
        assert!(left.contains(&memo.lock().entries.len()));
    }
    assert_eq!(memo.lock().bytes, 0);
}

#[test]
fn a_small_memo_keeps_less_and_pressure_empties_it() {
    let (memo, store) = (Memo::new(4 << 20), Store::default());
    for number in 0..20 {
        memo.get(&key(&store, number), |_| ((), 1 << 20));
    }
    assert_eq!(memo.lock().entries.len(), 3);
    memo.clear();
    assert_eq!(memo.lock().bytes, 0);
    assert!(memo.peek::<()>(&key(&store, 19)).is_none());
}
