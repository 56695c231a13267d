//! HTTP clients that write and read one key through any agent, and record what they see.

use serde_json::Value;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::history::Seen;
use super::world::{Event, Ticket, World};

/// How long clients wait for a response.
const TIMEOUT: u64 = 5 * SECOND;

#[derive(Clone, Copy)]
struct Pending {
    ticket: Ticket,
    machine: usize,
    began: Instant,
    is_write: bool,
}

pub(crate) struct Clients {
    pending: Vec<Option<Pending>>,
    /// The last value that was sent. Values travel as the flags of the key.
    values: u64,
    pub(crate) seen: Vec<Seen>,
    /// No further requests are made.
    pub(crate) quiet: bool,
    /// The longest pause of a client.
    pub(crate) pause: u64,
}

impl Default for Clients {
    fn default() -> Self {
        let pause = 60 * MILLISECOND;
        Self { pending: Vec::new(), values: 0, seen: Vec::new(), quiet: false, pause }
    }
}

impl World {
    pub(super) fn start_client(&mut self) {
        self.at(0, Event::Client(self.clients.pending.len()));
        self.clients.pending.push(None);
    }

    /// Takes a client's response or gives up on it, and then makes its next request.
    pub(super) fn advance_client(&mut self, client: usize) {
        let waiting = self.clients.pending[client].filter(|pending| {
            // A connection to a dead agent breaks.
            !self.record(pending)
                && self.now.nanos_since(pending.began) < TIMEOUT
                && self.is_up(pending.machine)
        });
        if waiting.is_none() && self.clients.quiet {
            return;
        }
        self.clients.pending[client] = Some(waiting.unwrap_or_else(|| self.next_request()));
        let pause = MILLISECOND + self.rng.below(self.clients.pause);
        self.at(pause, Event::Client(client));
    }

    fn next_request(&mut self) -> Pending {
        let (machine, kind) = (self.rng.index(self.size()), self.rng.below(4));
        self.clients.values += 1;
        let value = self.clients.values;
        let ticket = match kind {
            0 => self.send(machine, "GET", "/v1/kv/k", ""),
            1 => self.send(machine, "GET", "/v1/kv/k?consistent", ""),
            _ => {
                let write = format!(r#"[{{"KV":{{"Verb":"set","Key":"k","Flags":{value}}}}}]"#);
                self.send(machine, "PUT", "/v1/txn", &write)
            }
        };
        Pending { ticket, machine, began: self.now, is_write: kind > 1 }
    }

    /// Records a successful response. Returns whether any response has come.
    fn record(&mut self, &Pending { ticket, began, is_write, .. }: &Pending) -> bool {
        let Some((ended, response)) = self.responses.remove(&ticket) else { return false };
        let (index, value) = match response.status {
            200 => {
                let body: Value = serde_json::from_slice(&response.body).expect("JSON");
                let row = if is_write { &body["Results"][0]["KV"] } else { &body[0] };
                let number = |name| row[name].as_u64().expect("a number");
                (number("ModifyIndex"), number("Flags"))
            }
            404 => (0, 0),
            500 => return true,
            _ => panic!("{response:?}"),
        };
        self.clients.seen.push(Seen { began, ended, index, value, is_write });
        true
    }
}
