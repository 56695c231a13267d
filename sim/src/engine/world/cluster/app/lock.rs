//! A client that does what `consul lock` does, again and again: create a session, acquire the key, work, release it.

use bytes::Bytes;
use serde::Deserialize;
use uuid::Uuid;

use super::super::SECOND;
use super::{Answer, Io, Outcome, Program, Slot, Timer};
use crate::engine::fact::{CallResult, Claim, LockLoss, LockStep, ServerFact};
use crate::scenario::Nanos;

/// The settings of `consul lock`.
const RETRY_INTERVAL: Nanos = SECOND;
const MONITOR_RETRIES: u32 = 3;
/// The API's limit.
const TTL_MAX: Nanos = 86_400 * SECOND;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Idle,
    Creating,
    /// Reads the key, or pauses before that.
    Waiting,
    Acquiring,
    /// Works, and watches the key.
    Holding {
        failures: u32,
    },
    Releasing,
    Destroying,
}

pub(super) struct Locker {
    /// Its position in the plan's `clients`.
    group: usize,
    ttl: Nanos,
    hold: Nanos,
    stage: Stage,
    /// Whether it has reported that it waits for the lock.
    competes: bool,
    key: u32,
    session: Uuid,
    /// When the request of each slot was sent.
    sent: [Nanos; 2],
    /// When the request was sent that created or last renewed the session.
    renewed: Nanos,
    /// The index of its next blocking query.
    index: u64,
    /// The value that it writes with the lock.
    value: u64,
}

#[derive(Deserialize)]
struct Created {
    #[serde(rename = "ID")]
    id: Uuid,
}

#[derive(Deserialize)]
struct Row {
    #[serde(rename = "Session", default)]
    session: Option<Uuid>,
}

fn holder(answer: &Answer) -> Option<Uuid> {
    let rows: Vec<Row> = serde_json::from_slice(answer.body.as_ref()?).ok()?;
    rows.first()?.session
}

impl Locker {
    pub(super) fn new(group: usize, ttl: Nanos, hold: Nanos) -> Self {
        Self {
            group,
            ttl: ttl.min(TTL_MAX),
            hold,
            stage: Stage::Idle,
            competes: false,
            key: 0,
            session: Uuid::nil(),
            sent: [0; 2],
            renewed: 0,
            index: 0,
            value: 0,
        }
    }

    fn emit(&self, step: LockStep, io: &mut Io<'_>) {
        io.emit(ServerFact::Lock { client: io.client, key: self.key, step });
    }

    fn put(&mut self, stage: Stage, target: &str, body: Bytes, io: &mut Io<'_>) {
        (self.stage, self.sent[0]) = (stage, io.now);
        io.http(Slot::Main, "PUT", target, body, io.plan.clients[self.group].timeout);
    }

    fn create_session(&mut self, io: &mut Io<'_>) {
        let group = &io.plan.clients[self.group];
        if io.now >= group.until {
            return;
        }
        if !std::mem::replace(&mut self.competes, true) {
            self.key = group.keys[io.rng.index(group.keys.len())];
            self.emit(LockStep::Waiting, io);
        }
        let checks = if group.session.serf_health { "\"serfHealth\"" } else { "" };
        let (ttl, delay) = (self.ttl, group.session.lock_delay);
        let body =
            format!(r#"{{"TTL":"{ttl}ns","LockDelay":"{delay}ns","NodeChecks":[{checks}]}}"#);
        self.put(Stage::Creating, "/v1/session/create", body.into(), io);
    }

    /// A blocking query, which only the loss of the session cuts short.
    fn read_key(&mut self, io: &mut Io<'_>) {
        self.sent[0] = io.now;
        let target = format!("{}?consistent&index={}", io.kv(self.key), self.index);
        io.http(Slot::Main, "GET", &target, Bytes::new(), Nanos::MAX);
    }

    fn write_key(&mut self, stage: Stage, verb: &str, io: &mut Io<'_>) {
        let target = format!("{}?{verb}={}", io.kv(self.key), self.session);
        self.put(stage, &target, Bytes::copy_from_slice(&self.value.to_le_bytes()), io);
    }

    /// Reports until when nobody else can hold the lock, given that the session was alive at `confirmed`. It can end at any
    /// time by `serfHealth`, so only the lock delay is certain.
    fn claim(&self, confirmed: Nanos, io: &mut Io<'_>) {
        let delay = io.plan.clients[self.group].session.lock_delay;
        let until = (self.renewed + self.ttl).min(confirmed + delay);
        if until > io.now {
            io.emit(ServerFact::Holds(Claim { client: io.client, key: self.key, until }));
        }
    }

    fn begin_work(&mut self, io: &mut Io<'_>) {
        if io.now >= self.renewed + self.ttl {
            return self.clean_up(io);
        }
        (self.stage, self.competes, self.index) = (Stage::Holding { failures: 0 }, false, 0);
        self.emit(LockStep::Acquired, io);
        self.claim(self.sent[0], io);
        io.set(Timer::Done, io.now.saturating_add(self.hold));
        self.read_key(io);
    }

    /// Stops working, if it does.
    fn stop_work(&self, step: LockStep, io: &mut Io<'_>) {
        if let Stage::Holding { .. } = self.stage {
            io.emit(ServerFact::Lets(Claim { client: io.client, key: self.key, until: io.now }));
            self.emit(step, io);
        }
    }

    fn lose(&mut self, why: LockLoss, io: &mut Io<'_>) {
        self.stop_work(LockStep::Lost(why), io);
        self.clean_up(io);
    }

    /// Releases the key first, because destroying a session that holds it starts the lock delay.
    fn clean_up(&mut self, io: &mut Io<'_>) {
        io.cancel(Slot::Renewal);
        [Timer::Next, Timer::Renew, Timer::Done].into_iter().for_each(|it| io.set(it, Nanos::MAX));
        self.write_key(Stage::Releasing, "release", io);
    }

    fn retry_later(&mut self, stage: Stage, io: &mut Io<'_>) {
        self.stage = stage;
        io.set(Timer::Next, io.now + RETRY_INTERVAL);
    }

    fn renew(&mut self, io: &mut Io<'_>) {
        let left = (self.renewed + self.ttl).saturating_sub(io.now);
        if left == 0 {
            return self.lose(LockLoss::NotRenewed, io);
        }
        if self.stage == Stage::Waiting && io.now >= io.plan.clients[self.group].until {
            return self.clean_up(io);
        }
        self.sent[1] = io.now;
        io.http(
            Slot::Renewal,
            "PUT",
            &format!("/v1/session/renew/{}", self.session),
            Bytes::new(),
            left,
        );
    }

    fn on_renewal(&mut self, outcome: Outcome, io: &mut Io<'_>) {
        match outcome {
            Ok(Answer { body: Some(_), .. }) => {
                self.renewed = self.sent[1];
                io.set(Timer::Renew, (self.renewed + self.ttl / 2).max(io.now + 1));
                if let Stage::Holding { .. } = self.stage {
                    self.claim(self.renewed, io);
                }
            }
            Ok(_) => self.lose(LockLoss::Revoked, io),
            Err(_) => io.set(Timer::Renew, (io.now + RETRY_INTERVAL).min(self.renewed + self.ttl)),
        }
    }

    fn on_monitor(&mut self, failures: u32, outcome: Outcome, io: &mut Io<'_>) {
        match outcome {
            Ok(answer) if holder(&answer) == Some(self.session) => {
                (self.stage, self.index) = (Stage::Holding { failures: 0 }, answer.index);
                self.read_key(io);
            }
            Ok(_) => self.lose(LockLoss::Revoked, io),
            Err(_) if failures < MONITOR_RETRIES => {
                self.retry_later(Stage::Holding { failures: failures + 1 }, io)
            }
            Err(CallResult::Error(text)) => self.lose(LockLoss::MonitorFailed(text), io),
            Err(_) => self.lose(LockLoss::NoAgent, io),
        }
    }

    fn on_session(&mut self, outcome: Outcome, io: &mut Io<'_>) {
        let body = outcome.ok().and_then(|answer| answer.body);
        let Some(Created { id }) = body.and_then(|body| serde_json::from_slice(&body).ok()) else {
            return self.retry_later(Stage::Idle, io);
        };
        (self.session, self.renewed, self.value) = (id, self.sent[0], io.ledger.new_value());
        io.ledger.begin_session(id, io.client, self.key);
        io.set(Timer::Renew, self.renewed + self.ttl / 2);
        (self.stage, self.index) = (Stage::Waiting, 0);
        self.read_key(io);
    }
}

impl Program for Locker {
    fn wake(&mut self, timer: Timer, io: &mut Io<'_>) {
        match timer {
            Timer::Renew => self.renew(io),
            Timer::Done => {
                self.stop_work(LockStep::Released, io);
                self.clean_up(io);
            }
            _ if self.stage == Stage::Idle => self.create_session(io),
            Timer::Next | Timer::MainTimeout | Timer::RenewalTimeout => self.read_key(io),
        }
    }

    fn observe(&mut self, slot: Slot, outcome: Outcome, io: &mut Io<'_>) {
        match (self.stage, outcome) {
            (_, outcome) if slot == Slot::Renewal => self.on_renewal(outcome, io),
            (Stage::Creating, outcome) => self.on_session(outcome, io),
            (Stage::Waiting, Ok(answer)) => match holder(&answer) {
                // An acquire whose response was lost.
                Some(session) if session == self.session => self.begin_work(io),
                _ if io.now >= io.plan.clients[self.group].until => self.clean_up(io),
                Some(_) => {
                    self.index = answer.index;
                    self.read_key(io);
                }
                None => self.write_key(Stage::Acquiring, "acquire", io),
            },
            (Stage::Acquiring, Ok(Answer { body: Some(body), .. }))
                if body.starts_with(b"true") =>
            {
                self.begin_work(io);
            }
            // Another client was faster, the lock delay is not over, or the request has failed.
            (Stage::Waiting | Stage::Acquiring, _) => {
                self.index = 0;
                self.retry_later(Stage::Waiting, io);
            }
            (Stage::Holding { failures }, outcome) => self.on_monitor(failures, outcome, io),
            (Stage::Releasing, _) => {
                self.put(
                    Stage::Destroying,
                    &format!("/v1/session/destroy/{}", self.session),
                    Bytes::new(),
                    io,
                );
            }
            (Stage::Destroying | Stage::Idle, _) => {
                self.stage = Stage::Idle;
                io.pause(io.plan.clients[self.group].every);
            }
        }
    }

    fn interrupt(&mut self, is_off: bool, io: &mut Io<'_>) {
        if is_off {
            self.stop_work(LockStep::Lost(LockLoss::HostOff), io);
        }
        (self.stage, self.competes) = (Stage::Idle, false);
    }
}
