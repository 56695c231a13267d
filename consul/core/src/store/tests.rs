//! Locks, sessions, transactions and registrations, as clients see them.

use proptest::prelude::*;

use super::*;
use crate::entry::{
    CRITICAL, Change, Check, Deregistration, KeyTest, Node, Operation, Registration, Service,
};

const SECOND: u64 = 1_000_000_000;

/// A store and the log that it follows.
#[derive(Default)]
struct Log {
    store: Store,
    index: u64,
    now: u64,
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

fn set(value: &str) -> KeyChange {
    KeyChange::Set { value: bytes(value), flags: 0 }
}

fn acquire(value: &str, session: u128) -> KeyChange {
    KeyChange::Acquire { value: bytes(value), flags: 0, session: id(session) }
}

fn release(value: &str, session: u128) -> KeyChange {
    KeyChange::Release { value: bytes(value), flags: 0, session: id(session) }
}

fn check(id: &str, status: &str, service_id: &str) -> Check {
    let (id, status, service_id) = (id.into(), status.into(), service_id.into());
    Check { id, status, service_id, ..Check::default() }
}

fn host(name: &str) -> Registration {
    let node = Node { name: name.into(), address: "10.0.0.1".into(), ..Node::default() };
    Registration { node, ..Registration::default() }
}

impl Log {
    /// A store with a node `a` that has a service `web` and the passing checks `alive` and `web`.
    fn with_host() -> Self {
        let mut log = Self::default();
        let service = Service { id: "web".into(), name: "web".into(), ..Service::default() };
        let checks = vec![check("alive", "passing", ""), check("web", "passing", "web")];
        let all = Registration { service: Some(service), checks, ..host("a") };
        assert_eq!(log.change(Change::Register(all)), Ok(true));
        log
    }

    fn apply(&mut self, change: Change) -> Applied {
        self.index += 1;
        self.store.apply(self.index, &Entry { at: self.now, change })
    }

    fn change(&mut self, change: Change) -> Result<bool, ApplyError> {
        match self.apply(change) {
            Applied::Change(result) => result,
            Applied::Transaction(_) => panic!("no transaction was asked for"),
        }
    }

    fn key(&mut self, key: &str, change: KeyChange) -> Result<bool, ApplyError> {
        self.change(Change::Key { key: bytes(key), change })
    }

    fn session(&mut self, session: u128, checks: &[&str], delay: u64) -> Result<bool, ApplyError> {
        self.change(Change::CreateSession(Session {
            id: id(session),
            name: String::new(),
            node: "A".into(),
            lock_delay: delay,
            behavior: if session.is_multiple_of(2) { Behavior::Delete } else { Behavior::Release },
            ttl: String::new(),
            node_checks: checks.iter().map(|&check| check.to_owned()).collect(),
            service_checks: Vec::new(),
            old_checks: Vec::new(),
        }))
    }

    fn holder(&self, key: &str) -> Option<Uuid> {
        self.store.keys().get(key.as_bytes()).and_then(|row| row.session)
    }

    fn value(&self, key: &str) -> Option<&[u8]> {
        self.store.keys().get(key.as_bytes()).map(|row| &row.value[..])
    }
}

#[test]
fn one_session_at_a_time_holds_a_key_and_anybody_may_write_it() {
    let mut log = Log::with_host();
    assert_eq!((log.session(1, &[], 0), log.session(3, &[], 0)), (Ok(true), Ok(true)));
    assert_eq!(log.key("l", acquire("1", 1)), Ok(true));
    assert_eq!(log.key("l", acquire("2", 3)), Ok(false));
    assert_eq!(log.key("l", acquire("3", 1)), Ok(true));
    assert_eq!(log.key("l", release("4", 3)), Ok(false));
    assert_eq!(log.key("l", set("5")), Ok(true));
    let row = log.store.keys().get(b"l").cloned().expect("it is there");
    assert_eq!((row.session, row.lock_index), (Some(id(1)), 1), "locks are advice, and stay");
    assert_eq!(log.key("l", release("6", 1)), Ok(true));
    assert_eq!(log.key("l", release("7", 1)), Ok(false));
    assert_eq!(log.value("l"), Some(&b"6"[..]));
    assert_eq!(log.key("l", acquire("8", 3)), Ok(true));
    assert_eq!(log.store.keys().get(b"l").map(|row| row.lock_index), Some(2));
    assert_eq!(log.key("l", acquire("9", 5)), Err(ApplyError::NoSession(id(5))));
}

#[test]
fn an_ended_session_lets_go_and_its_keys_rest() {
    let mut log = Log::with_host();
    for session in [1, 2, 3] {
        assert_eq!(log.session(session, &[], 15 * SECOND), Ok(true));
    }
    assert_eq!(
        (log.key("kept", acquire("v", 1)), log.key("gone", acquire("v", 2))),
        (Ok(true), Ok(true))
    );
    for session in [1, 2, 2] {
        assert_eq!(log.change(Change::DestroySession(id(session))), Ok(true));
    }
    assert_eq!(
        (log.value("kept"), log.holder("kept"), log.value("gone")),
        (Some(&b"v"[..]), None, None)
    );
    log.now = 15 * SECOND - 1;
    assert_eq!(
        (log.key("kept", acquire("w", 3)), log.key("gone", acquire("w", 3))),
        (Ok(false), Ok(false))
    );
    assert_eq!(log.key("kept", set("w")), Ok(true), "plain writes go on");
    log.now = 15 * SECOND;
    assert_eq!(
        (log.key("kept", acquire("w", 3)), log.key("gone", acquire("w", 3))),
        (Ok(true), Ok(true))
    );
}

#[test]
fn a_session_ends_with_its_checks_and_with_its_node() {
    let mut log = Log::with_host();
    assert_eq!(log.session(1, &["nocheck"], 0), Err(ApplyError::NoCheck("nocheck".into())));
    for (session, checks) in [(1, &["alive", "web"][..]), (3, &["alive"]), (5, &[])] {
        assert_eq!(log.session(session, checks, 0), Ok(true));
    }
    let say = |status| Registration { checks: vec![check("web", status, "web")], ..host("a") };
    assert_eq!(log.change(Change::Register(say("warning"))), Ok(true));
    assert_eq!(log.store.sessions().all().count(), 3);
    assert_eq!(log.change(Change::Register(say(CRITICAL))), Ok(true));
    assert_eq!(log.store.sessions().all().count(), 2);
    assert_eq!(log.session(1, &["web"], 0), Err(ApplyError::CriticalCheck("web".into())));
    let alive = Some("alive".into());
    let gone = Deregistration { node: "a".into(), check_id: alive, ..Deregistration::default() };
    assert_eq!(log.change(Change::Deregister(gone)), Ok(true));
    assert_eq!(log.store.sessions().all().count(), 1);
    let gone = Deregistration { node: "A".into(), ..Deregistration::default() };
    assert_eq!(log.change(Change::Deregister(gone)), Ok(true));
    assert_eq!(log.store.sessions().all().count(), 0);
    assert_eq!(log.store.services().all().count() + log.store.checks().all().count(), 0);
    assert_eq!(log.session(1, &[], 0), Err(ApplyError::NoNode));
}

#[test]
fn a_transaction_takes_place_as_a_whole_or_not_at_all() {
    let mut log = Log::default();
    let write = |key, value| Operation::Key { key: bytes(key), change: set(value) };
    let read = |key| Operation::Test { key: bytes(key), test: KeyTest::Read };
    let done = log.apply(Change::Transaction(vec![write("x", "1"), read("x"), write("y", "2")]));
    let Applied::Transaction(Ok(rows)) = done else { panic!("{done:?}") };
    assert_eq!(rows.len(), 3);
    let Found::Key(key, row, true) = &rows[1] else { panic!("{rows:?}") };
    assert_eq!((&key[..], &row.value[..]), (&b"x"[..], &b"1"[..]), "a step sees those before it");
    let failed = log.apply(Change::Transaction(vec![write("x", "3"), read("no"), write("", "4")]));
    let why = vec![(1, ApplyError::Missing(bytes("no"))), (2, ApplyError::NoKey)];
    assert_eq!(failed, Applied::Transaction(Err(why)));
    assert_eq!(log.value("x"), Some(&b"1"[..]));
}

#[test]
fn a_refused_registration_leaves_nothing_behind() {
    let mut log = Log::default();
    let wrong = Registration { checks: vec![check("c", "passing", "nosuch")], ..host("b") };
    assert_eq!(log.change(Change::Register(wrong)), Err(ApplyError::NoService("b".into())));
    assert_eq!(log.store.nodes().all().count(), 0);
}

/// A killed server replays such a log before it answers. Copying all changed topics for each entry would take minutes.
#[test]
fn a_long_log_is_read_in_steps_of_equal_length() {
    let mut log = Log::default();
    for number in 0..20_000 {
        assert_eq!(log.change(Change::Register(host(&format!("host{number}")))), Ok(true));
        let steps = vec![Operation::Key { key: bytes(&number.to_string()), change: set("1") }];
        assert!(matches!(log.apply(Change::Transaction(steps)), Applied::Transaction(Ok(_))));
    }
    assert_eq!((log.store.nodes().all().count(), log.store.keys().len()), (20_000, 20_000));
    assert!(log.store.take_changed().len() >= 40_000);
}

#[test]
fn the_same_registration_again_moves_no_index() {
    let mut log = Log::with_host();
    let indexes = |store: &Store| {
        (
            store.nodes().index(),
            store.services().index(),
            store.checks().index(),
            store.services().index_of("WEB"),
        )
    };
    let before = indexes(&log.store);
    let again = Registration { checks: vec![check("web", "passing", "web")], ..host("a") };
    assert_eq!(log.change(Change::Register(again.clone())), Ok(true));
    assert_eq!(indexes(&log.store), before);
    let other = Registration { checks: vec![check("web", CRITICAL, "web")], ..again };
    assert_eq!(log.change(Change::Register(other)), Ok(true));
    assert_eq!(
        log.store.services().index_of("web"),
        log.index,
        "who asks for instances hears of their checks"
    );
    assert_eq!(log.store.services().index(), before.1);
}

#[test]
fn a_node_that_comes_back_under_another_name_leaves_the_old_one() {
    let mut log = Log::default();
    let named = |name: &str| {
        let Registration { node, .. } = host(name);
        Registration { node: Node { id: "1".into(), ..node }, ..Registration::default() }
    };
    assert_eq!(log.change(Change::Register(named("old"))), Ok(true));
    assert_eq!(log.change(Change::Register(named("new"))), Ok(true));
    let rows: Vec<_> =
        log.store.nodes().all().map(|row| (&*row.node.name, row.create_index)).collect();
    assert_eq!(rows, [("new", 1)]);
}

fn any_change() -> impl Strategy<Value = Change> {
    let key = prop::sample::select(vec!["a", "a/", "a/b", "b"]);
    let session = prop::sample::select(vec![1_u128, 2, 3]);
    let value = prop::sample::select(vec!["", "x"]);
    let change =
        (0..8, value, session, 0..40_u64).prop_map(|(kind, value, session, index)| match kind {
            0 | 1 => set(value),
            2 => KeyChange::SetIf { value: bytes(value), flags: 1, index },
            3 | 4 => acquire(value, session),
            5 => release(value, session),
            6 => KeyChange::DeleteIf { index },
            _ => KeyChange::DeleteAll,
        });
    let session = prop::sample::select(vec![1_u128, 2, 3]);
    prop_oneof![
        8 => (key, change).prop_map(|(key, change)| Change::Key { key: bytes(key), change }),
        1 => session.prop_map(|session| Change::DestroySession(id(session))),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn indexes_never_fall_and_locks_belong_to_living_sessions(changes in prop::collection::vec(any_change(), 1..40)) {
        let mut log = Log::with_host();
        for session in [1, 2, 3] {
            prop_assert_eq!(log.session(session, &[], SECOND), Ok(true));
        }
        let mut before = [0; 4];
        for change in changes {
            let old: Vec<(Bytes, Row)> =
                log.store.keys().all(b"").map(|(key, row)| (key.clone(), row.clone())).collect();
            // A change that fails or has no effect still takes a log index.
            let _applied = log.apply(change);
            let keys = log.store.keys();
            let indexes = [keys.index_of(b"a"), keys.index_of(b"a/b"), keys.index_of_all(b"a"), keys.index_of_all(b"")];
            prop_assert!(indexes.iter().zip(before).all(|(new, old)| *new >= old), "{indexes:?} after {before:?}");
            before = indexes;
            let new: Vec<(Bytes, Row)> = keys.all(b"").map(|(key, row)| (key.clone(), row.clone())).collect();
            prop_assert_eq!(old != new, keys.index_of_all(b"") == log.index, "whoever waits for everything wakes");
            for (key, row) in &new {
                let held = row.session.is_none_or(|session| keys.held_by(session).contains(key));
                prop_assert!(held && row.session.is_none_or(|id| log.store.sessions().get(id).is_some()));
            }
        }
    }
}

#[test]
fn the_index_of_a_prefix_never_falls_when_tombstones_are_dropped() {
    let mut log = Log::default();
    for number in 0..66_000 {
        assert_eq!(log.key(&format!("many/{number}"), set("")), Ok(true));
    }
    assert_eq!(log.key("many/", KeyChange::DeleteAll), Ok(true));
    assert_eq!(log.key("other", set("")), Ok(true));
    let index_of = |prefix: &str| log.store.keys().index_of_all(prefix.as_bytes());
    assert_eq!(["many/0", "many/9999", "o"].map(index_of), [66_001, 66_001, 66_002]);
}

#[test]
fn changes_that_nobody_takes_do_not_pile_up() {
    let mut log = Log::default();
    for number in 0..500 {
        let name = number.to_string();
        let service = Some(Service { id: name.clone(), name, ..Service::default() });
        assert_eq!(log.change(Change::Register(Registration { service, ..host("a") })), Ok(true));
    }
    for round in 0..400 {
        let checks = vec![check("alive", ["passing", CRITICAL][round % 2], "")];
        assert_eq!(log.change(Change::Register(Registration { checks, ..host("a") })), Ok(true));
    }
    let changed = log.store.take_changed();
    assert!(changed.len() < 2 * CHANGES_DEDUP_MIN, "{}", changed.len());
    assert!(changed.contains(&Watched::Rows(Topic::Nodes)), "the oldest change is still there");
}

#[test]
fn many_checks_of_a_node_in_one_entry_touch_its_services_once() {
    let mut log = Log::with_host();
    log.store.take_changed();
    let checks = (0..100).map(|number| check(&number.to_string(), "passing", "")).collect();
    assert_eq!(log.change(Change::Register(Registration { checks, ..host("a") })), Ok(true));
    let web = Watched::Rows(Topic::Service("web".into()));
    assert_eq!(log.store.take_changed().iter().filter(|topic| **topic == web).count(), 1);
}
