//! The history of a single server with a disk in memory: what is retained, and what the reader makes of it. The simulator
//! checks clusters.

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_catalog::entry::{Change, Details, KeyChange, Peer};
use uwasa_catalog::server::{Input, Output, Request, Server, Settings};
use uwasa_catalog::storage::history::{
    Action, Batch, Effect, HistoryError, Item, Listed, Plan, Point, Retention, Rows, Skip, changes,
    keys_before, rows_of,
};
use uwasa_catalog::storage::{Files as _, MemoryFiles};
use uwasa_catalog::store::restore::Step;
use uwasa_catalog::store::{Row, Snapshot, Store};
use uwasa_core::time::{Instant, SECOND};

const HOUR: Duration = Duration::from_secs(3_600);
const AMPLE: Option<Retention> = Some(Retention { time: HOUR, bytes: u64::MAX });
/// The wall time at which a test begins.
const EPOCH: u64 = 1_800_000_000 * SECOND;

struct Single {
    files: MemoryFiles,
    server: Server,
    now: Instant,
    history_seconds: u64,
}

impl Single {
    /// A server that takes a snapshot after ten writes, and closes a segment after about five.
    fn open(files: MemoryFiles, history: Option<Retention>) -> Self {
        let mut settings = Settings::new(Peer::default(), 1, Duration::from_secs(1));
        (settings.compaction.snapshot_writes, settings.compaction.segment_bytes) = (10, 800);
        (settings.history, settings.epoch) = (history, Some(Duration::from_nanos(EPOCH)));
        files.set_time(Duration::ZERO);
        let server = Server::open(settings, Some(files.shared()), [1; 32], Instant::ZERO)
            .expect("a sound disk");
        Self { files, server, now: Instant::ZERO, history_seconds: 0 }
    }

    fn new(history: Option<Retention>) -> Self {
        Self::open(MemoryFiles::new(), history)
    }

    fn settle(&mut self, mut inputs: Vec<Input>) {
        self.files.set_time(Duration::from_nanos(self.now.as_nanos()));
        loop {
            self.server.handle_all(inputs.drain(..), self.now);
            for output in self.server.take_effects() {
                if let Output::Disk(job) = output {
                    inputs.push(Input::Disk(job.run()));
                } else if let Output::Answer(_, result) = output {
                    result.expect("the request succeeds");
                } else if let Output::Update(view, _) = output {
                    self.history_seconds = view.history_seconds;
                }
            }
            if inputs.is_empty() {
                return;
            }
        }
    }

    /// Makes a request one second after the last, and returns its modify index.
    fn request(&mut self, request: Request) -> u64 {
        self.now = self.now.plus_nanos(SECOND);
        self.settle(vec![Input::Request(1, request)]);
        self.store().modify_index()
    }

    fn change(&mut self, key: &str, change: KeyChange) -> u64 {
        let change = Change::Key { key: key.to_owned().into(), change };
        self.request(Request::Propose(change, Details::default()))
    }

    fn put(&mut self, key: &str, value: &str) -> u64 {
        self.change(key, KeyChange::Set { value: value.to_owned().into(), flags: 0 })
    }

    fn write_hot_key(&mut self, times: usize) {
        (0..times)
            .for_each(|value| _ = self.put("hot", &format!("{}{value}", self.now.as_nanos())));
    }

    /// Runs only the timers that the server asks for.
    fn idle(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(due) = self.server.deadline().filter(|due| *due <= until) {
            self.now = self.now.max(due);
            self.settle(Vec::new());
        }
    }

    fn store(&self) -> &Store {
        self.server.replica().expect("a cluster").store()
    }

    fn retained(&self) -> Vec<String> {
        let names = self.files.list("server/history").expect("a listing");
        names.iter().map(|name| format!("server/history/{name}")).collect()
    }

    fn retained_bytes(&self) -> usize {
        self.retained().iter().map(|name| self.files.read(name).expect("a file").len()).sum()
    }

    fn before(&self, prefix: &str, point: Point) -> Result<Rows, HistoryError> {
        keys_before(&self.files, prefix.as_bytes(), point, &mut |_| ()).map(|it| it.rows)
    }
}

/// The changes and the gaps under a prefix.
fn items(files: &MemoryFiles, prefix: &str) -> Result<Vec<Item>, HistoryError> {
    let mut all = Vec::new();
    changes(files, prefix.as_bytes(), &mut |item| all.push(item))?;
    all.retain(|item| matches!(item, Item::Change(_) | Item::Gap(..)));
    Ok(all)
}

fn has_gap(items: &[Item]) -> bool {
    items.iter().any(|item| matches!(item, Item::Gap(..)))
}

#[test]
fn every_earlier_state_is_found_by_its_index_and_by_its_time_also_across_a_restart() {
    let mut single = Single::new(AMPLE);
    single.put("other", "");
    let mut states = Vec::new();
    for step in 0..60 {
        let before = rows_of(single.store(), b"app/");
        let index = if step % 17 == 16 {
            single.change("app/", KeyChange::DeleteAll)
        } else {
            single.put(&format!("app/{}", step % 5), &step.to_string())
        };
        states.push((index, EPOCH + single.now.as_nanos(), before));
    }
    let mut single = Single::open(single.files, AMPLE);
    single.write_hot_key(25);
    for (index, time, before) in states {
        assert_eq!(single.before("app/", Point::Index(index)).unwrap(), before, "{index}");
        assert_eq!(single.before("app/", Point::Time(time)).unwrap(), before, "{index}");
    }
    assert_eq!(single.before("", Point::End).unwrap(), rows_of(single.store(), b""));
    let snapshots = single.retained().iter().filter(|name| name.contains("image")).count();
    assert_eq!(snapshots, 2, "the first one, and the one that the restart began with");
}

#[test]
fn a_point_outside_the_history_is_an_error() {
    let mut single = Single::new(None);
    single.write_hot_key(35);
    let last = single.store().index();
    assert!(single.before("", Point::Index(last + 1)).is_ok());
    assert!(matches!(single.before("", Point::Index(last + 2)), Err(HistoryError::TooLate(_))));
    assert!(matches!(single.before("", Point::Index(5)), Err(HistoryError::TooEarly(_))));
    assert!(matches!(single.before("", Point::Time(EPOCH)), Err(HistoryError::Undated(_))));
    assert!(matches!(single.before("", Point::Time(u64::MAX)), Err(HistoryError::TooLate(_))));
}

#[test]
fn without_the_setting_compaction_deletes_its_files() {
    let mut single = Single::new(None);
    single.write_hot_key(100);
    assert_eq!(single.retained(), [""; 0]);
    assert!(single.files.list("server").unwrap().len() <= 7);
}

#[test]
fn a_hot_key_keeps_the_folder_within_its_size_and_uses_most_of_it() {
    let mut single = Single::new(Some(Retention { time: HOUR, bytes: 40_000 }));
    single.write_hot_key(300);
    for _ in 0..300 {
        single.write_hot_key(1);
        assert!(
            (25_000..=40_000).contains(&single.retained_bytes()),
            "{}",
            single.retained_bytes()
        );
    }
    assert!(!has_gap(&items(&single.files, "hot").unwrap()));
}

#[test]
fn a_busy_server_reaches_back_its_retention_and_an_idle_one_prunes_on_time() {
    let mut single =
        Single::new(Some(Retention { time: Duration::from_secs(200), bytes: u64::MAX }));
    single.write_hot_key(300);
    for _ in 0..200 {
        single.write_hot_key(1);
        assert!((200..=265).contains(&single.history_seconds), "{}", single.history_seconds);
    }
    single.idle(Duration::from_secs(180));
    assert!(!single.retained().is_empty());
    single.idle(Duration::from_secs(35));
    assert_eq!(single.retained(), [""; 0]);
}

#[test]
fn a_full_disk_empties_the_folder_before_a_write_fails() {
    let mut single = Single::new(AMPLE);
    single.write_hot_key(100);
    let before = single.retained_bytes();
    single.files.set_capacity(Some(single.files.used() + 10));
    single.write_hot_key(1);
    assert!(single.retained_bytes() < before / 10);
    single.write_hot_key(300);
    assert!(!has_gap(&items(&single.files, "hot").unwrap()));
}

#[test]
fn the_history_is_read_while_compaction_moves_or_deletes_its_files() {
    for history in [AMPLE, None] {
        let mut single = Single::new(history);
        single.write_hot_key(38);
        let (files, last) = (single.files.clone(), single.store().index());
        let (mut seen, mut rounds) = (Vec::new(), 0..3);
        let result = changes(&files, b"hot", &mut |item| match item {
            Item::Progress(_) => rounds.next().into_iter().for_each(|_| single.write_hot_key(25)),
            Item::Change(change) => seen.push(change.index),
            Item::Gap(first, last) => seen.extend((first..=last).filter(|_| history.is_none())),
            Item::Begins { .. } => {}
        });
        result.unwrap();
        assert!(seen.contains(&last) && seen.windows(2).all(|it| it[0] + 1 == it[1]), "{seen:?}");
    }
}

#[test]
fn a_whole_restore_is_one_change_with_a_time_and_later_indexes_are_those_of_clients() {
    let mut old = Single::new(None);
    (0..50).for_each(|key| _ = old.put(&format!("app/{key}"), "old"));
    let (id, backup) = (Uuid::from_u128(1), Snapshot::of(old.store()).encode());
    let mut single = Single::new(AMPLE);
    single.put("app/own", "new");
    let steps = [Step::Begin(id), Step::Chunk(id, 0, backup.into()), Step::Commit(id, 1)];
    let restored = steps.map(|step| single.request(Request::Restore(step)))[2];
    let written = single.put("app/0", "later");
    let all = items(&single.files, "app/").unwrap();
    let [_, Item::Change(restore), Item::Change(write)] = &all[..] else { panic!("{all:?}") };
    assert_eq!((restore.index, restore.time), (restored, Some(EPOCH + 4 * SECOND)));
    assert_eq!(restore.effects, [Effect::Restore]);
    assert_eq!((write.index, write.is_committed), (written, false));
    assert_eq!(single.before("app/", Point::Index(restored)).unwrap().len(), 1);
    assert_eq!(single.before("app/", Point::Index(written)).unwrap().len(), 50);
}

#[test]
fn every_damaged_or_cut_file_is_named() {
    let mut single = Single::new(AMPLE);
    single.write_hot_key(45);
    let names = single.files.list("server").unwrap().into_iter().map(|it| format!("server/{it}"));
    for name in names.filter(|name| name.contains("log-") || name.contains("image-")) {
        let sound = single.files.read(&name).unwrap();
        for at in (0..sound.len()).step_by(7) {
            let mut flipped = sound.clone();
            flipped[at] ^= 0x10;
            for damaged in [&flipped, &sound[..at]] {
                single.files.replace(&name, damaged).unwrap();
                let error = items(&single.files, "hot").expect_err(&name).to_string();
                assert!(error.starts_with(&format!("data/{name} ")), "{name} at {at}: {error}");
            }
        }
        single.files.replace(&name, &sound).unwrap();
    }
}

#[test]
fn a_missing_segment_is_a_gap_in_which_no_point_is_offered() {
    let mut single = Single::new(AMPLE);
    single.write_hot_key(45);
    let segments = Vec::from_iter(single.retained().into_iter().filter(|it| it.contains("log-")));
    single.files.remove(&segments[2]).unwrap();
    let all = items(&single.files, "hot").unwrap();
    let Some(&Item::Gap(first, last)) = all.iter().find(|it| matches!(it, Item::Gap(..))) else {
        panic!("{all:?}")
    };
    let is_offered = |index| single.before("hot", Point::Index(index)).is_ok();
    assert_eq!([first, first + 1, last, last + 1].map(is_offered), [true, false, false, true]);
    let time = Point::Time(EPOCH + (first + 2) * SECOND);
    assert!(matches!(single.before("hot", time), Err(HistoryError::Undated(_))));
}

fn row(value: Bytes, session: Option<Uuid>) -> Row {
    Row { value, flags: 0, session, lock_index: 0, create_index: 1, modify_index: 1 }
}

#[test]
fn a_plan_has_only_the_differences_and_leaves_locks_and_unclear_names_alone() {
    let (old, large) = (Bytes::from_static(b"old"), Bytes::from(vec![0; 500_000]));
    let mut earlier = Rows::new();
    let names: [&[u8]; 6] = [b"changed", b"flags", b"gone", b"held now", b"same", b"\xff"];
    earlier.extend(names.map(|key| (Bytes::from_static(key), row(old.clone(), None))));
    earlier.insert("held then".into(), row(old, Some(Uuid::max())));
    earlier.insert("no//url".into(), row(large, None));
    let listed = |(key, value, flags): (&str, &'static str, u64)| Listed {
        key: key.to_owned(),
        value: value.into(),
        flags,
        is_locked: key == "held now",
        modify_index: 7,
    };
    let present = [
        ("changed", "new", 0),
        ("flags", "old", 1),
        ("held now", "new", 0),
        ("new", "", 0),
        ("same", "old", 0),
        ("\u{fffd}", "old", 0),
    ];
    let actions = |only_missing| {
        let plan = Plan::new(&earlier, &present.map(listed), only_missing, |it| !it.contains("//"));
        Vec::from_iter(plan.0.iter().map(|step| (step.action, step.index)))
    };
    let [locked, unclear, no_request] =
        [Skip::Locked, Skip::NotUtf8, Skip::NoRequest].map(Action::Skip);
    let (create, change, delete) = (Action::Create, Action::Change, Action::Delete);
    let all = [
        (change, 7),
        (change, 7),
        (create, 0),
        (locked, 7),
        (locked, 0),
        (delete, 7),
        (no_request, 0),
        (unclear, 7),
        (unclear, 0),
    ];
    assert_eq!(actions(false), all);
    assert_eq!(actions(true), [(create, 0), (locked, 0), (no_request, 0), (unclear, 0)]);
}

#[test]
fn the_requests_of_a_plan_stay_within_the_limits_of_a_transaction() {
    let sizes = [400_000, 524_288, 200_000, 200_000].into_iter().chain([1; 300]);
    let key = |number: usize| Bytes::from(format!("{number:03}"));
    let rows =
        sizes.enumerate().map(|(number, size)| (key(number), row(vec![0; size].into(), None)));
    let plan = Plan::new(&rows.collect(), &[], false, |_| true);
    let size = |batch: &Batch<'_>| match batch {
        Batch::Alone(step) => step.value.len(),
        Batch::Transaction(body, count) => {
            assert!(body.len() <= 512 << 10);
            *count
        }
    };
    assert_eq!(
        Vec::from_iter(plan.batches().iter().map(size)),
        [524_288, 400_000, 1, 128, 128, 45]
    );
}
