//! Restores through the log.

use super::*;
use crate::entry::{Change, Entry, KeyChange, Node, Registration, Session};
use crate::mutant::Planted;
use crate::raft::{self, Content};
use crate::store::Topic;
use crate::store::{Applied, Chunks};

const ID: Uuid = Uuid::from_u128(1);

fn apply(store: &mut Store, entry: Vec<u8>) -> Result<bool, ApplyError> {
    match raft::apply(store, store.index() + 1, &Content::Entry(entry.into()), Planted::default()) {
        Some(Applied::Change(done)) => done,
        other => panic!("{other:?}"),
    }
}

fn change(store: &mut Store, at: u64, change: Change) -> Result<bool, ApplyError> {
    let mut bytes = Vec::new();
    Entry { at, change }.encode(&mut bytes);
    apply(store, bytes)
}

fn set(store: &mut Store, key: &str, value: &[u8]) {
    let (key, value) = (Bytes::from(key.to_owned()), Bytes::copy_from_slice(value));
    change(store, store.at(), Change::Key { key, change: KeyChange::Set { value, flags: 0 } })
        .unwrap();
}

fn step(store: &mut Store, step: &Step) -> Result<bool, ApplyError> {
    apply(store, step.encode(store.at()))
}

/// The steps that restore a backup of this store.
fn steps(store: &Store) -> Vec<Step> {
    let (mut bytes, mut steps) = (Vec::new(), vec![Step::Begin(ID)]);
    Backup::of(store).write(&mut bytes).unwrap();
    let mut sink = |chunk: Snapshot| {
        steps.push(Step::Chunk(ID, steps.len() as u64 - 1, chunk.encode().into()));
        true
    };
    read_backup(&bytes[..], &mut sink).unwrap();
    steps.push(Step::Commit(ID, steps.len() as u64 - 1));
    steps
}

fn restore(store: &mut Store, backup: &Store) {
    steps(backup).iter().for_each(|next| assert_eq!(step(store, next), Ok(true)));
}

fn large() -> Store {
    let mut store = Store::default();
    (0..40).for_each(|key| set(&mut store, &format!("k{key}"), &[key; 100_000]));
    store
}

#[test]
fn a_restore_allocates_no_second_copy_of_an_unchanged_value() {
    let (backup, mut store) = (large(), large());
    set(&mut store, "k1", &[9; 100_000]);
    let before = store.clone();
    restore(&mut store, &backup);
    let value = |store: &Store, key: &[u8]| store.keys().get(key).unwrap().value.clone();
    assert_eq!(value(&store, b"k0").as_ptr(), value(&before, b"k0").as_ptr());
    assert!(store.keys().all(b"").eq(backup.keys().all(b"")));
}

#[test]
fn a_tree_that_is_too_large_for_a_view_is_not_collected() {
    let (store, subject) = (large(), crate::store::delta::Subject::Tree(Bytes::new()));
    let within = |bytes| store.delta_within(&subject, None, crate::acl::Authorizer::open(), bytes);
    let length = within(usize::MAX).unwrap().encode().len();
    assert!(within(length).is_some() && within(length / 2).is_none());
}

#[test]
fn writes_after_a_restore_get_higher_indexes_than_the_backup_also_after_a_snapshot() {
    let (backup, mut store) = (large(), Store::default());
    restore(&mut store, &backup);
    assert!(store.index() < backup.index());
    assert!(store.keys().all(b"").eq(backup.keys().all(b"")));
    let mut store = Snapshot::decode(&Snapshot::of(&store).encode()).unwrap().store(store.index());
    let known = store.topic_index(&Topic::Tree(Bytes::new()));
    set(&mut store, "new", b"");
    assert!(store.keys().index_of(b"new") > known.max(backup.index()));
    assert!(store.is_newer(store.topic_index(&Topic::Tree(Bytes::new())), known));
}

#[test]
fn a_key_that_a_restore_takes_back_ends_a_blocking_query_once() {
    let (mut store, key) = (Store::default(), Topic::Key(Bytes::from_static(b"a")));
    set(&mut store, "a", b"old");
    let backup = store.clone();
    set(&mut store, "a", b"new");
    let known = store.topic_index(&key);
    restore(&mut store, &backup);
    assert!(store.is_newer(store.topic_index(&key), known));
    assert!(!store.is_newer(store.topic_index(&key), store.topic_index(&key)));
}

#[test]
fn a_restore_brings_no_lock_delay_back() {
    let (mut backup, key) = (Store::default(), Bytes::from_static(b"lock"));
    let node = Node { name: "n".to_owned(), address: "a".to_owned(), ..Node::default() };
    let session =
        Session { id: ID, node: "n".to_owned(), lock_delay: SECOND, ..Session::default() };
    let acquire = KeyChange::Acquire { value: Bytes::new(), flags: 0, session: ID };
    for next in [
        Change::Register(Registration { node, ..Registration::default() }),
        Change::CreateSession(session),
        Change::Key { key: key.clone(), change: acquire },
        Change::DestroySession(ID),
    ] {
        assert_eq!(change(&mut backup, 100 * SECOND, next), Ok(true));
    }
    let mut store = Store::default();
    restore(&mut store, &backup);
    assert!(backup.sessions().has_lock_delay(&key, 0) && !store.sessions().has_lock_delay(&key, 0));
}

#[test]
fn steps_may_be_repeated_and_snapshots_taken_between_any_two() {
    let (backup, mut store) = (large(), Store::default());
    set(&mut store, "before", b"");
    let steps = steps(&backup);
    assert!(steps.len() > 4);
    for next in &steps {
        assert!(store.keys().get(b"before").is_some(), "nothing changes before the commit");
        assert_eq!((step(&mut store, next), step(&mut store, next)), (Ok(true), Ok(true)));
        let mut chunks = Chunks::new(store.clone());
        let mut sent = chunks.next().unwrap();
        chunks.for_each(|chunk| sent.join(chunk));
        assert!(sent == Snapshot::of(&store));
        store = Snapshot::read(&sent.encode()[..]).unwrap().store(store.index());
    }
    assert!(store.keys().all(b"").eq(backup.keys().all(b"")));
}

#[test]
fn an_incomplete_restore_changes_nothing() {
    let steps = steps(&large());
    let (commit, chunks) = steps.split_last().unwrap();
    let endings: [&dyn Fn(&mut Store); 3] = [
        &|store| drop(step(store, &Step::Abort(ID))),
        &|store| drop(step(store, &Step::Begin(Uuid::nil()))),
        &|store| drop(change(store, ABANDONED + 1, Change::DeleteQuery(ID))),
    ];
    for end in endings {
        let mut store = Store::default();
        chunks[..2].iter().for_each(|next| drop(step(&mut store, next)));
        assert_eq!(step(&mut store, &chunks[3]), Err(superseded()));
        assert_eq!(step(&mut store, commit), Err(superseded()));
        end(&mut store);
        assert_eq!(step(&mut store, &chunks[2]), Err(superseded()));
        assert!(store.keys().is_empty());
    }
}

#[test]
fn a_length_in_a_backup_allocates_no_more_than_a_row() {
    let head = b"\x01\x81\xa4keys\x91\x92\xc6\xff\xff\xff\xff";
    let endless = std::io::Read::chain(&head[..], std::io::repeat(0));
    let error = read_backup(endless, &mut |_| true).unwrap_err().to_string();
    assert!(error.contains("a row is larger than"), "{error}");
    assert!(read_backup(&b"\x01\x80"[..], &mut |_| true).is_err(), "no tables are no empty tables");
}
