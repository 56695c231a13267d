//! Files that others own, edit, cut or fill up.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt};
use std::path::Path;

use nix::sys::signal::Signal;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use uwasa_testkit::namespace;
use uwasa_testkit::wait::wait_for;

use crate::world::{Agent, KEY, KEY_2, Kind::Ours, Wire, World, at_once};

fn reload(agent: &Agent, times: usize) {
    agent.signal(Signal::SIGHUP);
    agent.process.wait_for_stdout_times("==> Reloading configuration...\n", times);
}

/// Reloads are heard in turn: when a second one has changed something, the first one is over.
#[test]
fn a_reload_keeps_tags_that_clients_have_set() {
    let world = World::new(Wire::Plain);
    let config = world.write("agent.json", r#"{"tags": {"dc": "east", "rack": "1"}}"#);
    let agent = world.agent(Ours, "a").with("-config-file").with(&config).start();
    agent.does(&["tags", "-set", "role=web", "-set", "rack=2"]);
    reload(&agent, 1);
    world.write("agent.json", r#"{"tags": {"dc": "west", "rack": "1"}}"#);
    reload(&agent, 2);
    agent.sees_tags("a", &[("dc", "west"), ("rack", "2"), ("role", "web")]);
    world.write("agent.json", r#"{"tags": {"dc": "west"}}"#);
    reload(&agent, 3);
    agent.sees_tags("a", &[("dc", "west"), ("role", "web")]);
}

#[test]
fn a_reload_reads_the_tags_file_and_never_empties_it() {
    let world = World::new(Wire::Plain);
    let file = world.path("tags.json");
    let agent = world.agent(Ours, "a").with("-tags-file").with(&file).start();
    agent.does(&["tags", "-set", "role=web"]);
    let kept = world.read("tags.json");
    reload(&agent, 1);
    world.write("tags.json", r#"{"role": "web", "by": "hand"}"#);
    reload(&agent, 2);
    agent.process.wait_for_stdout(" [INFO] agent: Restored 2 tag(s) from ");
    agent.sees_tags("a", &[("by", "hand"), ("role", "web")]);
    assert!(kept.contains("web"), "{kept}");
    // A mistake changes nothing, and a file that is gone comes back.
    world.write("tags.json", "{role: web}");
    reload(&agent, 3);
    agent.process.wait_for_stdout("==> Failed to update tags: Failed to decode tags file: ");
    fs::remove_file(&file).expect("a file");
    reload(&agent, 4);
    wait_for("the tags file", || {
        let text = world.read("tags.json");
        if text.contains("hand") { Ok(()) } else { Err(text) }
    });
    agent.sees_tags("a", &[("by", "hand"), ("role", "web")]);
}

#[test]
fn tags_that_are_refused_do_not_stop_the_next_start() {
    let world = World::new(Wire::Plain);
    let file = world.path("tags.json");
    let spec = || world.agent(Ours, "a").with("-tags-file").with(&file);
    let mut agent = spec().start();
    agent.does(&["tags", "-set", "role=web"]);
    let said = agent.told(&["tags", "-set", &format!("x={}", "y".repeat(600))]);
    assert_eq!(said.code, Some(1), "{said:?}");
    agent.halt();
    spec().start().sees_tags("a", &[("role", "web")]);
}

#[test]
fn own_files_in_the_folder_of_configuration_are_no_configuration() {
    let world = World::new(Wire::Plain);
    let folder = world.path("etc");
    fs::create_dir(&folder).expect("a folder");
    let keys = world.write("etc/keyring.json", &format!("[\"{KEY}\"]"));
    let tags = world.path("etc/tags.json");
    let names =
        serde_json::json!({"tags_file": tags, "snapshot_path": world.path("etc/members.json")});
    world.write("etc/agent.json", &names.to_string());
    let spec =
        || world.agent(Ours, "a").keyring_file(keys.clone()).with("-config-dir").with(&folder);
    let mut agent = spec().start();
    assert!(agent.process.stdout().contains("Encrypted: true\n"));
    agent.does(&["tags", "-set", "role=web"]);
    agent.halt();
    let agent = spec().start();
    agent.sees_tags("a", &[("role", "web")]);
    reload(&agent, 1);
    agent.does(&["tags", "-set", "after=reload"]);
    assert!(!agent.process.stdout().contains("Failed to reload"), "{}", agent.process.stdout());
}

/// Installs a key, as the operator is told about it.
fn install(agent: &Agent, key: &str) -> String {
    let said = agent.told(&["keys", "-install", key]);
    format!("{}{}", said.stdout, said.stderr)
}

#[test]
fn a_keyring_that_is_mounted_or_shared_stays_its_owner_s() {
    namespace::isolate_or_skip(|| {
        let world = World::new(Wire::Plain);
        let secret = world.write("secret", &format!("[\"{KEY}\"]"));
        std::os::unix::fs::chown(&secret, Some(4_321), Some(4_321)).expect("root may");
        fs::set_permissions(&secret, PermissionsExt::from_mode(0o640)).expect("root may");
        // As containers are given secrets: the file is a mount of its own.
        let mounted = world.write("keyring.json", "");
        namespace::bind(&secret, &mounted);
        for file in [mounted, secret] {
            let agent = world.agent(Ours, "a").keyring_file(file.clone()).start();
            let said = install(&agent, KEY_2);
            assert!(said.contains("Successfully installed key!"), "{said}");
            let text = fs::read_to_string(&file).expect("a file");
            assert!(text.contains(KEY) && text.contains(KEY_2), "{text}");
            let found = fs::metadata(&file).expect("a file");
            assert_eq!((found.uid(), found.gid(), found.mode() & 0o777), (4_321, 4_321, 0o640));
            agent.does(&["keys", "-remove", KEY_2]);
        }
    });
}

#[test]
fn a_key_that_cannot_be_stored_is_not_used() {
    namespace::isolate_or_skip(|| {
        let world = World::new(Wire::Plain);
        let disk = full_disk(&world);
        let file = disk.join("keyring.json");
        fs::write(&file, format!("[\"{KEY}\"]")).expect("room");
        let agent = world.agent(Ours, "a").keyring_file(file.clone()).start();
        fill(&disk);
        let said = install(&agent, KEY_2);
        assert!(said.contains("no space left on device; the change is undone"), "{said}");
        let listed = agent.does(&["keys", "-list"]);
        assert!(listed.contains(KEY) && !listed.contains(KEY_2), "{listed}");
        assert!(fs::read_to_string(&file).expect("a file").contains(KEY));
        fs::remove_file(disk.join("filler")).expect("a file");
        assert!(install(&agent, KEY_2).contains("Successfully installed key!"));
        assert_eq!(fs::read_dir(&disk).expect("a folder").count(), 1, "no secrets lie about");
    });
}

/// A disk of a few pages that only this test sees.
fn full_disk(world: &World) -> std::path::PathBuf {
    let disk = world.path("disk");
    namespace::small_disk(&disk, "64k");
    disk
}

fn fill(disk: &Path) {
    // The disk ends before the file does.
    let _ = fs::write(disk.join("filler"), vec![0; 1 << 20]);
}

#[test]
fn a_snapshot_torn_by_a_full_disk_is_mended_when_there_is_room() {
    namespace::isolate_or_skip(|| {
        let world = World::new(Wire::Plain);
        let disk = full_disk(&world);
        let file = disk.join("snapshot");
        // The rest of its page takes the beginning of a line.
        fs::write(&file, format!("#{}\n", "x".repeat(4_080))).expect("room");
        fill(&disk);
        let agent = world.agent(Ours, "a").with("-snapshot").with(&file).start();
        let refused = " [ERR] serf: Failed to update snapshot: no space left on device";
        agent.process.wait_for_stdout(refused);
        fs::remove_file(disk.join("filler")).expect("a file");
        wait_for("the whole snapshot", || {
            let text = fs::read_to_string(&file).expect("a snapshot");
            if text.starts_with("alive: a ") && text.ends_with('\n') { Ok(()) } else { Err(text) }
        });
        agent.process.wait_for_stdout("serf: Snapshot writes have recovered");
    });
}

#[test]
fn a_snapshot_that_somebody_removed_is_written_anew() {
    let world = World::new(Wire::Plain);
    let file = world.path("snapshot");
    let agent = world.agent(Ours, "a").with("-snapshot").with(&file).start();
    let is_back = |what: &str| {
        wait_for(what, || {
            let text = world.read("snapshot");
            if text.starts_with("alive: a ") && !text.contains("other") {
                Ok(())
            } else {
                Err(text)
            }
        });
    };
    is_back("the first snapshot");
    fs::remove_file(&file).expect("a file");
    is_back("a new one after it was removed");
    world.write("other", "alive: other 127.0.0.1:1\n");
    fs::rename(world.path("other"), &file).expect("a file");
    is_back("a new one in the place of another");
    world.write("snapshot", "");
    is_back("a new one after it was emptied");
    agent.does(&["info"]);
}

#[test]
fn what_is_no_file_is_refused_at_once() {
    let world = World::new(Wire::Plain);
    at_once(&["-config-file", "-tags-file", "-keyring-file", "-snapshot"], |flag| {
        let said = world.agent(Ours, "a").with(*flag).with("/dev/zero").run();
        assert_eq!(said.code, Some(1), "{flag}");
        assert!(said.stdout.contains("/dev/zero: is a device, not a file"), "{flag}: {said:?}");
        let pipe = world.path(flag);
        mknodat(CWD, &pipe, FileType::Fifo, Mode::RWXU, 0).expect("a pipe");
        let said = world.agent(Ours, "a").with(*flag).with(&pipe).run();
        assert_eq!(said.code, Some(1), "{flag}");
        assert!(said.stdout.contains("pipe"), "{flag}: {said:?}");
    });
}

#[test]
fn keys_that_a_killed_agent_left_are_removed() {
    let world = World::new(Wire::Plain);
    let mut gone = std::process::Command::new("true").spawn().expect("it starts");
    gone.wait().expect("it ends");
    let secret = format!("[\"{KEY}\"]");
    let keys = world.write("keys.json", &secret);
    let left = world.write(&format!("keys.json.{}.tmp", gone.id()), &secret);
    let busy = world.write(&format!("keys.json.{}.tmp", std::process::id()), &secret);
    let agent = world.agent(Ours, "a").keyring_file(keys).start();
    agent.process.wait_for_stdout(&format!(" [INFO] agent: Removed {}, left by ", left.display()));
    assert!(!left.exists() && busy.exists());
}
