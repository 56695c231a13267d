//! Recovery from torn and damaged files.

use core::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

use super::files::{DIR, numbered, numbers};
use super::wal::{self, WATERMARK, Wal};
use super::*;
use crate::entry::{Change, Entry, KeyChange, Membership, Peer};
use crate::mutant::Planted;
use crate::raft::{RecoveredState, record};
use crate::replica::{Replica, Settings};
use crate::store::{Snapshot, Store};

fn open_wal(dir: &MemoryFiles) -> Result<(Wal, RecoveredState), StorageError> {
    Wal::open(&dir.shared(), Compaction::default(), Planted::default(), &|_| Ok(()))
}

fn inspect(dir: &MemoryFiles) -> Result<RecoveredState, StorageError> {
    Ok(wal::read(dir, Planted::default())?.0.past)
}

fn set(key: &str, value: &[u8]) -> Entry {
    let change = KeyChange::Set { value: Bytes::copy_from_slice(value), flags: 0 };
    Entry { at: 0, change: Change::Key { key: Bytes::from(key.to_owned()), change } }
}

/// The records of a write: term and commit index, then entries of a term with their index and key.
fn records((term, commit): (u64, u64), entries: &[(u64, u64, &str)]) -> Vec<u8> {
    let mut out = Vec::new();
    record::put(&mut out, 0, term, &[&[0xf0][..], &[0; 8], &commit.to_le_bytes()].concat());
    for (index, term, key) in entries {
        let mut bytes = Vec::new();
        set(key, key.as_bytes()).encode(&mut bytes);
        record::put(&mut out, *index, *term, &bytes);
    }
    out
}

/// Writes and commits the key `kINDEX`.
fn put(wal: &mut Wal, index: u64) {
    wal.append(index, &records((1, index), &[(index, 1, &format!("k{index}"))])).unwrap();
}

fn servers(count: u64) -> Membership {
    Membership::voting((1..=count).map(|id| (id, Peer::default())))
}

/// A cluster of so many voters that has just begun.
fn founded(voters: u64) -> (MemoryFiles, Wal) {
    let dir = MemoryFiles::new();
    let (mut wal, _) = open_wal(&dir).unwrap();
    wal.replace(&Snapshot::bootstrap(servers(voters))).unwrap();
    (dir, wal)
}

/// The state as of an entry that [`put`] wrote.
fn snapshot(index: u64) -> Snapshot {
    let mut store = Store::default();
    for index in 2..=index {
        let key = format!("k{index}");
        store.apply(index, &set(&key, key.as_bytes()));
    }
    let mut image = Snapshot::of(&store);
    image.servers = servers(1);
    image
}

/// The keys that a server has applied when it starts. Their values are checked.
fn keys(past: RecoveredState) -> Vec<String> {
    let election = Duration::from_secs(1);
    let settings =
        Settings { me: 1, peer: Peer::default(), cluster: 1, election, voters_min: 1, kept: 0 };
    let replica = Replica::open(settings, past, [0; 32], Instant::ZERO).unwrap();
    let rows = replica.store().keys().all(b"").inspect(|(key, row)| assert_eq!(**key, row.value));
    rows.map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect()
}

fn reopened(dir: &MemoryFiles) -> Vec<String> {
    keys(open_wal(dir).unwrap().1)
}

fn files(dir: &MemoryFiles) -> Vec<(String, Vec<u8>)> {
    let names = dir.list(DIR).unwrap().into_iter().map(|name| format!("{DIR}/{name}"));
    names.map(|name| (name.clone(), dir.written(&name).unwrap())).collect()
}

/// Calls `check` with a directory for each way in which the power can fail during `write`: any beginning of it is there,
/// cut off or followed by zeros, or all but a beginning. Each of them comes with and without prefilled zeros behind it.
fn tear(dir: &MemoryFiles, write: impl FnOnce(), check: impl Fn(&MemoryFiles)) {
    let before = files(dir);
    write();
    let segment = numbered("log-", *numbers(dir, "log-").unwrap().last().unwrap());
    let start =
        before.iter().find(|(path, _)| *path == segment).map_or(0, |(_, bytes)| bytes.len());
    let whole = dir.written(&segment).unwrap();
    for at in start + 1..whole.len() {
        let zeros = |count| vec![0; count];
        let tails = [
            whole[..at].to_vec(),
            [&whole[..at], &zeros(whole.len() - at)].concat(),
            [&whole[..start], &zeros(at - start), &whole[at..]].concat(),
        ];
        let tails = tails.into_iter().filter(|torn| *torn != whole);
        let prefilled = |torn: Vec<u8>| [[&torn[..], &zeros(40)].concat(), torn];
        // A write that ends in zeros is whole as soon as the bytes before those have arrived.
        for torn in tails.flat_map(prefilled).filter(|torn| !torn.starts_with(&whole)) {
            before.iter().for_each(|(path, bytes)| dir.replace(path, bytes).unwrap());
            dir.replace(&segment, &torn).unwrap();
            check(dir);
        }
    }
}

#[test]
fn a_torn_write_is_dropped_and_all_before_it_stays() {
    let (dir, mut wal) = founded(1);
    (2..5).for_each(|index| put(&mut wal, index));
    tear(
        &dir,
        || put(&mut wal, 5),
        |dir| assert_eq!(keys(inspect(dir).unwrap()), ["k2", "k3", "k4"]),
    );
}

#[test]
fn small_writes_do_not_change_the_length_of_their_segment() {
    let (dir, mut wal) = founded(1);
    let length = || dir.read(&numbered("log-", 2)).unwrap().len();
    put(&mut wal, 2);
    let first = length();
    (3..100).for_each(|index| put(&mut wal, index));
    assert_eq!([first, length()], [256 << 10; 2]);
    assert_eq!(reopened(&dir).len(), 98);
}

#[test]
fn restarts_and_snapshots_from_the_leader_leave_no_zeros_in_closed_segments() {
    let (dir, _) = founded(1);
    (2..6).for_each(|index| put(&mut open_wal(&dir).unwrap().0, index));
    let (mut wal, _) = open_wal(&dir).unwrap();
    put(&mut wal, 6);
    wal.replace(&snapshot(9)).unwrap();
    let lengths = numbers(&dir, "log-").unwrap().into_iter();
    let lengths = lengths.map(|number| dir.read(&numbered("log-", number)).unwrap().len());
    assert!((500..1_000).contains(&lengths.sum::<usize>()));
}

#[test]
fn a_disk_without_room_for_the_zeros_still_takes_records() {
    let (dir, mut wal) = founded(1);
    dir.set_capacity(Some(dir.used() + 1_000));
    (2..5).for_each(|index| put(&mut wal, index));
    assert!(dir.read(&numbered("log-", 2)).unwrap().len() < 1_000);
    assert_eq!(reopened(&dir), ["k2", "k3", "k4"]);
}

#[test]
fn a_torn_write_commits_no_entry_that_lost_the_election() {
    let (dir, mut wal) = founded(3);
    put(&mut wal, 2);
    wal.append(3, &records((1, 2), &[(3, 1, "lost"), (4, 1, "lost too")])).unwrap();
    let write = || wal.append(3, &records((2, 4), &[(3, 2, "k3"), (4, 2, "k4")])).unwrap();
    tear(&dir, write, |dir| {
        let keys = keys(inspect(dir).unwrap());
        assert!(keys == ["k2"] || keys == ["k2", "k3"], "{keys:?}");
    });
}

#[test]
fn a_wal_inside_a_torn_value_is_no_later_write() {
    let (dir, mut wal) = founded(1);
    put(&mut wal, 2);
    let (mut bytes, mut write) = (Vec::new(), Vec::new());
    set("copy", &dir.written(&numbered("log-", 2)).unwrap()).encode(&mut bytes);
    record::put(&mut write, 3, 1, &bytes);
    tear(
        &dir,
        || wal.append(3, &write).unwrap(),
        |dir| assert_eq!(keys(inspect(dir).unwrap()), ["k2"]),
    );
}

/// Entries 2 to 30 in a snapshot and three segments.
fn history() -> MemoryFiles {
    let (dir, mut wal) = founded(1);
    for index in 2..=30 {
        wal.is_closing = index % 8 == 0;
        put(&mut wal, index);
        if index == 10 {
            snapshots::write(&dir, &snapshot(10)).unwrap();
        }
    }
    dir
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    #[test]
    fn damage_to_any_range_of_any_file_loses_nothing_in_silence(
        file: prop::sample::Index,
        start: prop::sample::Index,
        length in prop_oneof![1..4_usize, 1..200_usize, Just(1 << 20)],
        kind in 0..4,
        mask in 1..=255_u8,
    ) {
        static FILES: std::sync::LazyLock<Vec<(String, Vec<u8>)>> = std::sync::LazyLock::new(|| {
            files(&history()).into_iter().filter(|(_, bytes)| !bytes.is_empty()).collect()
        });
        let dir = MemoryFiles::new();
        for (at, (path, bytes)) in FILES.iter().enumerate() {
            let mut bytes = bytes.clone();
            if at == file.index(FILES.len()) {
                let start = start.index(bytes.len());
                let range = start..bytes.len().min(start + length);
                match kind {
                    0 => bytes.truncate(start),
                    1 => bytes[range].fill(0),
                    2 => bytes[range].iter_mut().for_each(|byte| *byte ^= mask),
                    _ => continue,
                }
            }
            dir.replace(path, &bytes).unwrap();
        }
        let before = files(&dir);
        match open_wal(&dir) {
            Ok((_, past)) => prop_assert_eq!(keys(past).len(), 29),
            Err(error) => {
                prop_assert!(error.to_string().contains("away and start again"), "{error}");
                prop_assert!(files(&dir) == before, "a refusal changes nothing");
            }
        }
    }
}

#[test]
fn zeros_before_whole_records_are_no_torn_tail_even_without_a_watermark() {
    let dir = history();
    dir.remove(WATERMARK).unwrap();
    let path = numbered("log-", 24);
    let mut bytes = dir.written(&path).unwrap();
    bytes[..512].fill(0);
    dir.replace(&path, &bytes).unwrap();
    let error = open_wal(&dir).err().unwrap().to_string();
    assert!(error.contains("is damaged at byte 0"), "{error}");
}

#[test]
fn salvage_keeps_what_lies_before_the_damage_and_the_damaged_files() {
    let dir = history();
    dir.replace(&numbered("log-", 24), b"").unwrap();
    assert!(open_wal(&dir).is_err());
    wal::salvage(&dir, |past| Ok(past.recover(1, Peer::default()))).unwrap();
    assert_eq!(reopened(&dir).len(), 22);
    assert!(dir.exists(&(numbered("log-", 16) + ".damaged")));
}

#[test]
fn a_slow_snapshot_does_not_delete_a_newer_one_from_the_leader() {
    let (dir, mut wal) = founded(1);
    (2..=5).for_each(|index| put(&mut wal, index));
    wal.replace(&snapshot(20)).unwrap();
    put(&mut wal, 21);
    wal.compact();
    snapshots::write(&dir, &snapshot(5)).unwrap();
    assert_eq!(numbers(&dir, "image-").unwrap(), [20]);
    assert_eq!(numbers(&dir, "log-").unwrap(), [21]);
    assert_eq!(reopened(&dir).len(), 20);
}

#[test]
fn a_damaged_snapshot_does_not_displace_an_older_one_that_is_written_later() {
    let (dir, mut wal) = founded(3);
    (2..=20).for_each(|index| put(&mut wal, index));
    dir.replace(&numbered("image-", 15), b"damaged").unwrap();
    snapshots::write(&dir, &snapshot(10)).unwrap();
    assert_eq!(numbers(&dir, "image-").unwrap(), [10, 15]);
    assert_eq!(reopened(&dir).len(), 19);
}

#[test]
fn a_server_without_its_identity_refuses_before_it_changes_a_file() {
    let (dir, mut wal) = founded(3);
    (2..=5).for_each(|index| put(&mut wal, index));
    let contents = || {
        let names = dir.list(DIR).unwrap().into_iter();
        names.map(|name| (dir.written(&format!("{DIR}/{name}")).unwrap(), name)).collect::<Vec<_>>()
    };
    let before = contents();
    let (peer, mut rng) = (Peer::default(), Rng::from_seed([1; 32]));
    let opened = open(dir.shared(), &peer, Compaction::default(), Planted::default(), &mut rng);
    let error = opened.map(drop).unwrap_err().to_string();
    assert!(error.contains("identity") && error.contains("is missing"), "{error}");
    assert_eq!(contents(), before);
}

/// Entries that were never committed are replaced at older indexes, also when a segment is full just then.
#[test]
fn entries_that_replaced_others_count_after_a_restart() {
    let (dir, mut wal) = founded(3);
    for index in 2..=9 {
        wal.is_closing = index == 6;
        wal.append(index, &records((1, 1), &[(index, 1, &format!("old{index}"))])).unwrap();
    }
    wal.is_closing = true;
    wal.append(3, &records((2, 4), &[(3, 2, "new3"), (4, 2, "new4")])).unwrap();
    assert_eq!(reopened(&dir), ["new3", "new4", "old2"]);
}

#[test]
fn a_closed_segment_that_lost_replacements_is_corrupt() {
    let (dir, mut wal) = founded(3);
    wal.append(2, &records((1, 1), &[(2, 1, "lost")])).unwrap();
    let path = numbered("log-", 2);
    let early = dir.written(&path).unwrap();
    wal.append(2, &records((2, 2), &[(2, 2, "k2")])).unwrap();
    wal.is_closing = true;
    wal.append(3, &records((2, 3), &[(3, 2, "k3")])).unwrap();
    dir.replace(&path, &early).unwrap();
    let error = open_wal(&dir).err().unwrap().to_string();
    assert!(error.contains("has lost acknowledged writes"), "{error}");
}

#[test]
fn a_torn_first_write_of_a_segment_that_lost_its_marker_is_no_corruption() {
    let (dir, mut wal) = founded(1);
    put(&mut wal, 2);
    let (mut wal, _) = open_wal(&dir).unwrap();
    tear(&dir, || put(&mut wal, 3), |dir| assert_eq!(keys(inspect(dir).unwrap()), ["k2"]));
}

/// Runs a write of entries, a snapshot from a leader, or both, and lets the process die in it.
fn die_in_a_job(dir: &MemoryFiles, wal: Wal, last: u64, rng: &mut Rng) {
    let mut batch = Batch::default();
    let base = last + rng.below(2) * 5;
    if base > last {
        batch.replace(Box::new(snapshot(base)));
    }
    for index in base + 1..=base + rng.below(20) + 1 {
        batch.add(None, index, records((1, index), &[(index, 1, &format!("k{index}"))]));
    }
    let job = Writer::new(dir.shared(), wal).append(&mut batch, Lane::Wal).unwrap();
    dir.interrupt(job, rng);
}

#[test]
fn no_crash_in_a_job_loses_a_synced_entry_or_prevents_the_next_start() {
    for seed in 0..100 {
        let rng = &mut Rng::from_seed([seed; 32]);
        let (dir, _) = founded(1);
        let mut synced = 1;
        for _ in 0..6 {
            let (mut wal, past) = open_wal(&dir).unwrap_or_else(|error| panic!("{seed}: {error}"));
            assert!(past.last() >= synced, "seed {seed}");
            synced = past.last();
            assert_eq!(keys(past).len() as u64, synced - 1, "seed {seed}");
            for _ in 0..rng.below(3) {
                synced += 1;
                put(&mut wal, synced);
                wal.is_closing = rng.chance(300_000);
            }
            die_in_a_job(&dir, wal, synced, rng);
            if rng.chance(700_000) {
                dir.power_cut(rng);
            }
        }
    }
}

#[test]
fn damage_to_synced_bytes_is_noticed_also_after_a_power_cut() {
    for seed in 0..100 {
        let (dir, rng) = (history(), &mut Rng::from_seed([seed; 32]));
        dir.power_cut(rng);
        assert!(if seed % 2 == 0 { dir.zero_wal_block(rng) } else { dir.cut_wal_tail(rng) });
        assert!(matches!(open_wal(&dir), Err(StorageError::Corrupt { .. })), "seed {seed}");
    }
}

#[test]
fn a_snapshot_that_finds_no_space_leaves_no_file() {
    let dir = history();
    let before = files(&dir);
    dir.set_capacity(Some(dir.used() + 100));
    let error = snapshots::write(&dir, &snapshot(30)).unwrap_err().to_string();
    assert_eq!(
        error,
        "cannot write data/server/image-00000000000000000030: no space left on device"
    );
    assert_eq!(files(&dir), before);
}

#[cfg(feature = "mutants")]
#[test]
fn planted_bugs_of_recovery_accept_what_the_shipped_code_does_not() {
    use crate::mutant::Mutant;
    let planted = |dir: &MemoryFiles, mutant| wal::read(dir, Planted::new(Some(mutant)));

    let dir = history();
    dir.open_write(&numbered("log-", 24)).unwrap().write_at(0, &[0; 512]).unwrap();
    assert!(inspect(&dir).is_err());
    assert_eq!(keys(planted(&dir, Mutant::ZeroedBlock).unwrap().0.past).len(), 22);

    let (dir, mut wal) = founded(3);
    wal.append(2, &records((1, 1), &[(2, 1, "lost")])).unwrap();
    wal.append(2, &records((2, 2), &[(2, 2, "k2")])).unwrap();
    let length = dir.written(&numbered("log-", 2)).unwrap().len() as u64;
    dir.open_write(&numbered("log-", 2)).unwrap().set_len(length - 1).unwrap();
    assert!(keys(inspect(&dir).unwrap()).is_empty());
    assert_eq!(keys(planted(&dir, Mutant::TornAfterCommit).unwrap().0.past), ["lost"]);
}
