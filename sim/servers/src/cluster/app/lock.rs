//! A client that runs `consul lock` again and again. [`Lock`] makes the decisions.

use serde::Deserialize;
use serde_json::json;
use uuid::Uuid;
use uwasa_consul_core::lock::{
    Error, Event, Lane, Lock, Loss, MONITOR_RETRIES, Output, RETRY_INTERVAL, Reply, Request,
    Session, Settings,
};
use uwasa_core::time::Instant;
use uwasa_sim_engine::fact::{CallResult, Claim, LockLoss, LockStep, ServerFact};
use uwasa_sim_scenario::Nanos;

use super::super::{SECOND, holders};
use super::{Io, Outcome, Program, Slot, Timer};

/// The API's limit.
const TTL_MAX: Nanos = 86_400 * SECOND;

#[derive(Default)]
pub(super) struct Locker {
    /// Its position in the plan's `clients`.
    group: usize,
    ttl: Nanos,
    hold: Nanos,
    key: u32,
    /// `None` while it has no session.
    lock: Option<Lock<CallResult>>,
    /// It has reported that it waits for the lock, and has not got it yet.
    competes: bool,
    works: bool,
    /// When it last asked for a session or a renewal, and when it last did so with success. Checkers get this account, not
    /// that of the code that they check.
    sent: Nanos,
    renewed: Nanos,
}

#[derive(Deserialize)]
struct Created {
    #[serde(rename = "ID")]
    id: Uuid,
}

fn cause(loss: Loss<CallResult>) -> LockLoss {
    match loss {
        Loss::Revoked => LockLoss::Revoked,
        Loss::NotRenewed => LockLoss::NotRenewed,
        Loss::MonitorFailed(Error::Request(CallResult::Error(text))) => {
            LockLoss::MonitorFailed(text)
        }
        Loss::MonitorFailed(Error::Request(_)) => LockLoss::NoAgent,
        Loss::MonitorFailed(_) => LockLoss::MonitorFailed("the key was overwritten".into()),
    }
}

impl Locker {
    pub(super) fn new(group: usize, ttl: Nanos, hold: Nanos) -> Self {
        Self { group, ttl: ttl.min(TTL_MAX), hold, ..Self::default() }
    }

    fn emit(&self, step: LockStep, io: &mut Io<'_>) {
        io.emit(ServerFact::Lock { client: io.client, key: self.key, step });
    }

    fn settings(&self, io: &Io<'_>) -> Settings {
        Settings {
            prefix: holders::prefix(&io.plan.keys[self.key as usize]),
            holders: io.plan.holders[&self.key].into(),
            retries: MONITOR_RETRIES,
            timeout: Some(io.plan.clients[self.group].until.saturating_sub(io.now)),
        }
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
        self.sent = io.now;
        io.ledger.holders.forget(io.client);
        io.emit(ServerFact::LockSessionAsked { client: io.client });
        let body = json!({
            "TTL": format!("{}ns", self.ttl),
            "LockDelay": format!("{}ns", group.session.lock_delay),
            "NodeChecks": Vec::from_iter(group.session.serf_health.then_some("serfHealth")),
            "Behavior": self.settings(io).behavior(),
        });
        io.http(Slot::Main, "PUT", "/v1/session/create", body.to_string().into(), group.timeout);
    }

    fn on_session(&mut self, outcome: Outcome, io: &mut Io<'_>) {
        let body = outcome.ok().and_then(|answer| answer.body);
        let Some(Created { id }) = body.and_then(|body| serde_json::from_slice(&body).ok()) else {
            return io.set(Timer::Next, io.now + RETRY_INTERVAL);
        };
        self.renewed = self.sent;
        io.ledger.holders.begin_session(id, io.client, self.key);
        let session = Session::new(id.to_string(), self.ttl, Instant::from_nanos(self.sent));
        self.lock = Some(Lock::new(self.settings(io), session, Instant::from_nanos(io.now)));
    }

    fn carry_out(&mut self, io: &mut Io<'_>) {
        while let Some(output) = self.lock.as_mut().and_then(Lock::next_output) {
            match output {
                Output::Send(lane, request) => self.send(lane, request, io),
                Output::Cancel => {
                    [Slot::Main, Slot::Renewal].into_iter().for_each(|it| io.cancel(it))
                }
                Output::Event(event) => self.on_event(event, io),
            }
        }
        io.set(Timer::Renew, self.lock.as_ref().map_or(Nanos::MAX, |it| it.deadline().as_nanos()));
    }

    fn send(&mut self, lane: Lane, request: Request, io: &mut Io<'_>) {
        let Request { method, path, params, body, .. } = request;
        let query: Vec<_> = params.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let (slot, timeout) = match lane {
            Lane::Renewal => {
                self.sent = io.now;
                (Slot::Renewal, Nanos::MAX)
            }
            Lane::Main if method == "GET" => (Slot::Main, Nanos::MAX),
            Lane::Main => (Slot::Main, io.plan.clients[self.group].timeout),
        };
        io.http(slot, method, &format!("{path}?{}", query.join("&")), body, timeout);
    }

    fn on_event(&mut self, event: Event<CallResult>, io: &mut Io<'_>) {
        match event {
            Event::Acquired => {
                (self.works, self.competes) = (true, false);
                self.emit(LockStep::Acquired, io);
                self.claim(io);
                io.set(Timer::Done, io.now.saturating_add(self.hold));
            }
            Event::Failed(_) => self.release(LockStep::Released, io),
            Event::Lost(loss) => self.release(LockStep::Lost(cause(loss)), io),
            Event::Released | Event::ReleaseTimedOut => {
                self.lock = None;
                if self.competes {
                    io.set(Timer::Next, io.now + RETRY_INTERVAL);
                } else {
                    io.pause(io.plan.clients[self.group].every);
                }
            }
        }
    }

    fn claim(&self, io: &mut Io<'_>) {
        let until = self.renewed + self.ttl;
        io.emit(ServerFact::Holds(Claim { client: io.client, key: self.key, until }));
    }

    /// Stops working, if it does.
    fn stop_work(&mut self, step: LockStep, io: &mut Io<'_>) {
        if std::mem::take(&mut self.works) {
            io.emit(ServerFact::Lets(Claim { client: io.client, key: self.key, until: io.now }));
            self.emit(step, io);
        }
    }

    fn release(&mut self, step: LockStep, io: &mut Io<'_>) {
        self.stop_work(step, io);
        io.set(Timer::Done, Nanos::MAX);
        if let Some(lock) = &mut self.lock {
            lock.release(Instant::from_nanos(io.now));
        }
    }
}

impl Program for Locker {
    fn wake(&mut self, timer: Timer, io: &mut Io<'_>) {
        match &mut self.lock {
            None => self.create_session(io),
            Some(_) if timer == Timer::Done => self.release(LockStep::Released, io),
            Some(lock) => lock.on_timeout(Instant::from_nanos(io.now)),
        }
        self.carry_out(io);
    }

    fn observe(&mut self, slot: Slot, outcome: Outcome, io: &mut Io<'_>) {
        let lane = if slot == Slot::Renewal { Lane::Renewal } else { Lane::Main };
        let is_renewed =
            lane == Lane::Renewal && outcome.as_ref().is_ok_and(|it| it.body.is_some());
        if let Some(lock) = &mut self.lock {
            let reply = outcome.map(|answer| Reply { body: answer.body, index: answer.index });
            lock.on_reply(lane, reply, Instant::from_nanos(io.now));
        } else {
            self.on_session(outcome, io);
        }
        if is_renewed {
            self.renewed = self.sent;
        }
        self.carry_out(io);
        if is_renewed && self.works {
            self.claim(io);
        }
    }

    fn interrupt(&mut self, is_off: bool, io: &mut Io<'_>) {
        if is_off {
            self.stop_work(LockStep::Lost(LockLoss::HostOff), io);
        }
        (self.lock, self.competes) = (None, false);
    }
}
