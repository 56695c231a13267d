//! Clients that put, swap and read keys, one operation after the other.

use std::collections::BTreeMap;

use bytes::Bytes;
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_sim_engine::fact::operation::{Act, End, Operation};
use uwasa_sim_engine::fact::{Answered, Call, CallKind, CallResult, KvOperation, ServerFact};
use uwasa_sim_scenario::{Nanos, ReadMode, Verb};

use super::super::value::{decode, encode};
use super::{Answer, Io, Outcome, Program, Slot, Timer, mode_parameter};

/// The request that is in flight.
#[derive(Clone, Copy)]
enum Stage {
    /// Reads the key, perhaps to swap it.
    Reading,
    /// Writes a value; `after`: only if this is the key's modify index.
    Writing { value: u64, after: Option<u64> },
}

pub(super) struct KeyUser {
    /// Its position in the plan's `clients`.
    group: usize,
    key: u32,
    /// How many of its writes were answered.
    writes: usize,
    began: Nanos,
    stage: Option<Stage>,
    /// The parsed read of each key, which never changes.
    reads: BTreeMap<u32, Result<RpcRequest, CallResult>>,
}

impl KeyUser {
    pub(super) const fn new(group: usize) -> Self {
        Self { group, key: 0, writes: 0, began: 0, stage: None, reads: BTreeMap::new() }
    }

    /// Writers go through numbered keys in turn, so that the state soon has its full size.
    fn next_key(&self, io: &mut Io<'_>) -> u32 {
        let group = &io.plan.clients[self.group];
        if group.verb == Verb::Put && io.plan.loads.of_clients(self.group).keys.is_some() {
            group.keys[(io.client as usize + self.writes * group.on.len()) % group.keys.len()]
        } else {
            group.keys[io.rng.index(group.keys.len())]
        }
    }

    /// What is left of the timeout, which covers a whole swap.
    fn time_left(&self, io: &Io<'_>) -> Nanos {
        io.plan.clients[self.group].timeout.saturating_sub(io.now - self.began)
    }

    fn read(&mut self, mode: ReadMode, io: &mut Io<'_>) {
        self.stage = Some(Stage::Reading);
        let parse = || {
            io.parse(
                "GET",
                &format!("{}?raw{}", io.kv(self.key), mode_parameter(mode)),
                Bytes::new(),
            )
        };
        let request = self.reads.entry(self.key).or_insert_with(parse).clone();
        io.send(Slot::Main, request, self.time_left(io));
    }

    fn write(&mut self, after: Option<u64>, io: &mut Io<'_>) {
        let value = io.ledger.new_value();
        self.stage = Some(Stage::Writing { value, after });
        let mut target = io.kv(self.key);
        if let Some(index) = after {
            target = format!("{target}?cas={index}");
        }
        let body = encode(value, io.plan.loads.of_clients(self.group).padding);
        io.http(Slot::Main, "PUT", &target, body, self.time_left(io));
    }

    /// Reports the end of the operation. `found`: the modify index and the value that were written or read.
    fn finish(&mut self, result: CallResult, found: Option<(u64, u64)>, io: &mut Io<'_>) {
        let Some(stage) = self.stage.take() else { return };
        let (client, key, began) = (io.client, self.key, self.began);
        let (wanted, after) = match stage {
            Stage::Reading => (0, 0),
            Stage::Writing { value, after } => (value, after.unwrap_or(0)),
        };
        let (kind, act, deed) = match io.plan.clients[self.group].verb {
            Verb::Read { mode: ReadMode::Stale, .. } => {
                (CallKind::StaleRead, Act::ReadStale, KvOperation::ReadStale)
            }
            Verb::Read { .. } => (CallKind::Read, Act::Read, KvOperation::Read),
            Verb::Swap => (CallKind::Write, Act::Swap, KvOperation::Swap { after }),
            Verb::Put | Verb::Lock { .. } => (CallKind::Write, Act::Put, KvOperation::Put),
        };
        let is_ok = result == CallResult::Ok;
        io.emit(ServerFact::Call(Call::new(client, key, kind, began, result)));
        let end = if let Some((index, value)) = found {
            io.emit(ServerFact::Answered(Answered { began, key, index, value, deed }));
            End::Done
        } else if is_ok {
            End::Refused
        } else {
            io.emit(ServerFact::Silent { writes: matches!(stage, Stage::Writing { .. }) });
            End::Silent
        };
        let (place, value) = found.unwrap_or((0, wanted));
        let (from, ended) = (began / 1_000, io.now / 1_000);
        io.emit(ServerFact::Over(Operation::new(
            client, key, from, ended, act, end, value, place, after,
        )));
    }
}

/// The modify index and the value of a key; both are 0 if it is absent.
pub(super) fn row(answer: &Answer) -> (u64, u64) {
    let value = |body: &Bytes| decode(body).unwrap_or(0);
    answer.body.as_ref().map_or((0, 0), |body| (answer.index, value(body)))
}

impl Program for KeyUser {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        let group = &io.plan.clients[self.group];
        if io.now >= group.until {
            return;
        }
        (self.key, self.began) = (self.next_key(io), io.now);
        match group.verb {
            Verb::Read { mode, .. } => self.read(mode, io),
            Verb::Swap => self.read(ReadMode::Default, io),
            Verb::Put | Verb::Lock { .. } => self.write(None, io),
        }
    }

    fn observe(&mut self, _: Slot, outcome: Outcome, io: &mut Io<'_>) {
        let group = &io.plan.clients[self.group];
        match (outcome, self.stage) {
            (Err(failure), _) => self.finish(failure, None, io),
            (Ok(answer), Some(Stage::Writing { value, .. })) => {
                self.writes += 1;
                let index = io.ledger.take_index_of(value);
                let is_written = answer.body.is_some_and(|body| body.starts_with(b"true"));
                self.finish(CallResult::Ok, is_written.then_some((index, value)), io);
            }
            (Ok(answer), _) if group.verb == Verb::Swap => {
                return self.write(Some(row(&answer).0), io);
            }
            (Ok(answer), _) => self.finish(CallResult::Ok, Some(row(&answer)), io),
        }
        io.pause(group.every);
    }

    fn interrupt(&mut self, is_off: bool, io: &mut Io<'_>) {
        if is_off {
            return self.finish(CallResult::Interrupted, None, io);
        }
        // The end of the run is no timeout, so it stays out of the history of the key.
        let kind = match io.plan.clients[self.group].verb {
            Verb::Read { mode: ReadMode::Stale, .. } => CallKind::StaleRead,
            Verb::Read { .. } => CallKind::Read,
            Verb::Put | Verb::Swap | Verb::Lock { .. } => CallKind::Write,
        };
        if self.stage.take().is_some() {
            let (client, key, began) = (io.client, self.key, self.began);
            io.emit(ServerFact::Call(Call::new(client, key, kind, began, CallResult::Interrupted)));
        }
    }
}
