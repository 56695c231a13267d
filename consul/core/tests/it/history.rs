//! The history of a single server with a disk in memory: what is retained, and what the reader makes of it. The simulator
//! checks clusters.

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_consul_core::entry::{Change, Details, KeyChange, Peer};
use uwasa_consul_core::server::{Input, Output, Request, Server, Settings};
use uwasa_consul_core::storage::history::{
    Action, Batch, Effect, HistoryError, Item, Listed, Plan, Point, Retention, Rows, Skip, changes,
    keys_before, rows_of,
};
use uwasa_consul_core::storage::{Files as _, MemoryFiles};
use uwasa_consul_core::store::restore::Step;
use uwasa_consul_core::store::{Row, Snapshot, Store};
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
    fn open(files: MemoryFiles, history: Option<Retention>, wall: u64) -> Self {
        let mut settings = Settings::new(Peer::default(), 1, Duration::from_secs(1));
        (settings.compaction.snapshot_writes, settings.compaction.segment_bytes) = (10, 800);
        (settings.history, settings.epoch) = (history, Some(Duration::from_nanos(wall)));
        files.set_time(Duration::ZERO);
        let server = Server::open(settings, Some(files.shared()), [1; 32], Instant::ZERO)
            .expect("a sound disk");
        Self { files, server, now: Instant::ZERO, history_seconds: 0 }
    }

    fn new(history: Option<Retention>) -> Self {
        Self::open(MemoryFiles::new(), history, EPOCH)
    }

    /// Sets the wall clock to so many seconds after [`EPOCH`].
    fn set_clock(&mut self, seconds: u64) {
        self.server.set_wall_clock(Duration::from_nanos(EPOCH + seconds * SECOND), self.now);
    }

    /// Starts a new term with a wall clock that shows so many seconds after [`EPOCH`].
    fn restart_at(self, seconds: u64) -> Self {
        Self::open(self.files, AMPLE, EPOCH + seconds * SECOND)
    }

    /// The value of the key `app` so many seconds after [`EPOCH`].
    fn value_at(&self, seconds: u64) -> Result<Bytes, HistoryError> {
        Ok(self.before("app", Point::Time(EPOCH + seconds * SECOND))?[&b"app"[..]].value.clone())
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
    all.retain(|item| matches!(item, Item::Change(_) | Item::Gap(..) | Item::Damage(_)));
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
    let mut single = single.restart_at(100);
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
fn a_snapshot_that_a_crash_has_left_behind_is_pruned_with_its_segments() {
    let mut single = Single::new(AMPLE);
    single.write_hot_key(45);
    let oldest = single.retained().into_iter().filter(|it| it.contains("image-")).min().unwrap();
    single.files.rename(&oldest, &oldest.replace("/history", "")).unwrap();
    let mut single = Single::open(single.files, Some(Retention { time: HOUR, bytes: 1 }), EPOCH);
    single.settle(Vec::new());
    single.idle(Duration::from_secs(600));
    assert_eq!(single.retained(), [""; 0]);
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
            Item::Damage(problem) => panic!("{problem}"),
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
        let sound = single.files.written(&name).unwrap();
        for at in (0..sound.len()).step_by(7) {
            let mut flipped = sound.clone();
            flipped[at] ^= 0x10;
            for damaged in [&flipped, &sound[..at]] {
                single.files.replace(&name, damaged).unwrap();
                let found = items(&single.files, "hot");
                // Only the live files have no snapshot after them.
                assert_eq!(found.is_ok(), name.contains("history"), "{name} at {at}");
                let damage = |item| if let Item::Damage(text) = item { Some(text) } else { None };
                let error = match found {
                    Ok(all) => all.into_iter().find_map(damage).expect(&name),
                    Err(error) => error.to_string(),
                };
                assert!(error.starts_with(&format!("data/{name} ")), "{name} at {at}: {error}");
            }
        }
        single.files.replace(&name, &sound).unwrap();
    }
}

#[test]
fn a_write_into_the_zeros_of_a_segment_while_it_is_read_is_no_damage() {
    let mut single = Single::new(AMPLE);
    single.put("app", "first");
    let names = single.files.list("server").unwrap().into_iter();
    let segment = format!("server/{}", names.filter(|it| it.starts_with("log-")).max().unwrap());
    let watermark = single.files.read("server/synced").unwrap();
    let hole = single.files.written(&segment).unwrap().len();
    single.put("app", "second");
    single.put("app", "third");
    // The reader has seen the watermark and the beginning of the second write before they were written, and the rest after.
    let mut seen = single.files.read(&segment).unwrap();
    seen[hole..hole + 20].fill(0);
    single.files.replace(&segment, &seen).unwrap();
    assert!(matches!(single.before("app", Point::End), Err(HistoryError::Damaged { .. })));
    single.files.replace("server/synced", &watermark).unwrap();
    let value = || single.before("app", Point::End).unwrap()[&b"app"[..]].value.clone();
    assert_eq!(value(), "first");
    single.files.remove("server/synced").unwrap();
    assert_eq!(value(), "first");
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

#[test]
fn a_damaged_old_file_hides_only_the_changes_up_to_the_next_snapshot() {
    let mut single = Single::new(AMPLE);
    single.write_hot_key(25);
    let mut single = single.restart_at(100);
    single.write_hot_key(25);
    single.put("app", "recent");
    let deletion = single.change("app", KeyChange::DeleteAll);
    let mut refusals = 0;
    for name in single.retained() {
        let sound = single.files.written(&name).unwrap();
        let mut flipped = sound.clone();
        flipped[sound.len() / 3] ^= 0x10;
        let truth =
            Vec::from_iter((2..deletion).map(|it| single.before("", Point::Index(it)).unwrap()));
        for damaged in [&flipped, &sound[..sound.len() / 2]] {
            single.files.replace(&name, damaged).unwrap();
            assert_eq!(single.before("app", Point::Index(deletion)).unwrap().len(), 1, "{name}");
            assert_eq!(single.value_at(127).unwrap(), "recent", "{name}");
            assert_eq!(single.before("", Point::End).unwrap(), rows_of(single.store(), b""));
            let all = items(&single.files, "app").unwrap();
            assert!(
                all.iter().any(|it| matches!(it, Item::Damage(text) if text.contains(&name))),
                "{all:?}"
            );
            assert!(matches!(all.last(), Some(Item::Change(it)) if it.index == deletion));
            for (index, rows) in (2..).zip(&truth) {
                match single.before("", Point::Index(index)) {
                    Ok(found) => assert_eq!(&found, rows, "{name} at {index}"),
                    Err(error) => refusals += usize::from(error.to_string().contains(&name)),
                }
            }
        }
        single.files.replace(&name, &sound).unwrap();
    }
    assert!(refusals > 0);
}

/// A disk from which `rm server/*` has removed all but the folder `history`.
fn disk_with_former_history() -> MemoryFiles {
    let mut former = Single::new(AMPLE);
    former.write_hot_key(15);
    let mut former = former.restart_at(100);
    former.write_hot_key(45);
    for name in former
        .files
        .list("server")
        .expect("the file system is in memory")
        .iter()
        .filter(|it| !it.contains('/'))
    {
        former.files.remove(&format!("server/{name}")).expect("the file system is in memory");
    }
    former.files
}

#[test]
fn a_history_that_has_outlived_its_log_is_set_aside_before_the_next_log_begins() {
    let files = disk_with_former_history();
    assert!(items(&files, "hot").is_err());
    let count = files.list("server/history").unwrap().len();
    let mut single = Single::open(files, AMPLE, EPOCH);
    assert_eq!(single.files.list("former-1/server").unwrap().len(), count);
    for value in 0..80 {
        single.put("app", &value.to_string());
        assert_eq!(items(&single.files, "hot").unwrap(), []);
    }
    let single = single.restart_at(100);
    assert!(!single.retained().is_empty(), "its own history stays");
}

#[test]
fn retained_files_that_are_ahead_of_the_log_are_never_read() {
    let (former, mut single) = (disk_with_former_history(), Single::new(AMPLE));
    single.put("app", "present");
    for name in former.list("server/history").unwrap() {
        let name = format!("server/history/{name}");
        single.files.replace(&name, &former.read(&name).unwrap()).unwrap();
    }
    assert_eq!(single.before("", Point::End).unwrap(), rows_of(single.store(), b""));
    assert_eq!(items(&single.files, "hot").unwrap(), []);
    assert_eq!(single.restart_at(100).retained(), [""; 0]);
}

#[test]
fn a_clock_that_jumps_while_other_keys_are_written_does_not_move_the_point() {
    for wrong in [0, 20_000] {
        let mut single = Single::new(AMPLE);
        single.set_clock(10_000);
        single.put("app", "1");
        single.set_clock(wrong);
        single.put("other", "");
        single.set_clock(10_002);
        single.put("app", "2");
        single.put("app", "3");
        assert_eq!(single.value_at(10_004).unwrap(), "2", "{wrong}");
    }
}

#[test]
fn a_change_that_a_wrong_clock_has_dated_is_not_placed_by_that_time() {
    // The second write happens at 10,101, in the same term as the others or in one of its own.
    for (wrong, wanted, has_own_term) in
        [(0, 10_050, false), (20_000, 10_150, false), (0, 10_050, true), (20_000, 10_150, true)]
    {
        let mut single = Single::new(AMPLE);
        single.set_clock(10_000);
        single.put("app", "1");
        let mut second = 0;
        for (clock, value) in [(wrong, "2"), (10_200, "3")] {
            single.now = single.now.plus_nanos(99 * SECOND);
            if has_own_term {
                single = single.restart_at(clock);
            }
            single.set_clock(clock);
            let index = single.put("app", value);
            second = if value == "2" { index } else { second };
        }
        single.now = single.now.plus_nanos(50_000 * SECOND);
        single.put("other", "");
        let found = single.value_at(wanted);
        assert!(
            matches!(found, Err(HistoryError::ClockJump(_))),
            "{wrong} {has_own_term}: {found:?}"
        );
        assert_eq!(single.value_at(50_000).unwrap(), "3", "a time far from the jump is clear");
        assert_eq!(single.before("app", Point::Index(second)).unwrap()[&b"app"[..]].value, "1");
    }
}

fn listed(key: &str, value: &'static str, flags: u64, modify_index: u64) -> Listed {
    Listed { key: key.to_owned(), value: value.into(), flags, is_locked: false, modify_index }
}

#[test]
fn the_list_of_a_semaphores_holders_is_skipped_but_another_key_of_that_name_is_not() {
    let holders = r#"{"Limit": 2, "Holders": ["a"]}"#;
    let earlier = Rows::from([("ended/.lock".into(), row(holders.into(), None))]);
    let present = [
        listed("flagged/.lock", "", 16_210_313_421_097_356_768, 7),
        listed("guide/.lock", holders, 0, 7),
        listed("plain/.lock", r#"{"pid": 1}"#, 0, 7),
        listed("shares", holders, 0, 7),
    ];
    let plan = Plan::new(&earlier, &present, false, |_| true);
    let skip = Action::Skip(Skip::Semaphore);
    let actions = Vec::from_iter(plan.0.iter().map(|step| step.action));
    assert_eq!(actions, [skip, skip, skip, Action::Delete, Action::Delete]);
}

#[test]
fn a_digest_covers_the_writes_and_the_servers_but_no_other_key() {
    let digest = |value: &'static str, present: &[Listed], server: &str| {
        let earlier = Rows::from([("a".into(), row(value.into(), None))]);
        Plan::new(&earlier, present, false, |_| true).digest(&[server.to_owned()].into())
    };
    let (present, other) = (listed("a", "new", 0, 7), listed("b", "", 0, 3));
    let previewed = digest("old", std::slice::from_ref(&present), "one");
    let held = Listed { is_locked: true, ..other.clone() };
    assert_eq!(digest("old", &[present.clone(), held], "one"), previewed);
    for different in [
        digest("older", std::slice::from_ref(&present), "one"),
        digest("old", std::slice::from_ref(&present), "two"),
        digest("old", &[listed("a", "new", 0, 6)], "one"),
        digest("old", &[], "one"),
        digest("old", &[present, other], "one"),
    ] {
        assert!(different != previewed && different < 1 << 53);
    }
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
