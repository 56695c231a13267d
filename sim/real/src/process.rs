//! The process of one agent. A thread of its own starts it and waits for its end, and a second one copies its log.
//!
//! Member events are read from the log, because an agent holds those of its event stream back for up to 3 s to coalesce them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use crate::sandbox::{Network, Signal, signal_group, spawn_group};
use tokio::sync::oneshot;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_scenario::NodeIndex;

use crate::journal::{Journal, lock};

pub(crate) const LOG: &str = "agent.log";
pub(crate) const CONFIG: &str = "config.json";
/// A longer line is copied in parts.
const LINE_BYTES_MAX: u64 = 64 * 1_024;

/// What a process is started with.
pub(crate) struct Launch {
    pub(crate) program: PathBuf,
    pub(crate) directory: PathBuf,
    pub(crate) network: Arc<Network>,
    /// The host, and how often it has started an agent.
    pub(crate) id: (NodeIndex, u32),
    pub(crate) journal: Arc<Journal>,
    pub(crate) hosts: Arc<BTreeMap<String, NodeIndex>>,
    /// Writes its files, once the host's last process has ended.
    pub(crate) prepare: Box<dyn FnOnce() -> io::Result<()> + Send>,
}

enum Stage {
    /// With the signals that it gets as soon as it exists.
    Starting(Vec<Signal>),
    Running(u32),
    Ended,
}

pub(crate) struct Process {
    stage: Arc<Mutex<Stage>>,
    thread: JoinHandle<()>,
}

pub(crate) type Exit = oneshot::Receiver<io::Result<ExitStatus>>;

impl Process {
    /// Starts the agent after `before` has ended, which must have been killed.
    pub(crate) fn start(launch: Launch, before: Option<Self>) -> io::Result<(Self, Exit)> {
        let (stage, (sender, exit)) =
            (Arc::new(Mutex::new(Stage::Starting(Vec::new()))), oneshot::channel());
        let own = Arc::clone(&stage);
        let thread = std::thread::Builder::new().name("agent".into()).spawn(move || {
            before.into_iter().for_each(Self::wait);
            let status = run(launch, &own);
            *lock(&own) = Stage::Ended;
            let _was_killed = sender.send(status);
        })?;
        Ok((Self { stage, thread }, exit))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        match &mut *lock(&self.stage) {
            Stage::Starting(pending) => pending.push(signal),
            Stage::Running(group) => signal_group(*group, signal),
            Stage::Ended => {}
        }
    }

    pub(crate) fn wait(self) {
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }
}

fn run(launch: Launch, stage: &Mutex<Stage>) -> io::Result<ExitStatus> {
    let Launch { program, directory, network, id, journal, hosts, prepare } = launch;
    prepare()?;
    network.enter()?;
    let mut log = File::options().create(true).append(true).open(directory.join(LOG))?;
    let (output, input) = io::pipe()?;
    let mut command = Command::new(program);
    command.args(["agent", &format!("-config-file={CONFIG}")]).current_dir(directory);
    // It must not report to the service manager of this machine.
    command
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::null())
        .stdout(input.try_clone()?)
        .stderr(input);
    let mut child = spawn_group(&mut command)?;
    // The command holds the pipe open.
    drop(command);
    let group = child.id();
    {
        let mut stage = lock(stage);
        if let Stage::Starting(pending) = std::mem::replace(&mut *stage, Stage::Running(group)) {
            pending.into_iter().for_each(|signal| signal_group(group, signal));
        }
    }
    let (mut output, mut line) = (BufReader::new(output), Vec::new());
    let mut copy = move || -> io::Result<()> {
        while output.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
            if let Some((member, status)) = member_event(&String::from_utf8_lossy(&line), &hosts) {
                journal.add_member(id, member, status);
            }
            log.write_all(&line)?;
            line.clear();
        }
        Ok(())
    };
    let kill = move || signal_group(group, Signal::Kill);
    let copier = std::thread::Builder::new()
        .name("log".into())
        .spawn(move || copy().inspect_err(|_| kill()));
    let copier = copier.inspect_err(|_| kill());
    let status = child.wait();
    // A child of the agent may hold the pipe open, which must not hide a crash. After a success, that child may be the agent itself.
    if !status.as_ref().is_ok_and(ExitStatus::success) {
        kill();
    }
    let copied = copier?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    // What is left of the group would hold ports that the next agent needs.
    kill();
    copied.and(status)
}

/// Reads a line such as `[INFO] serf: EventMemberLeave (forced): host3 10.0.0.3`.
fn member_event(
    line: &str,
    hosts: &BTreeMap<String, NodeIndex>,
) -> Option<(NodeIndex, Option<MemberStatus>)> {
    let (kind, rest) = line.split_once("serf: EventMember")?.1.trim_end().split_once(": ")?;
    let status = match kind.trim_end_matches(" (forced)") {
        "Join" => Some(MemberStatus::Alive),
        "Leave" => Some(MemberStatus::Left),
        "Failed" => Some(MemberStatus::Failed),
        "Reap" => None,
        _ => return None,
    };
    let host = hosts.get(rest).or_else(|| hosts.get(rest.rsplit_once(' ')?.0))?;
    Some((*host, status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_events_are_read_from_the_logs_of_serf_and_consul() {
        let hosts = BTreeMap::from([("db 1".to_owned(), 4)]);
        for (line, status) in [
            (
                "    2027/01/04 08:08:39 [INFO] serf: EventMemberJoin: db 1 10.0.0.5\n",
                Some(Some(MemberStatus::Alive)),
            ),
            (
                "[INFO]  agent.server.serf.lan: serf: EventMemberFailed: db 1 10.0.0.5",
                Some(Some(MemberStatus::Failed)),
            ),
            (
                "[INFO] serf: EventMemberLeave (forced): db 1 10.0.0.5",
                Some(Some(MemberStatus::Left)),
            ),
            ("[INFO] serf: EventMemberReap: db 1", Some(None)),
            ("[INFO] serf: EventMemberUpdate: db 1", None),
            ("[INFO] serf: EventMemberJoin: db 1.dc1 10.0.0.5", None),
        ] {
            assert_eq!(member_event(line, &hosts), status.map(|it| (4, it)), "{line}");
        }
    }
}
