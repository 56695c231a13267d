//! A cache of the last answer to each request with `?cached`. Agents keep views instead.

use std::collections::BTreeMap;
use std::time::Duration;

use uwasa_core::time::{Instant, SECOND};

use crate::acl::{Authorizer, Identity, Secret, Subject};
use crate::api::{Operation, Query, Read, Request};
use crate::http::Response;

const ENTRIES_MAX: usize = 4_096;
const BYTES_MAX: usize = 64 << 20;
/// How long a request waits for the servers if the cache can answer it. A blocking query that the cache has nothing new
/// for is held at least as long, so that its client does not spin.
pub const SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// A request that accepts a cached answer.
pub struct Lookup {
    key: Key,
    /// The index that a blocking query knows.
    index: u64,
    /// The oldest answer that its `Cache-Control` allows, in seconds.
    age_max: u64,
    rights: Option<Identity>,
}

/// The digest of the token, and the request without its blocking parameters.
type Key = ([u8; 32], Vec<u8>);

impl Lookup {
    /// `None` unless it is a read of the catalog, of health or of a prepared query, with `?cached`.
    #[must_use]
    pub fn of(request: &Request, token: &Secret, cache_control: &str) -> Option<Self> {
        let Operation::Read(read) = &request.operation else { return None };
        (read.cached && crate::http::is_discovery(read)).then_some(())?;
        let mut at_once = Read { index: 0, wait: 0, has_default_wait: false, ..read.clone() };
        if let Query::Execute(execution) = &mut at_once.query {
            // Each request draws its own.
            execution.seed = uuid::Uuid::nil();
        }
        let mut bytes = Vec::new();
        crate::entry::encode(&(&request.datacenter, request.pretty, at_once), &mut bytes);
        Some(Self {
            key: (token.digest(), bytes),
            index: read.index,
            age_max: age_max(cache_control),
            rights: None,
        })
    }

    /// The same for a caller. An answer is given again only while the rules of its token are unchanged.
    #[doc(hidden)]
    #[must_use]
    pub fn by(self, caller: Authorizer) -> Self {
        Self { rights: caller.identity, ..self }
    }
}

/// `stale-if-error` extends `max-age`, because the cache answers only after an error.
fn age_max(cache_control: &str) -> u64 {
    let (mut fresh, mut on_error) = (u64::MAX, 0);
    for directive in cache_control.to_ascii_lowercase().split(',').map(str::trim) {
        match directive.split_once('=').map(|(name, seconds)| (name, seconds.parse())) {
            Some(("max-age", Ok(seconds))) => fresh = fresh.min(seconds),
            Some(("stale-if-error", Ok(seconds))) => on_error = seconds,
            _ if matches!(directive, "must-revalidate" | "no-cache") => fresh = 0,
            _ => {}
        }
    }
    fresh.max(on_error)
}

struct Entry {
    response: Response,
    rights: Option<Identity>,
    at: Instant,
    /// Its key in `Cache::order`.
    number: u64,
}

/// A cached answer.
#[non_exhaustive]
pub struct Hit {
    /// The answer, with its `Age`.
    pub response: Response,
    /// Whether the request does not block, or knows only an older index.
    pub is_new: bool,
}

/// The last answers. Those that were confirmed longest ago are dropped first.
#[derive(Default)]
pub struct Cache {
    entries: BTreeMap<Key, Entry>,
    order: BTreeMap<u64, Key>,
    bytes: usize,
}

impl Cache {
    /// The answer to give if the servers give none.
    #[must_use]
    pub fn get(&self, lookup: &Lookup, now: Instant) -> Option<Hit> {
        let Entry { response, rights, at, .. } = self.entries.get(&lookup.key)?;
        let allows_all = lookup.rights.as_ref().is_some_and(|it| it.subject == Subject::Unchecked);
        (allows_all || *rights == lookup.rights).then_some(())?;
        let age = Some(now.nanos_since(*at) / SECOND).filter(|age| *age < lookup.age_max)?;
        let index = response.headers.iter().find(|(name, _)| *name == "X-Consul-Index");
        let index = index.and_then(|(_, index)| index.parse().ok()).unwrap_or(u64::MAX);
        let response = response.clone().with("X-Cache", "HIT").with("Age", age.to_string());
        Some(Hit { response, is_new: index > lookup.index })
    }

    /// Takes the outcome of asking the servers, and returns it with the headers of the cache. A refusal drops the entry.
    pub fn update(&mut self, lookup: &Lookup, response: Response, now: Instant) -> Response {
        if response.status >= 500 {
            return response;
        }
        let number = self.order.last_key_value().map_or(0, |(last, _)| last + 1);
        let was_known = self.remove(&lookup.key);
        if response.status != 200 {
            return response;
        }
        self.bytes += 2 * lookup.key.1.len() + response.body.len();
        self.order.insert(number, lookup.key.clone());
        self.entries.insert(
            lookup.key.clone(),
            Entry { response: response.clone(), rights: lookup.rights.clone(), at: now, number },
        );
        while (self.bytes > BYTES_MAX || self.entries.len() > ENTRIES_MAX)
            && let Some((_, oldest)) = self.order.pop_first()
        {
            self.remove(&oldest);
        }
        if was_known {
            response.with("X-Cache", "HIT").with("Age", "0")
        } else {
            response.with("X-Cache", "MISS")
        }
    }

    fn remove(&mut self, key: &Key) -> bool {
        let Some(entry) = self.entries.remove(key) else { return false };
        self.order.remove(&entry.number);
        self.bytes -= 2 * key.1.len() + entry.response.body.len();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(name: usize, cache_control: &str) -> Lookup {
        Lookup {
            key: ([0; 32], name.to_le_bytes().into()),
            index: 0,
            rights: None,
            age_max: age_max(cache_control),
        }
    }

    #[test]
    fn the_seed_of_a_prepared_query_is_no_part_of_the_key() {
        let key = |seed| {
            let execution = crate::api::Execution {
                name: "q".into(),
                limit: None,
                selection: crate::api::Selection::default(),
                agent: String::new(),
                source_ip: None,
                seed,
                failover: None,
            };
            let read = Read {
                query: Query::Execute(Box::new(execution)),
                index: 0,
                wait: 0,
                consistency: crate::api::Consistency::Leader,
                max_stale: None,
                cached: true,
                has_default_wait: false,
                is_repeated: false,
                as_pem: false,
            };
            Lookup::of(&Request::new(Operation::Read(read)), &Secret::NONE, "").unwrap().key
        };
        assert_eq!(key(uuid::Uuid::nil()), key(uuid::Uuid::max()));
    }

    #[test]
    fn an_answer_does_not_outlive_the_rules_that_allowed_it() {
        let by = |rules| {
            lookup(0, "").by(crate::acl::tests::caller(&[rules], crate::acl::DefaultPolicy::Deny))
        };
        let (mut cache, rules) = (Cache::default(), r#"service "web" { policy = "read" }"#);
        cache.update(&by(rules), Response::text(200, "a"), Instant::ZERO);
        assert_eq!(
            [rules, ""].map(|it| cache.get(&by(it), Instant::ZERO).is_some()),
            [true, false]
        );
    }

    #[test]
    fn an_answer_outlives_the_servers_but_not_a_refusal_or_its_max_age() {
        let (mut cache, later) = (Cache::default(), Instant::ZERO.plus_nanos(90 * SECOND));
        cache.update(&lookup(0, ""), Response::text(200, "a"), Instant::ZERO);
        cache.update(&lookup(0, ""), Response::text(500, "No cluster leader"), later);
        assert!(
            cache
                .get(&lookup(0, ""), later)
                .unwrap()
                .response
                .headers
                .contains(&("Age", "90".into()))
        );
        for (control, is_given) in
            [("max-age=30", false), ("Max-Age=30, stale-if-error=600", true), ("no-cache", false)]
        {
            assert_eq!(cache.get(&lookup(0, control), later).is_some(), is_given, "{control}");
        }
        cache.update(&lookup(0, ""), Response::text(403, "ACL not found"), later);
        assert!(cache.get(&lookup(0, ""), later).is_none() && cache.bytes == 0);
    }

    #[test]
    fn the_entry_that_was_confirmed_longest_ago_goes_first() {
        let mut cache = Cache::default();
        for name in (0..ENTRIES_MAX).chain([0, ENTRIES_MAX]) {
            cache.update(&lookup(name, ""), Response::text(200, "a"), Instant::ZERO);
        }
        let is_kept = |name| cache.get(&lookup(name, ""), Instant::ZERO).is_some();
        assert_eq!([0, 1, 2, ENTRIES_MAX].map(is_kept), [true, false, true, true]);
    }
}
