//! docs/protocol.md, "Keys".

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use uwasa_core::command::{KeyOp, KeyReport, QueryParams};
use uwasa_core::io::QueryId;
use uwasa_core::keyring::Keyring;
use uwasa_core::msg::serf::{KeyResponse, SerfMessageType};
use uwasa_core::trace::KeyQuery;
use uwasa_core::wire::serf;

use super::process::Process;
use super::queries::Asked;
use super::step::Step;
use super::table::Row;
use super::wire::encoded;
use super::{Stop, Verdict};

const NAMES: [(KeyQuery, &str); 4] = [
    (KeyQuery::Install, "_serf_install-key"),
    (KeyQuery::Use, "_serf_use-key"),
    (KeyQuery::Remove, "_serf_remove-key"),
    (KeyQuery::List, "_serf_list-keys"),
];
const KEYS_MAX: usize = 256;
const WAITING_MAX: usize = 64;
/// Under a lower limit a response may not fit.
pub(super) const RESPONSE_BYTES: usize = 512;

pub(super) fn kind(query: &str) -> Option<KeyQuery> {
    NAMES.iter().find(|it| it.1 == query).map(|it| it.0)
}

fn read(payload: &[u8]) -> Option<KeyResponse<'_>> {
    serf::decode_key_response(payload.strip_prefix(&[SerfMessageType::KeyResponse as u8])?).ok()
}

/// The responses to an operation.
#[derive(Default)]
pub(super) struct Tally {
    is_listing: bool,
    members: usize,
    responses: usize,
    errors: usize,
    keys: BTreeMap<Box<str>, u32>,
}

impl Tally {
    /// Returns whether all have responded.
    pub(super) fn count(&mut self, payload: &[u8]) -> bool {
        let response = read(payload);
        self.responses += 1;
        self.errors += usize::from(response.as_ref().is_none_or(|it| !it.result));
        for key in response.and_then(|it| it.keys).into_iter().flatten().filter(|it| it.len() <= 44)
        {
            *self.keys.entry(key.into()).or_default() += 1;
        }
        self.responses == self.members
    }

    pub(super) fn explains(&self, report: &KeyReport, is_success: bool) -> bool {
        [report.nodes, report.responses, report.errors].map(|it| it as usize)
            == [self.members, self.responses, self.errors]
            && report.keys == self.keys
            && is_success == (self.errors == 0 && self.responses == self.members)
    }
}

pub(super) struct Keys {
    /// The primary key comes first.
    ring: Vec<Bytes>,
    waiting: VecDeque<(u64, KeyOp, u8)>,
    /// The changes whose response waits for the keyring file, each with the keys before it. `None`: it was rolled back with an earlier one.
    unstored: Vec<(Asked, Option<Vec<Bytes>>)>,
}

impl Keys {
    pub(super) fn new(keyring: &Keyring) -> Self {
        let ring = keyring.keys().iter().map(|it| Bytes::copy_from_slice(it.as_bytes())).collect();
        Self { ring, waiting: VecDeque::new(), unstored: Vec::new() }
    }

    pub(super) fn equal(&self, keyring: &Keyring) -> bool {
        let has = |key: &Bytes| keyring.keys().iter().any(|it| it.as_bytes() == *key);
        keyring.primary().map(|it| it.as_bytes()) == self.ring.first().map(|it| &**it)
            && keyring.keys().len() == self.ring.len()
            && self.ring.iter().all(has)
    }

    /// Returns whether it succeeds.
    fn apply(&mut self, kind: KeyQuery, payload: &[u8]) -> bool {
        let key = payload.get(1..).and_then(|it| serf::decode_key_request(it).ok());
        let place = self.ring.iter().position(|it| Some(&**it) == key);
        match (kind, key, place) {
            _ if self.ring.is_empty() => return false,
            (KeyQuery::List, ..)
            | (KeyQuery::Install, _, Some(_))
            | (KeyQuery::Remove, Some(_), None) => {}
            (KeyQuery::Install, Some(key), None)
                if [16, 24, 32].contains(&key.len()) && self.ring.len() < KEYS_MAX =>
            {
                self.ring.push(Bytes::copy_from_slice(key));
            }
            (KeyQuery::Use, _, Some(place)) => self.ring.swap(0, place),
            (KeyQuery::Remove, _, Some(place @ 1..)) => drop(self.ring.remove(place)),
            _ => return false,
        }
        true
    }
}

impl Process {
    pub(super) fn on_key_command(
        &mut self,
        op: u64,
        operation: KeyOp,
        relay_factor: u8,
        step: &mut Step<'_>,
    ) -> Verdict {
        if self.keys.waiting.len() >= WAITING_MAX {
            ensure!(
                matches!(step.take_done(op), Some(Err(_))),
                "queues more than {WAITING_MAX} key operations"
            );
            return Ok(());
        }
        self.keys.waiting.push_back((op, operation, relay_factor));
        self.start_key_operations(step)
    }

    pub(super) fn start_key_operations(&mut self, step: &mut Step<'_>) -> Verdict {
        while let Some((_, next, _)) = self.keys.waiting.front()
            && self.requests.tallies().all(|it| it.is_listing && *next == KeyOp::List)
            && let Some((op, operation, relay_factor)) = self.keys.waiting.pop_front()
        {
            let (name, key) = match &operation {
                KeyOp::Install(key) => (NAMES[0].1, &**key),
                KeyOp::Use(key) => (NAMES[1].1, &**key),
                KeyOp::Remove(key) => (NAMES[2].1, &**key),
                KeyOp::List => (NAMES[3].1, &[][..]),
            };
            let payload = encoded(|out| serf::encode_key_request(key, out));
            let params =
                QueryParams { name: name.into(), payload, relay_factor, ..QueryParams::default() };
            let tally = Tally {
                is_listing: operation == KeyOp::List,
                members: self.table.count(Row::is_live),
                ..Tally::default()
            };
            self.ask(Some(op), &params, Some(tally), step)?;
        }
        Ok(())
    }

    pub(super) fn follow_key_query(&mut self, query: KeyQuery, step: &mut Step<'_>) -> Verdict {
        let is_it = |it: &Asked| it.deliver_by.is_some() && kind(&it.name) == Some(query);
        let Some(place) = self.queries.open.iter().position(is_it) else {
            return Err(Stop::broken("handles a key query twice or without a reason".into()));
        };
        let asked = self.take_query(place, step)?;
        let before = self.keys.ring.clone();
        let succeeds = self.keys.apply(query, &asked.payload);
        if succeeds && query != KeyQuery::List && step.config.keyring_file {
            self.keys.unstored.push((asked, Some(before)));
            return Ok(());
        }
        self.check_key_response(&asked, succeeds, step)
    }

    pub(super) fn on_keyring_stored(
        &mut self,
        op: u64,
        id: QueryId,
        has_failed: bool,
        step: &mut Step<'_>,
    ) -> Verdict {
        let place = self.keys.unstored.iter().position(|it| it.0.id == id);
        let Some(place) = place else {
            return Err(Stop::broken("stores a keyring without a change".into()));
        };
        ensure!(step.take_done(op).is_some(), "does not confirm that its keyring is stored");
        let (asked, before) = self.keys.unstored.remove(place);
        let succeeds = !has_failed && before.is_some();
        if let Some(before) = before.filter(|_| has_failed) {
            self.keys.ring = before;
            self.keys.unstored[place..].iter_mut().for_each(|it| it.1 = None);
        }
        self.check_key_response(&asked, succeeds, step)
    }

    fn check_key_response(&self, asked: &Asked, succeeds: bool, step: &mut Step<'_>) -> Verdict {
        let is_owed =
            step.now <= asked.deadline && step.config.query_response_bytes_max >= RESPONSE_BYTES;
        let is_right = |response: KeyResponse<'_>| {
            let lists = succeeds
                && kind(&asked.name) == Some(KeyQuery::List)
                && response.message.is_empty();
            let is_whole = |keys: Vec<&str>| {
                keys.len() == self.keys.ring.len() && keys.first() == Some(&response.primary_key)
            };
            response.result == succeeds && (!lists || response.keys.clone().is_some_and(is_whole))
        };
        let payload = self.take_reply(asked, false, step)?;
        ensure!(
            payload.map_or(!is_owed, |it| read(&it).is_some_and(is_right)),
            "does not report the {} of {} correctly",
            if succeeds { "success" } else { "failure" },
            asked.name
        );
        Ok(())
    }
}
