//! A single server with a disk in memory. Clusters are tested in the simulator.

use core::time::Duration;

use uwasa_core::time::SECOND;

use super::*;
use crate::entry::{KeyChange, Node, Operation, Peer, PreparedQuery, RowVerb};
use crate::storage::{Job, MemoryFiles, RECOVER, StorageError};
use crate::store::Applied;

fn settings(expect: usize) -> Settings {
    let peer = Peer { node_id: "id".to_owned(), name: "a".to_owned(), votes: true };
    Settings::new(peer, expect, Duration::from_secs(1))
}

fn open(files: &MemoryFiles, seed: u8) -> Result<Server, StartError> {
    Server::open(settings(1), Some(files.shared()), [seed; 32], Instant::ZERO)
}

fn put(id: AskId) -> Input {
    let change = KeyChange::Set { value: Bytes::from_static(b"value"), flags: 0 };
    let change = Change::Key { key: format!("k{id}").into(), change };
    Input::Request(id, Request::Propose(change, Details::default()))
}

fn take_jobs(server: &mut Server) -> Vec<Job> {
    let job = |output| if let Output::Disk(job) = output { Some(job) } else { None };
    server.take_effects().into_iter().filter_map(job).collect()
}

/// Handles inputs and runs all jobs. Returns the answers, with errors as text.
fn settle(server: &mut Server, mut inputs: Vec<Input>, now: Instant) -> Vec<Result<(), String>> {
    let mut answers = Vec::new();
    loop {
        server.handle_all(inputs.drain(..), now);
        for output in server.take_effects() {
            match output {
                Output::Disk(job) => inputs.push(Input::Disk(job.run())),
                Output::Answer(_, result) => {
                    answers.push(result.map(drop).map_err(|error| error.to_string()));
                }
                _ => {}
            }
        }
        if inputs.is_empty() {
            return answers;
        }
    }
}

fn keys(server: &Server) -> usize {
    server.view.store.keys().len()
}

#[test]
fn a_single_server_greets_first_and_leads_when_it_is_open() {
    let files = MemoryFiles::new();
    for files in [None, Some(files.shared()), Some(files.shared())] {
        let mut server = Server::open(settings(1), files, [1; 32], Instant::ZERO).unwrap();
        let outputs = server.take_effects();
        assert!(matches!(&outputs[0], Output::Hello(hello) if hello.cluster.is_some()));
        assert!(matches!(outputs.last(), Some(Output::Update(view, _)) if view.status.leads));
        assert_eq!(settle(&mut server, vec![put(1)], Instant::ZERO), [Ok(())]);
    }
}

#[test]
fn a_server_without_a_cluster_refuses_requests() {
    let mut server = Server::open(settings(3), None, [1; 32], Instant::ZERO).unwrap();
    let answers = settle(&mut server, vec![put(1)], Instant::ZERO);
    assert_eq!(answers, [Err("No cluster leader".to_owned())]);
}

#[test]
fn writes_during_an_fsync_share_the_next_and_are_published_before_they_are_answered() {
    let mut server = open(&MemoryFiles::new(), 1).unwrap();
    server.handle_all([put(1)], Instant::ZERO);
    let first = take_jobs(&mut server).remove(0);
    assert_eq!(first.lane(), Lane::Inline);
    (2..=4).for_each(|id| server.handle_all([put(id)], Instant::ZERO));
    assert!(take_jobs(&mut server).is_empty());
    server.handle_all([Input::Disk(first.run())], Instant::ZERO);
    let second = take_jobs(&mut server).remove(0);
    assert_eq!(keys(&server), 1);
    server.handle_all([Input::Disk(second.run())], Instant::ZERO);
    let outputs = server.take_effects();
    assert!(matches!(&outputs[0], Output::Update(view, _) if view.store.keys().len() == 4));
    assert!(matches!(outputs[1..], [Output::Answer(2, Ok(_)), _, Output::Answer(4, Ok(_))]));
    server.handle_all([], Instant::from_nanos(SECOND));
    assert!(server.take_effects().is_empty(), "nothing has changed");
}

#[test]
fn a_full_disk_refuses_writes_keeps_reads_and_takes_the_first_write_after_it() {
    let files = MemoryFiles::new();
    let mut server = open(&files, 1).unwrap();
    settle(&mut server, vec![put(1)], Instant::ZERO);
    files.set_capacity(Some(files.used() + 10));
    for id in 2..=3 {
        let error = settle(&mut server, vec![put(id)], Instant::ZERO).remove(0).unwrap_err();
        assert!(error.starts_with("nothing was changed: cannot write data/server/log-"), "{error}");
    }
    assert!(server.view.status.leads);
    assert_eq!(server.view.lease_expiry, Some(Instant::MAX));
    let retry = server.deadline().unwrap();
    settle(&mut server, Vec::new(), retry);
    assert!(server.deadline().unwrap() > retry);
    files.set_capacity(None);
    assert_eq!(settle(&mut server, vec![put(4)], retry), [Ok(())]);
    assert_eq!(keys(&open(&files, 2).unwrap()), 2);
}

#[test]
fn after_a_failed_sync_only_a_write_that_never_reached_the_disk_is_called_without_effect() {
    let files = MemoryFiles::new();
    let mut server = open(&files, 1).unwrap();
    files.fail_syncs(true);
    let written = settle(&mut server, vec![put(1)], Instant::ZERO).remove(0).unwrap_err();
    let doubt =
        "rpc error making call: the write may have taken effect: cannot write data/server/log-";
    assert!(written.starts_with(doubt), "{written}");
    let held = settle(&mut server, vec![put(2)], Instant::ZERO).remove(0).unwrap_err();
    assert!(held.starts_with("nothing was changed: "), "{held}");
    files.fail_syncs(false);
    assert_eq!(settle(&mut server, vec![put(3)], Instant::ZERO), [Ok(())]);
    assert_eq!(keys(&open(&files, 2).unwrap()), 1);
}

#[test]
fn a_sole_voter_with_a_full_disk_keeps_no_session_timer_in_the_past() {
    let files = MemoryFiles::new();
    let mut server = open(&files, 1).unwrap();
    files.set_capacity(Some(0));
    settle(&mut server, vec![put(1)], Instant::ZERO);
    for _ in 0..10 {
        let now = server.deadline().unwrap();
        settle(&mut server, Vec::new(), now);
        assert!(server.deadline().unwrap() > now);
    }
}

#[test]
fn snapshots_bound_the_files_and_lose_nothing() {
    let (files, mut settings) = (MemoryFiles::new(), settings(1));
    (settings.compaction.snapshot_writes, settings.compaction.segment_bytes) = (10, 1_000);
    let mut server = Server::open(settings, Some(files.shared()), [1; 32], Instant::ZERO).unwrap();
    (1..=100).for_each(|id| drop(settle(&mut server, vec![put(id)], Instant::ZERO)));
    assert!(server.view.last_snapshot.index > 85);
    assert!(files.list("server").unwrap().len() < 9, "{:?}", files.list("server"));
    let reopened = open(&files, 2).unwrap();
    assert_eq!((keys(&reopened), reopened.id()), (100, server.id()));
}

#[test]
fn the_file_recover_starts_a_new_cluster_with_the_old_data() {
    let files = MemoryFiles::new();
    files.replace(RECOVER, b"").unwrap();
    assert!(matches!(open(&files, 1), Err(StartError::Storage(StorageError::NothingToRecover(_)))));
    files.wipe();
    let mut old = open(&files, 1).unwrap();
    settle(&mut old, vec![put(1)], Instant::ZERO);
    files.replace(RECOVER, b"").unwrap();
    let new = open(&files, 2).unwrap();
    assert!(new.id() != old.id() && new.cluster() != old.cluster());
    assert_eq!((keys(&new), files.exists(RECOVER)), (1, false));
}

#[test]
fn the_file_recover_does_not_turn_a_missing_snapshot_into_an_empty_store() {
    let files = MemoryFiles::new();
    settle(&mut open(&files, 1).unwrap(), vec![put(1)], Instant::ZERO);
    files.remove("server/image-00000000000000000001").unwrap();
    files.replace(RECOVER, b"").unwrap();
    let before = (files.list("server").unwrap(), files.used());
    let error = open(&files, 2).err().unwrap().to_string();
    assert!(error.contains("the snapshot") && !error.contains("create the file"), "{error}");
    assert_eq!((files.list("server").unwrap(), files.used()), before);
}

#[test]
fn a_restart_on_a_full_disk_serves_and_keeps_every_acknowledged_write() {
    for has_watermark in [true, false] {
        let files = MemoryFiles::new();
        settle(&mut open(&files, 1).unwrap(), vec![put(1), put(2)], Instant::ZERO);
        if !has_watermark {
            files.remove("server/synced").unwrap();
        }
        files.set_capacity(Some(0));
        let mut server = open(&files, 2).unwrap();
        assert_eq!((keys(&server), server.view.status.leads), (2, true));
        assert!(settle(&mut server, vec![put(3)], Instant::ZERO)[0].is_err());
        files.set_capacity(None);
        assert_eq!(settle(&mut server, vec![put(4)], Instant::ZERO), [Ok(())]);
        assert_eq!(keys(&open(&files, 3).unwrap()), 3);
    }
}

#[test]
fn writes_in_flight_count_towards_the_memory_limit() {
    let settings = Settings { memory: 1 << 18, ..settings(1) };
    let mut server = Server::open(settings, None, [1; 32], Instant::ZERO).unwrap();
    let answers = settle(&mut server, (1..1_000).map(put).collect(), Instant::ZERO);
    assert_eq!(answers.iter().flatten().count(), keys(&server));
    let limit = server.view.state_limit;
    assert!((limit - 200..=limit).contains(&server.view.store.bytes()));
}

#[test]
fn the_rows_of_an_abandoned_restore_do_not_stop_writes() {
    use crate::store::{Snapshot, restore::Step};
    let settings = Settings { memory: 1 << 18, ..settings(1) };
    let mut server = Server::open(settings, None, [1; 32], Instant::ZERO).unwrap();
    settle(&mut server, (1..150).map(put).collect(), Instant::ZERO);
    let (id, rows) = (uuid::Uuid::from_u128(1), Snapshot::of(&server.view.store).encode());
    for step in [Step::Begin(id), Step::Chunk(id, 0, rows.into())] {
        settle(&mut server, vec![Input::Request(200, Request::Restore(step))], Instant::ZERO);
    }
    assert!(server.view.store.bytes() > server.view.state_limit);
    assert_eq!(settle(&mut server, vec![put(201)], Instant::ZERO), [Ok(())]);
}

#[test]
fn a_precondition_sees_the_entries_that_are_not_applied_yet() {
    let node = Node { name: "n".into(), address: "a".into(), ..Node::default() };
    let on_node = |verb| Change::Transaction(vec![Operation::Node { verb, node: node.clone() }]);
    let query = || Change::PutQuery(PreparedQuery::default());
    for batch_len in [1, 2, 7] {
        let mut server = open(&MemoryFiles::new(), 1).unwrap();
        let delete = || on_node(RowVerb::DeleteIf(server.view.store.index() + 1));
        let changes = [
            on_node(RowVerb::Set),
            query(),
            delete(),
            delete(),
            query(),
            Change::DeleteQuery(uuid::Uuid::nil()),
            query(),
        ];
        let mut inputs = (0..).zip(changes).map(|(id, change)| {
            let mut details = Details::default();
            details.has_preconditions = id > 1;
            Input::Request(id, Request::Propose(change, details))
        });
        (0..7).for_each(|_| server.handle_all(inputs.by_ref().take(batch_len), Instant::ZERO));
        let (mut outputs, mut refused) = (server.take_effects(), Vec::new());
        while !outputs.is_empty() {
            match outputs.remove(0) {
                Output::Disk(job) => server.handle_all([Input::Disk(job.run())], Instant::ZERO),
                Output::Answer(id, Ok(Answer::Applied(Applied::Transaction(Err(_))))) => {
                    refused.push(id)
                }
                _ => {}
            }
            outputs.extend(server.take_effects());
        }
        assert_eq!(refused, [3, 6]);
        assert_eq!(server.view.store.queries().all().count(), 0);
    }
}
