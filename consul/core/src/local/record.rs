//! The persisted local state, one JSON record per service or check: definitions registered through the API,
//! maintenance, and the state of TTL checks with its expiry on the wall clock.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uwasa_core::collections::Order as _;
use uwasa_core::time::Instant;

use super::definition::LocalCheckDefinition;
use super::schedule::EXPIRED;
use super::spec::{CheckOptions, CheckSpec, ServiceOptions};
use super::state::{LocalCheck, nanos};
use super::{Item, Local, Source};
use crate::entry::{CRITICAL, Service};

const FORMAT: u32 = 1;
/// The placeholder for the checksum while it is computed.
const BLANK: &str = "00000000";

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The stored form of one service or check.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Record {
    /// CRC-32 of the text, with [`BLANK`] in this field. Records without one are not verified.
    #[serde(default)]
    checksum: Option<String>,
    format: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    service: Option<Service>,
    #[serde(default, skip_serializing_if = "is_default")]
    service_options: ServiceOptions,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    check: Option<LocalCheckDefinition>,
    #[serde(default, skip_serializing_if = "is_default")]
    check_options: CheckOptions,
    #[serde(default)]
    maintenance: bool,
    #[serde(default)]
    state: Option<TtlState>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct TtlState {
    id: String,
    status: String,
    output: String,
    /// When the TTL expires, in Unix seconds, rounded up.
    until: u64,
    /// The same in milliseconds.
    #[serde(default)]
    until_ms: Option<u64>,
}

/// Why a record cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// The JSON does not parse. The parser's own message may quote a check's URL or output, and this one is logged.
    #[error("it is no valid record at line {}, column {}", .0.line(), .0.column())]
    Syntax(#[from] serde_json::Error),
    /// The checksum does not match.
    #[error("its checksum does not match")]
    Checksum,
    /// The record describes no service or check.
    #[error("it holds neither a service nor a check")]
    Empty,
    /// The record is intact, but has a later format version.
    #[error("it has format {0}, and this version reads format {FORMAT}")]
    Newer(u32),
}

fn checksum(blanked: &str) -> String {
    format!("{:08x}", crc32fast::hash(blanked.as_bytes()))
}

impl Record {
    pub(super) fn of_service(service: Service, service_options: ServiceOptions) -> Self {
        Self { service: Some(service), service_options, ..Self::default() }
    }

    pub(super) fn of_check(
        check: LocalCheckDefinition,
        check_options: CheckOptions,
        maintenance: bool,
    ) -> Self {
        Self { check: Some(check), check_options, maintenance, ..Self::default() }
    }

    /// Adds the last report of a TTL check, which holds `until` this Unix time in seconds.
    pub(super) fn set_state(&mut self, id: String, status: String, output: String, until: u64) {
        self.state = Some(TtlState { id, status, output, until, until_ms: None });
    }

    /// The text to store.
    #[must_use]
    pub fn encode(self) -> String {
        let record = Self { checksum: Some(BLANK.to_owned()), format: FORMAT, ..self };
        // All keys are strings, so this cannot fail.
        let text = serde_json::to_string_pretty(&record).unwrap_or_default();
        text.replacen(BLANK, &checksum(&text), 1)
    }

    /// Decodes a record, and returns it with its item.
    ///
    /// # Errors
    /// [`RecordError`].
    pub fn decode(bytes: &[u8]) -> Result<(Item, Self), RecordError> {
        let record: Self = serde_json::from_slice(bytes)?;
        if let Some(sum) = &record.checksum
            && checksum(&String::from_utf8_lossy(bytes).replacen(sum, BLANK, 1)) != *sum
        {
            return Err(RecordError::Checksum);
        }
        if record.format > FORMAT {
            return Err(RecordError::Newer(record.format));
        }
        let check = record.check.as_ref().map(|check| &check.id);
        let check = check.or(record.state.as_ref().map(|state| &state.id));
        let service = record.service.as_ref().map(|service| Item::Service(service.id.clone()));
        let item = service.or(check.cloned().map(Item::Check)).ok_or(RecordError::Empty)?;
        Ok((item, record))
    }
}

fn ttl_state(own: &LocalCheck, now: Instant, wall: Duration) -> Option<TtlState> {
    let check = &own.check;
    let is_as_at_start = own.source == Source::File
        && matches!(own.spec.definition.status.as_str(), "" | CRITICAL)
        && check.status == CRITICAL
        && matches!(check.output.as_str(), "" | EXPIRED);
    if !own.has_ttl() || is_as_at_start {
        return None;
    }
    let until = match own.due {
        Instant::MAX => Duration::ZERO,
        due => wall + Duration::from_nanos(due.nanos_since(now)),
    };
    let until_ms = u64::try_from(until.as_millis()).unwrap_or(u64::MAX);
    Some(TtlState {
        id: check.id.clone(),
        status: check.status.clone(),
        output: check.output.clone(),
        until: until_ms.div_ceil(1_000),
        until_ms: Some(until_ms),
    })
}

impl Local {
    /// The records of items, in write order; `None`: nothing is to be stored. `wall` is the Unix time.
    pub fn records(
        &self,
        items: impl IntoIterator<Item = Item>,
        now: Instant,
        wall: Duration,
    ) -> Vec<(Item, Option<Record>)> {
        let with_record = |item: Item| {
            let record = self.record(&item, now, wall);
            (item, record)
        };
        let mut records: Vec<_> = items.into_iter().map(with_record).collect();
        // A service without its checks would count as healthy, so it is deleted first and written last.
        records.order_by_key(|(item, record)| match (item, record) {
            (Item::Service(_), None) => 0,
            (Item::Check(_), _) => 1,
            (Item::Service(_), Some(_)) => 2,
        });
        records
    }

    fn record(&self, item: &Item, now: Instant, wall: Duration) -> Option<Record> {
        let mut record = Record::default();
        match item {
            Item::Service(id) => {
                let own = self.services.get(id).filter(|own| own.source == Source::Request)?;
                let tags = own.defined_tags.clone();
                record.service = Some(Service { tags, ..own.service.clone() });
                record.service_options = own.options.clone();
            }
            Item::Check(id) => {
                let own = self.checks.get(id)?;
                record.state = ttl_state(own, now, wall);
                if own.source == Source::Request {
                    record.check = Some(own.spec.definition.clone());
                    record.check_options = own.spec.options.clone();
                    record.maintenance = own.is_maintenance();
                }
            }
        }
        (!is_default(&record)).then_some(record)
    }

    /// Loads stored records after the configuration files, whose definitions win. Returns the checks that were skipped
    /// because their service is gone.
    pub fn restore(
        &mut self,
        mut records: Vec<(Item, Record)>,
        now: Instant,
        wall: Duration,
    ) -> Vec<Item> {
        // Services sort before checks.
        records.order_by(|(one, _), (other, _)| one.cmp(other));
        let mut orphans = Vec::new();
        for (item, record) in records {
            let is_new = match &item {
                Item::Service(id) => !self.services.contains_key(id),
                Item::Check(id) => self.checks.get(id).is_none(),
            };
            if let Some(lost) = &record.check
                && let Some(owner) = self.checks.get(&lost.id).map(|it| it.check.service_id.clone())
                && owner != lost.service_id
            {
                self.note_displaced(&lost.id, &lost.service_id, &owner);
            }
            let is_defined = record.service.is_some() || record.check.is_some();
            if let Some(service) = record.service.filter(|_| is_new) {
                self.put_service(service, record.service_options, Source::Request);
            } else if let Some(check) = record.check.filter(|_| is_new) {
                if !self.has_service_of(&check) {
                    orphans.push(item);
                    continue;
                } else if record.maintenance {
                    self.put_maintenance_with(check, record.check_options.token, now);
                } else {
                    self.put_check(
                        CheckSpec::new(check, record.check_options),
                        Source::Request,
                        now,
                    );
                }
            }
            let has_state = record.state.is_some_and(|state| self.restore_state(state, now, wall));
            if is_defined && is_new || !is_defined && has_state {
                self.unsaved.remove(&item);
            } else {
                self.mark_unsaved(item);
            }
        }
        self.follow(None, now);
        orphans
    }

    /// Returns whether there is such a TTL check.
    fn restore_state(&mut self, state: TtlState, now: Instant, wall: Duration) -> bool {
        let Some(own) = self.checks.get(&state.id).filter(|own| own.has_ttl()) else {
            return false;
        };
        let until = state.until_ms.map_or(Duration::from_secs(state.until), Duration::from_millis);
        let left = u64::try_from(until.saturating_sub(wall).as_nanos()).unwrap_or(u64::MAX);
        // The clock may have been set back, or the TTL shortened.
        match left.min(nanos(own.spec.definition.ttl)) {
            0 => self.expire(&state.id, now),
            left => {
                self.checks.update(&state.id, |own| {
                    own.due = now.plus_nanos(left);
                    own.set(&state.status, state.output, now);
                });
            }
        }
        true
    }
}
