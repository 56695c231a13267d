//! A follower that receives snapshots, and the backlog of a replica. Clusters are tested in the simulator.

use core::time::Duration;

use uwasa_core::time::{MILLISECOND, SECOND};

use super::snapshot::OutgoingSnapshot;
use super::*;
use crate::entry::Entry;
use crate::entry::{KeyChange, Peer};

const CLUSTER: ClusterId = 7;
const LEADER: ServerId = 1;
/// The number of keys in the leader's state. They fill more than one chunk.
const KEYS: u64 = 6;

fn servers() -> Membership {
    Membership::voting((1..=3).map(|id| (id, Peer::default())))
}

fn follower() -> Replica {
    let (peer, election) = (Peer::default(), Duration::from_secs(1));
    let settings = Settings { me: 2, peer, cluster: CLUSTER, election, voters_min: 3, kept: 10 };
    let recovered = RecoveredState::new(Some(Snapshot::bootstrap(servers())));
    Replica::open(settings, recovered, [1; 32], Instant::ZERO).unwrap()
}

/// The frames in which the leader sends its state.
fn transfer() -> Vec<Input> {
    let mut store = Store::default();
    for index in 1..=KEYS {
        let change = KeyChange::Set { value: vec![0; 400 << 10].into(), flags: 0 };
        let change = Change::Key { key: format!("k{index}").into(), change };
        let mut bytes = Vec::new();
        Entry { at: 0, change }.encode(&mut bytes);
        raft::apply(&mut store, index, &Content::Entry(bytes.into()), Planted::default());
    }
    let log_id = LogId { index: KEYS, term: 2 };
    let chunks = OutgoingSnapshot::new(store, log_id, 2, servers(), Instant::ZERO).next();
    assert!(chunks.len() > 1 && chunks.last().unwrap().is_last);
    let frames = chunks.into_iter().map(|chunk| Frame::Chunk(Box::new(chunk)).encode(CLUSTER));
    frames.map(|bytes| Input::Peer { from: LEADER, bytes }).collect()
}

/// Completes the writes that the replica has asked for.
fn sync(replica: &mut Replica, now: Instant) {
    for output in replica.take_outputs() {
        if let Output::Store { token: Some(token), .. } = output {
            replica.handle(Input::Stored(token), now);
        }
    }
}

#[test]
fn a_follower_starts_no_election_while_its_disk_stores_a_snapshot() {
    let mut replica = follower();
    replica.handle_all(transfer(), Instant::ZERO);
    let mut now = Instant::ZERO;
    for _ in 0..100 {
        now = now.plus_nanos(100 * MILLISECOND);
        replica.handle(Input::Timeout, now);
        assert!(!replica.is_candidate());
    }
    sync(&mut replica, now);
    assert_eq!(replica.store().index(), KEYS);
    replica.handle(Input::Timeout, now.plus_nanos(2 * SECOND));
    assert!(replica.is_candidate());
}

#[test]
fn a_repeated_transfer_in_the_same_batch_does_not_replace_the_complete_snapshot() {
    let (mut replica, mut inputs) = (follower(), transfer());
    inputs.push(inputs[0].clone());
    replica.handle_all(inputs, Instant::ZERO);
    sync(&mut replica, Instant::ZERO);
    assert_eq!(replica.store().keys().len() as u64, KEYS);
}

#[test]
fn a_follower_has_no_brief_backlog_from_the_first_chunk_of_a_snapshot_until_it_is_installed() {
    let mut replica = follower();
    assert!(replica.has_brief_backlog());
    for chunk in transfer() {
        replica.handle(chunk, Instant::ZERO);
        assert!(!replica.has_brief_backlog());
    }
    sync(&mut replica, Instant::ZERO);
    assert!(replica.has_brief_backlog());
}

#[test]
fn only_a_few_small_changes_of_single_keys_are_a_brief_backlog() {
    let is_brief = |changes: &[KeyChange]| {
        let (peer, election) = (Peer::default(), Duration::from_secs(1));
        let alone = Membership::voting([(1, peer.clone())]);
        let settings =
            Settings { me: 1, peer, cluster: CLUSTER, election, voters_min: 1, kept: 10 };
        let recovered = RecoveredState::new(Some(Snapshot::bootstrap(alone)));
        let mut replica = Replica::open(settings, recovered, [1; 32], Instant::ZERO).unwrap();
        replica.handle(Input::Timeout, Instant::ZERO);
        sync(&mut replica, Instant::ZERO);
        assert!(replica.is_leader());
        for (id, change) in (0..).zip(changes) {
            let change = Change::Key { key: "k".into(), change: change.clone() };
            replica.handle(Input::Ask { id, ask: Ask::Change(change) }, Instant::ZERO);
        }
        replica.has_brief_backlog()
    };
    let set = |bytes| KeyChange::Set { value: vec![0; bytes].into(), flags: 0 };
    assert!(is_brief(&[set(100), KeyChange::Delete]));
    assert!(!is_brief(&[set(100), set(100), set(100)]));
    assert!(!is_brief(&[set(5_000)]));
    assert!(!is_brief(&[set(100), KeyChange::DeleteAll]));
}
