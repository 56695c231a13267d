//! The snapshot file, and the attempts that follow a start from it: docs/protocol.md, "Snapshot" and "Restart".

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use uwasa_core::config::Config;
use uwasa_core::snapshot::Record;
use uwasa_core::time::{MILLISECOND, SECOND, duration_nanos};
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::process::{Duty, Process};
use super::step::Step;

/// How long a line may wait, and one with the event or query clock.
const FLUSH_AFTER: Nanos = 500 * MILLISECOND;
const CLOCK_FLUSH_AFTER: Nanos = 5 * MILLISECOND;
const SYNC_AFTER: Nanos = SECOND;
/// When the unknown members are tried again, how fast, and when they count as failed.
const RETRY_AFTER: Nanos = 5 * SECOND;
const RETRY_EVERY: Nanos = 100 * MILLISECOND;
pub(super) const SILENT_FOR: Nanos = 15 * SECOND;

/// What a file says.
#[derive(Default)]
pub(super) struct Saved {
    members: BTreeMap<String, String>,
    /// Those of members, events and queries.
    pub(super) clocks: [u64; 3],
    /// The same if a leave does not cancel them.
    compacted: [u64; 3],
    has_event_clock: bool,
    /// The member that has claimed that clock since its last start.
    owner: Option<String>,
}

impl Saved {
    pub(super) fn read(file: &[u8], rejoins: bool) -> Self {
        let mut this = Self::default();
        this.apply(&String::from_utf8_lossy(file), rejoins);
        Self { compacted: this.clocks, ..this }
    }

    pub(super) fn is_claimed_by(&self, name: &str) -> bool {
        self.has_event_clock && self.owner.as_deref() == Some(name)
    }

    pub(super) fn lists_with_others(&self, name: &str) -> bool {
        self.members.len() > 1 && self.members.contains_key(name)
    }

    pub(super) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    fn apply(&mut self, text: &str, rejoins: bool) {
        for line in text.split_inclusive('\n').filter_map(|it| it.strip_suffix('\n')) {
            self.owner = line.strip_prefix("# events of ").map(str::to_owned).or(self.owner.take());
            let (kind, rest) = line.split_once(": ").unwrap_or((line, ""));
            let clock = ["clock", "event-clock", "query-clock"].iter().position(|it| *it == kind);
            match (kind, rest.rsplit_once(' '), clock.zip(rest.parse().ok())) {
                ("alive", Some((name, addr)), _) => {
                    self.members.insert(name.into(), addr.into());
                    self.owner.take_if(|it| it == name);
                }
                ("not-alive", ..) => drop(self.members.remove(rest)),
                ("leave", ..) if !rejoins => {
                    (self.members, self.clocks, self.has_event_clock) = Default::default()
                }
                (_, _, Some((clock, ltime))) => {
                    self.has_event_clock |= clock == 1;
                    (self.clocks[clock], self.compacted[clock]) = (ltime, ltime)
                }
                _ => {}
            }
        }
    }
}

/// What the file must hold when the process ends.
pub(super) struct Journal {
    flushed: Saved,
    /// The later lines, and when each is flushed at the latest.
    pending: VecDeque<(Nanos, String)>,
    rejoins: bool,
    /// The member's name if its rules have claims, and whether it has one.
    name: Option<String>,
    is_claimed: bool,
    /// Each event clock, and when it is synced at the latest; `None`: its rules sync none.
    syncs: Option<Vec<(Nanos, u64)>>,
}

impl Journal {
    pub(super) fn new(flushed: Saved, [host, name]: [&str; 2], config: &Config) -> Self {
        let rules = config.rules_of(host);
        Self {
            is_claimed: flushed.is_claimed_by(name),
            flushed,
            pending: VecDeque::new(),
            rejoins: config.rejoin_after_leave,
            name: rules.catch_up_events.then(|| name.into()),
            syncs: rules.catch_up_events.then(Vec::new),
        }
    }

    pub(super) fn append(&mut self, record: &Record, now: Nanos) {
        self.flush(now);
        let mut line = Vec::new();
        record.write(&mut line);
        let is_urgent = matches!(record, Record::EventClock(_) | Record::QueryClock(_));
        let due = now + if is_urgent { CLOCK_FLUSH_AFTER } else { FLUSH_AFTER };
        self.pending.push_back((due, String::from_utf8_lossy(&line).into()));
        if let Record::EventClock(ltime) = *record {
            self.is_claimed = true;
            self.syncs.iter_mut().for_each(|it| it.push((now + SYNC_AFTER, ltime)));
        }
        if let Some(name) = self.name.as_ref().filter(|_| self.is_claimed) {
            self.pending.push_back((due, format!("# events of {name}\n")));
        }
    }

    /// After a power failure, only the events of the last second may run again.
    pub(super) fn check_synced(&self, file: &[u8], now: Nanos) -> Verdict {
        let due = self.syncs.iter().flatten().rfind(|it| it.0 < now).map_or(0, |it| it.1);
        let found = Saved::read(file, true).clocks[1];
        ensure!(found >= due, "has synced the event clock {found} instead of {due}");
        Ok(())
    }

    fn flush(&mut self, now: Nanos) {
        let due = self.pending.iter().rposition(|it| it.0 < now).map_or(0, |it| it + 1);
        self.pending.drain(..due).for_each(|it| self.flushed.apply(&it.1, self.rejoins));
    }

    /// `now` is [`Nanos::MAX`] for a process that has closed its file.
    pub(super) fn check(&mut self, file: &[u8], now: Nanos) -> Verdict {
        self.flush(now);
        let found = Saved::read(file, self.rejoins);
        let is_found = |it: &Saved| {
            let has_clock =
                |at: usize| [it.clocks[at], it.compacted[at]].contains(&found.clocks[at]);
            it.members == found.members
                && (0..3).all(has_clock)
                && self.name.iter().all(|me| it.is_claimed_by(me) == found.is_claimed_by(me))
        };
        while !is_found(&self.flushed) {
            let line = self.pending.pop_front();
            ensure!(
                line.is_some(),
                "leaves a snapshot that lacks a line which was due, or is wrong"
            );
            line.iter().for_each(|it| self.flushed.apply(&it.1, self.rejoins));
        }
        Ok(())
    }
}

struct Remembered {
    name: String,
    addr: SocketAddr,
    /// It has been dialed since the start, and is not owed another attempt.
    is_tried: bool,
    is_retried: bool,
}

/// The members of the snapshot that the node has not heard of.
pub(super) struct Restart {
    unknown: Vec<Remembered>,
    /// The node may still count these as remembered.
    all: Vec<(String, SocketAddr)>,
    /// Nobody has answered, and the retries have not begun.
    is_searching: bool,
}

impl Restart {
    pub(super) fn new(saved: &Saved, me: &str, own: SocketAddr) -> Self {
        let member = |(name, addr): (&String, &String)| {
            let addr = addr.parse().ok().filter(|it| name != me && *it != own)?;
            Some(Remembered { name: name.clone(), addr, is_tried: false, is_retried: false })
        };
        let unknown = Vec::from_iter(saved.members.iter().filter_map(member));
        let all = unknown.iter().map(|it| (it.name.clone(), it.addr)).collect();
        Self { unknown, all, is_searching: true }
    }

    pub(super) fn may_remember(&self, name: &str) -> bool {
        self.all.iter().any(|it| it.0 == name)
    }

    /// The address of a member that is still unknown.
    pub(super) fn addr_of(&self, name: &str) -> Option<SocketAddr> {
        self.unknown.iter().find(|it| it.name == name).map(|it| it.addr)
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.unknown.retain(|it| it.name != name);
    }

    pub(super) const fn on_answer(&mut self) {
        self.is_searching = false;
    }
}

impl Process {
    /// The node has dialed an address, or has a stream to it. Returns whether the snapshot has it.
    pub(super) fn try_remembered(&mut self, to: SocketAddr, now: Nanos) -> bool {
        for it in self.restart.unknown.iter_mut().filter(|it| it.addr == to) {
            it.is_tried = true;
            it.is_retried |= now >= self.started_at + RETRY_AFTER;
        }
        self.restart.all.iter().any(|it| it.1 == to)
    }

    pub(super) fn check_restart(&mut self, step: &Step<'_>) -> Verdict {
        if self.restart.unknown.is_empty() {
            return Ok(());
        }
        let mut unknown = std::mem::take(&mut self.restart.unknown);
        unknown.retain(|it| self.commands.is_alive() && self.record(&it.name, step).is_none());
        let age = step.now - self.started_at;
        self.restart.is_searching &= age < RETRY_AFTER;
        ensure!(
            !self.restart.is_searching
                || unknown.iter().all(|it| it.is_tried)
                || self.streams.has_dialed(),
            "does not try the next member of its snapshot"
        );
        let retries = RETRY_EVERY * (self.restart.all.len() as u64 + 1);
        let retried_by = self.late_at.max(self.started_at + RETRY_AFTER) + retries;
        for it in &mut unknown {
            // An address at which another member is known needs no attempt.
            it.is_retried |= age >= RETRY_AFTER && self.streams.is_open_to(it.addr)
                || self.table.iter().any(|row| row.status.is_some() && row.addr() == it.addr);
            ensure!(
                it.is_retried || step.now <= retried_by,
                "does not retry {}, a member of its snapshot",
                it.name
            );
        }
        self.restart.unknown = unknown;
        Ok(())
    }

    pub(super) fn restart_duties(&self, duty: &mut Duty, step: &Step<'_>) {
        if !self.restart.unknown.is_empty() {
            let retries = RETRY_EVERY * self.restart.all.len() as u64;
            let since = self.late_at.max(self.started_at + SILENT_FOR) + retries;
            // A ping and a join, each with a dial.
            let attempt = 4 * duration_nanos(step.config.tcp_timeout) + SECOND;
            duty.add(since + attempt, "list the silent members of its snapshot as failed");
        }
    }
}
