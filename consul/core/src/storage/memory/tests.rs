//! What a power cut takes from the disk in memory, and what it leaves.

use std::collections::BTreeSet;

use uwasa_core::rng::Rng;

use super::*;

/// The distinct results of a power cut after `prepare`, over many seeds.
fn after_power_cuts<T: Ord>(
    prepare: impl Fn(&MemoryFiles),
    look: impl Fn(&MemoryFiles) -> T,
) -> BTreeSet<T> {
    let cut = |seed| {
        let files = MemoryFiles::new();
        prepare(&files);
        files.power_cut(&mut Rng::from_seed([seed; 32]));
        look(&files)
    };
    (0..=255).map(cut).collect()
}

#[test]
fn a_power_cut_tears_and_zeroes_only_unsynced_bytes() {
    let prepare = |files: &MemoryFiles| {
        files.replace("d/a", &[1; 100]).unwrap();
        files.open_write("d/a").unwrap().write_at(100, &[2; 2_000]).unwrap();
    };
    let found = after_power_cuts(prepare, |files| files.read("d/a").unwrap());
    assert!(found.iter().all(|bytes| bytes.starts_with(&[1; 100])));
    assert!(found.iter().any(|bytes| bytes.len() < 2_100), "torn");
    assert!(found.iter().any(|bytes| bytes.windows(2).any(|pair| pair == [0, 2])), "a hole");
}

#[test]
fn an_unsynced_overwrite_is_kept_or_undone() {
    let prepare = |files: &MemoryFiles| {
        files.replace("d/a", b"old").unwrap();
        files.open_write("d/a").unwrap().write_at(0, b"new").unwrap();
    };
    let found = after_power_cuts(prepare, |files| files.read("d/a").unwrap());
    assert_eq!(found, [b"old".to_vec(), b"new".to_vec()].into());
}

#[test]
fn changes_of_the_directory_are_lost_latest_first_until_it_is_synced() {
    let prepare = |files: &MemoryFiles| {
        files.replace("d/a", b"").unwrap();
        files.open_write("d/b").unwrap();
        files.rename("d/b", "d/c").unwrap();
        files.remove("d/a").unwrap();
    };
    let names = |files: &MemoryFiles| files.list("d").unwrap().concat();
    assert_eq!(after_power_cuts(prepare, names), ["a", "ab", "ac", "c"].map(String::from).into());
    let synced = |files: &MemoryFiles| {
        prepare(files);
        files.sync("d").unwrap();
    };
    assert_eq!(after_power_cuts(synced, names), ["c".to_owned()].into());
}

#[test]
fn a_full_disk_cuts_a_write_short_and_still_overwrites() {
    let files = MemoryFiles::new();
    files.set_capacity(Some(4));
    let mut file = files.open_write("d/a").unwrap();
    assert_eq!(file.write_at(0, b"abcdef").unwrap_err().kind(), io::ErrorKind::StorageFull);
    file.write_at(0, b"AB").unwrap();
    assert_eq!((files.read("d/a").unwrap(), files.used()), (b"ABcd".to_vec(), 4));
    files.wipe();
    assert_eq!(files.used(), 0);
}
