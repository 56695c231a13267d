//! Which commands go to the whole program, and what that gets.
#![cfg(unix)]

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

const GOSSIP: &str = "title = 't'\nnodes = 4\nseeds = 1\nduration = '3s'\n";
const NOTICE: &str = "This command needs the servers or the lab.";
/// The exit status of the script that stands in for Cargo.
const OF_CARGO: i32 = 42;

fn capsule(scenario: &str) -> String {
    format!(
        "[capsule]\nformat = 1\nversion = '0.1.0'\ncommit = 'unknown'\nseed = 1\ninvariant = 'calm'\nat = '1s'\n\
         text = 't'\nscenario = \"\"\"\n{scenario}\"\"\"\n"
    )
}

/// A directory with scenarios and capsules, in which `sh run …` stands in for `cargo run …`.
fn folder(test: &str, script: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("handover-{test}"));
    if dir.exists() {
        fs::remove_dir_all(&dir).expect("an old directory can go");
    }
    fs::create_dir_all(&dir).expect("a directory for the test");
    let servers = format!("{GOSSIP}servers = 3\n");
    for (name, text) in [
        ("run", script),
        ("g.toml", GOSSIP),
        ("s.toml", &servers),
        ("g.capsule.toml", &capsule(GOSSIP)),
    ] {
        fs::write(dir.join(name), text).expect("a file");
    }
    dir
}

fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim-gossip"));
    command.current_dir(dir).args(args).env("CARGO", "/bin/sh");
    command.env("CARGO_MANIFEST_DIR", env!("CARGO_MANIFEST_DIR")).env("CARGO_PKG_NAME", "x");
    command
}

fn sim(dir: &Path, words: &str) -> (Output, String) {
    let output = command(dir, &Vec::from_iter(words.split(' '))).output().expect("it starts");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    (output, errors)
}

#[test]
fn commands_without_servers_or_the_lab_stay() {
    let dir = folder("stay", "exit 42");
    for (words, code) in [
        ("run g.toml", 0),
        ("why reports/g host1 host2", 0),
        ("why g.toml host1 host2", 0),
        ("replay g.toml --seed 1", 0),
        ("sweep g.toml --grid nodes=3,4 --out sweep", 0),
        ("compare g.toml --set-b nodes=5", 0),
        ("rehearse g.toml --seeds 1", 0),
        ("tune g.toml --set expect=[]", 2),
        ("validate s.toml three-servers", 0),
        ("list", 0),
        ("run missing.toml", 2),
        ("run s.toml --set nodes=-1", 2),
        ("play --help", 0),
        ("papers --help", 0),
        ("audit rules --help", 0),
    ] {
        let (output, errors) = sim(&dir, words);
        assert_eq!(output.status.code(), Some(code), "{words}: {errors}");
    }
}

#[test]
fn commands_with_servers_or_the_lab_are_handed_over_before_any_output() {
    let dir = folder("go", "exit 42");
    for words in [
        "run three-servers",
        "run g.toml s.toml --junit junit.xml",
        "run g.toml --set servers=3",
        "run g.toml --config-file agent.json",
        "validate g.toml --config-dir .",
        "why s.toml --leader",
        "replay s.toml --seed 1",
        "run g.toml --model",
        "replay g.toml --seed 1 --model",
        "replay g.capsule.toml",
        "shrink g.capsule.toml",
        "swarm --count 1",
        "swarm g.toml",
        "overlay g.toml --measured m.jsonl",
        "sweep s.toml --out sweep",
        "sweep g.toml --grid servers=1,3 --out sweep",
        "compare g.toml s.toml",
        "compare g.toml --set-a servers=3",
        "compare g.toml --config-b agent.json",
        "rehearse s.toml",
        "rehearse g.toml --config-dir .",
        "tune s.toml",
        "tune g.toml --config-file agent.json",
        "audit why --count 1",
        "papers --quick",
        "run /dev/stdin",
        "play",
    ] {
        let (output, errors) = sim(&dir, words);
        assert_eq!(output.status.code(), Some(OF_CARGO), "{words}: {errors}");
        assert!(errors.starts_with(NOTICE) && errors.lines().count() == 1, "{words}: {errors}");
        assert!(output.stdout.is_empty(), "{words}");
    }
    assert_eq!(fs::read_dir(&dir).expect("the directory").count(), 4, "nothing is written");
}

#[test]
fn cargo_gets_the_arguments_but_not_the_variables_of_this_package() {
    let dir = folder("arguments", "printf '%s\\n' \"$@\" \"[$CARGO_PKG_NAME$CARGO_MANIFEST_DIR]\"");
    let output =
        command(&dir, &["run", "s.toml", "--set", "title=a b"]).output().expect("it starts");
    let expected = format!(
        "--release\n--bin\nsim\n--manifest-path\n{}/../../Cargo.toml\n--\nrun\ns.toml\n--set\ntitle=a b\n[]\n",
        env!("CARGO_MANIFEST_DIR")
    );
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[test]
fn the_whole_program_takes_the_process_over() {
    let dir = folder("process", "echo $$; kill -TERM $$");
    let child = command(&dir, &["play"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    let child = child.expect("it starts");
    let (id, output) = (child.id(), child.wait_with_output().expect("it ends"));
    assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{id}\n"));
    assert_eq!(output.status.signal(), Some(15));
}

#[test]
fn a_pipe_is_left_unread_for_the_whole_program() {
    use std::io::Write as _;

    let dir = folder("pipe", "read -r line; echo \"$line\"");
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(GOSSIP.as_bytes()).expect("it fits");
    drop(writer);
    let output = command(&dir, &["run", "/dev/stdin"]).stdin(reader).output().expect("it starts");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "title = 't'\n");
}

#[test]
fn without_cargo_it_names_the_remedy() {
    let dir = folder("alone", "");
    let output = command(&dir, &["play"]).env_remove("CARGO").output().expect("it starts");
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("run it with `cargo sim`"));
}
