//! Running the program, and comparing what it prints.

use std::process::{Command, Stdio};
use std::sync::LazyLock;

use regex::Regex;
use uwasa_testkit::process::{Launch, Output, Signal};
use uwasa_testkit::wait::DEADLINE;

/// What a run gave.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Outcome {
    pub(crate) stdout: Vec<u8>,
    pub(crate) exit: Option<i32>,
}

/// The program under test, without the caller's settings.
pub(crate) fn serf() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serf"));
    command.env_remove("SERF_RPC_ADDR").env_remove("SERF_RPC_AUTH").stdin(Stdio::null());
    command
}

/// Runs a command to its end.
pub(crate) fn run(command: &mut Command) -> Outcome {
    let output = command.output().expect("the program starts");
    Outcome { stdout: output.stdout, exit: output.status.code() }
}

/// Runs a command, and interrupts it when it has printed as many lines as it should.
pub(crate) fn interrupt_after(command: &mut Command, lines: usize) -> Outcome {
    let process = Launch::new(command).output(Output::Pipes).start();
    // Missing lines show when the caller compares the output.
    process.poll_stdout(DEADLINE, |stdout| stdout.matches('\n').count() >= lines);
    process.signal(Signal::SIGINT);
    let exit = process.finish().status.code();
    Outcome { stdout: process.stdout_bytes(), exit }
}

/// The lines of an output, sorted, without what varies from run to run.
pub(crate) fn normal(text: &[u8]) -> Vec<String> {
    static VARYING: LazyLock<[(Regex, &str); 4]> = LazyLock::new(|| {
        [
            (r"\d{4}/\d\d/\d\d \d\d:\d\d:\d\d", "{TS}"),
            (r"\d+\.\d\d\d ms", "{MS} ms"),
            (r"\d+\.\d\d sec", "{S2} sec"),
            (r"127\.0\.0\.1:\d{5}", "127.0.0.1:{PORT}"),
        ]
        .map(|(pattern, placeholder)| (Regex::new(pattern).expect("a pattern"), placeholder))
    });
    let text = String::from_utf8_lossy(text).into_owned();
    let replaced = VARYING.iter().fold(text, |text, (pattern, placeholder)| {
        pattern.replace_all(&text, *placeholder).into_owned()
    });
    let mut lines: Vec<String> = replaced.split('\n').map(with_sorted_tags).collect();
    lines.sort();
    lines
}

/// The tags of a member come in random order.
fn with_sorted_tags(line: &str) -> String {
    let words = line.split(' ').map(|word| {
        let mut tags: Vec<&str> = word.split(',').collect();
        if tags.iter().all(|tag| tag.contains('=')) {
            tags.sort_unstable();
        }
        tags.join(",")
    });
    words.collect::<Vec<_>>().join(" ")
}
