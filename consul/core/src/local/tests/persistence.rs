//! Records, edits and restarts, with a map in the place of the disk.

use std::time::Duration;

use super::*;

type Disk = BTreeMap<Item, String>;

/// The wall clock at a second of the first run.
fn wall(second: u64) -> Duration {
    Duration::from_secs(1_800_000_000 + second)
}

fn write(disk: &mut Disk, records: Vec<(Item, Option<Record>)>) {
    for (item, record) in records {
        match record {
            Some(record) => disk.insert(item, record.encode()),
            None => disk.remove(&item),
        };
    }
}

fn flush(local: &mut Local, disk: &mut Disk, now: Instant, wall: Duration) {
    let items = local.take_unsaved();
    write(disk, local.records(items, now, wall));
}

fn stage(local: &mut Local, operation: Operation) -> Edit {
    let (done, edit) = local.stage(|local| local.submit(operation, at(0)));
    done.unwrap();
    edit.expect("an edit")
}

/// Saves and commits an operation; `meanwhile` happens while the disk works.
fn commit(local: &mut Local, disk: &mut Disk, operation: Operation, meanwhile: fn(&mut Local)) {
    let edit = stage(local, operation);
    let records = local.preview(&edit, at(0), wall(0)).unwrap();
    let items: Vec<Item> = records.iter().map(|(item, _)| item.clone()).collect();
    write(disk, records);
    meanwhile(local);
    local.commit(edit, &items, at(0)).unwrap();
}

fn restart(disk: &Disk, files: Vec<ServiceSpec>, wall: Duration) -> (Local, Vec<Item>) {
    let mut local = empty();
    local.load_files(files, Vec::new(), true, at(0)).unwrap();
    let records = disk.values().map(|text| Record::decode(text.as_bytes()).unwrap());
    let orphans = local.restore(records.collect(), at(0), wall);
    (local, orphans)
}

fn web() -> Value {
    json!({"Name": "web", "Check": {"CheckID": "c", "TTL": "20s", "Status": "passing"}})
}

#[test]
fn an_edit_has_no_effect_until_it_is_committed() {
    let (mut local, mut disk) = (empty(), Disk::new());
    let edit = stage(&mut local, registration(web()));
    assert_eq!(local.preview(&edit, at(0), wall(0)).unwrap().len(), 2);
    assert!(local.service("web").is_none() && !local.has_changes());
    commit(&mut local, &mut disk, registration(web()), |_| ());
    assert!(local.service("web").is_some() && local.take_unsaved().is_empty());
}

#[test]
fn a_report_that_races_the_deregistration_does_not_bring_the_check_back() {
    let (mut local, mut disk) = (empty(), Disk::new());
    commit(&mut local, &mut disk, registration(web()), |_| ());
    let report = |local: &mut Local| local.report("c", PASSING, "", at(0)).unwrap();
    commit(&mut local, &mut disk, Operation::DeregisterCheck("c".to_owned()), report);
    flush(&mut local, &mut disk, at(0), wall(0));
    assert_eq!(restart(&disk, Vec::new(), wall(0)).0.checks().count(), 0);
}

#[test]
fn a_report_that_races_a_registration_is_saved() {
    let (mut local, mut disk) = (empty(), Disk::new());
    commit(&mut local, &mut disk, registration(web()), |_| ());
    let report = |local: &mut Local| local.report("c", CRITICAL, "", at(0)).unwrap();
    commit(&mut local, &mut disk, registration(web()), report);
    flush(&mut local, &mut disk, at(0), wall(0));
    assert_eq!(status(&restart(&disk, Vec::new(), wall(0)).0, "c"), CRITICAL);
}

#[test]
fn a_crash_between_two_files_leaves_no_service_without_its_check() {
    let (mut local, mut disk) = (empty(), Disk::new());
    for operation in [registration(web()), Operation::DeregisterService("web".to_owned())] {
        let edit = stage(&mut local, operation.clone());
        let mut records = local.preview(&edit, at(0), wall(0)).unwrap();
        let mut crashed = disk.clone();
        records.truncate(1);
        write(&mut crashed, records);
        let (after, orphans) = restart(&crashed, Vec::new(), wall(0));
        assert_eq!((after.services().count(), orphans), (0, vec![Item::Check("c".to_owned())]));
        commit(&mut local, &mut disk, operation, |_| ());
    }
}

#[test]
fn a_ttl_runs_on_the_wall_clock_across_restarts() {
    for files in [Vec::new(), vec![spec(web())]] {
        let (mut disk, mut local) = (Disk::new(), restart(&Disk::new(), files.clone(), wall(0)).0);
        if files.is_empty() {
            local.submit(registration(web()), at(0)).unwrap();
        }
        flush(&mut local, &mut disk, at(0), wall(0));
        for (second, expected, deadline) in
            [(8, PASSING, at(12)), (16, PASSING, at(4)), (24, CRITICAL, Instant::MAX)]
        {
            local = restart(&disk, files.clone(), wall(second)).0;
            local.take_due(&Store::default(), at(1));
            assert_eq!((status(&local, "c"), local.deadline()), (expected, deadline));
            assert!(local.take_unsaved().iter().all(|item| matches!(item, Item::Service(_))));
        }
        let set_back = restart(&disk, files, wall(0) - Duration::from_secs(3_600)).0;
        assert_eq!(set_back.deadline(), at(20), "never longer than the TTL");
    }
}

#[test]
fn options_outlive_a_restart() {
    let (mut local, mut disk) = (empty(), Disk::new());
    let check =
        json!({"GRPC": "a:1/s", "GRPCUseTLS": true, "TLSServerName": "n", "Interval": "1s"});
    let service = json!({"Name": "web", "Kind": "typical", "Check": check});
    commit(&mut local, &mut disk, registration(service.clone()), |_| ());
    let mut local = restart(&disk, Vec::new(), wall(0)).0;
    assert_eq!(local.service_options("web").map(|options| &*options.kind), Some("typical"));
    let job = local.take_due(&Store::default(), at(1)).remove(0);
    assert_eq!((job.spec.kind(), &job.spec.options), ("grpc", &spec(service).checks[0].options));
}

#[test]
fn no_flipped_bit_changes_a_record_unnoticed() {
    let (mut local, mut disk) = (empty(), Disk::new());
    commit(&mut local, &mut disk, registration(web()), |_| ());
    for text in disk.values() {
        for bit in 0..text.len() * 8 {
            let mut bytes = text.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            if let Ok((_, record)) = Record::decode(&bytes) {
                assert_eq!(record.encode(), *text, "bit {bit}");
            }
        }
    }
}
