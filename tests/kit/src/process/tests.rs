//! The harness itself, with shell scripts as processes.

use super::*;

fn shell(script: &str, output: Output) -> Process {
    Launch::new(Command::new("sh").args(["-c", script])).output(output).start()
}

#[test]
fn output_and_status_are_kept() {
    for (output, stdout, stderr) in [
        (Output::Files, "out\n", "err\n"),
        (Output::Pipes, "out\n", "err\n"),
        (Output::Merged, "out\nerr\n", ""),
    ] {
        let done = shell("echo out; echo err >&2; exit 3", output).finish();
        assert_eq!((done.status.code(), &*done.stdout, &*done.stderr), (Some(3), stdout, stderr));
    }
}

#[test]
fn a_pipe_is_read_until_the_last_child_has_closed_it() {
    let process = shell("(sleep 0.2; echo late) &", Output::Pipes);
    assert_eq!(process.wait_for_stdout("late"), "late\n");
}

#[test]
fn a_wait_for_output_ends_with_the_process() {
    for output in [Output::Files, Output::Pipes] {
        assert!(!shell("echo other", output).poll_stdout(Duration::MAX, |it| it == "never"));
    }
}

#[test]
fn a_dropped_process_leaves_nothing_behind() {
    let process = shell("exec sleep 300", Output::Files);
    let Capture::Temporary(file) = &process.stdout else { panic!("{process:?}") };
    let (file, probe) = (file.clone(), format!("kill -0 {}", process.id()));
    assert_eq!(process.poll_exit(Duration::from_millis(10)), None);
    drop(process);
    assert!(!file.exists());
    assert!(!shell(&probe, Output::Files).wait().success());
}

#[cfg(feature = "signals")]
#[test]
fn a_dropped_group_leader_takes_its_children_along() {
    use std::io::{self, Read as _};

    let (mut reader, writer) = io::pipe().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "sleep 300 & echo started; wait"]);
    let launch = Launch::new(&mut command).output(Output::Redirected(writer.into()));
    let process = launch.in_own_group().start();
    reader.read_exact(&mut [0; 8]).unwrap();
    drop(process);
    let rest = thread::spawn(move || io::read_to_string(reader));
    wait_for("`sleep` closes the pipe", || rest.is_finished());
}

#[cfg(all(target_os = "linux", feature = "signals"))]
#[test]
fn sigstop_has_taken_effect_when_it_returns() {
    let process = shell("exec sleep 300", Output::Files);
    for _ in 0..50 {
        process.signal(Signal::SIGSTOP);
        let status = std::fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
        assert!(status.contains("T (stopped)"), "{status}");
        process.signal(Signal::SIGCONT);
    }
}
