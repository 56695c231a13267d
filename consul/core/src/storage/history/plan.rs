//! The writes that turn the present keys under a prefix into earlier ones, and the requests that carry them.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use uwasa_core::collections::Order as _;

use super::Rows;
use crate::store::SEMAPHORE_FLAGS;

/// The limits of a transaction: its operations, and the default of `limits.txn_max_req_len`.
const OPERATIONS_MAX: usize = 128;
const BODY_BYTES_MAX: usize = 512 << 10;
/// The size of a digest. A script may hold it in a floating-point number, as `jq` and `awk` do.
const DIGEST_BITS: u32 = 53;

/// A key as the HTTP API lists it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    /// Bytes that are not UTF-8 have been replaced by U+FFFD.
    pub key: String,
    pub value: Bytes,
    pub flags: u64,
    pub is_locked: bool,
    pub modify_index: u64,
}

/// What happens to a key that differs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    Create,
    Change,
    Delete,
    Skip(Skip),
}

/// Why a key that differs is left as it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Skip {
    /// A session holds it now, or held it then.
    Locked,
    /// It belongs to a semaphore now, or did then. No session holds the list of holders, yet they stop when it changes.
    Semaphore,
    /// JSON cannot carry its name.
    NotUtf8,
    /// Its value fits into no transaction, and its name into no URL.
    NoRequest,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    pub key: Bytes,
    pub action: Action,
    /// The earlier value and flags; empty and 0 if the key did not exist.
    pub value: Bytes,
    pub flags: u64,
    /// The present modify index, for the check-and-set; 0 if the key is absent.
    pub index: u64,
}

/// One request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Batch<'a> {
    /// A `PUT` with `?cas`, for a value that fits into no transaction.
    Alone(&'a Step),
    /// The body of a transaction, with the number of its operations.
    Transaction(String, usize),
}

/// A step for each key that differs, in the order of the keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Plan(pub Vec<Step>);

impl Step {
    /// Its operation in a transaction; `None` if the key is skipped.
    fn operation(&self) -> Option<String> {
        let verb = match self.action {
            Action::Create | Action::Change => "cas",
            Action::Delete => "delete-cas",
            Action::Skip(_) => return None,
        };
        let (key, value) = (str::from_utf8(&self.key).ok()?, BASE64_STANDARD.encode(&self.value));
        let operation = json!({"Verb": verb, "Key": key, "Value": value, "Flags": self.flags, "Index": self.index});
        Some(json!({"KV": operation}).to_string())
    }
}

/// Whether an operation is too large even for a transaction of its own.
fn is_too_large(operation: &str) -> bool {
    operation.len() + "[]".len() > BODY_BYTES_MAX
}

/// Whether a KV entry is part of a semaphore. Programs that follow Consul's guide set no flags, so a key `.lock` that lists
/// holders counts too.
fn is_of_semaphore(key: &[u8], value: &[u8], flags: u64) -> bool {
    let lists_holders = || {
        serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(value)
            .is_ok_and(|fields| fields.keys().any(|name| name.eq_ignore_ascii_case("Holders")))
    };
    flags == SEMAPHORE_FLAGS || key.ends_with(b".lock") && lists_holders()
}

impl Plan {
    /// Compares values and flags. With `only_missing`, keys that exist now stay as they are. `fits_url` says whether a
    /// `PUT` can name a key.
    #[must_use]
    pub fn new(
        earlier: &Rows,
        present: &[Listed],
        only_missing: bool,
        fits_url: impl Fn(&str) -> bool,
    ) -> Self {
        let (mut listed, mut repeated) = (BTreeMap::new(), BTreeSet::new());
        for row in present {
            repeated.extend(listed.insert(row.key.as_bytes(), row).map(|_| row.key.as_bytes()));
        }
        let mut keys = BTreeSet::new();
        keys.extend(earlier.keys().map(|key| &key[..]).chain(listed.keys().copied()));
        let step = |key: &[u8]| {
            let (then, now) = (earlier.get(key), listed.get(key));
            let action = match (then, now) {
                (_, Some(_)) if only_missing => return None,
                (Some(then), Some(now)) if (&then.value, then.flags) == (&now.value, now.flags) => {
                    return None;
                }
                (Some(_), Some(_)) => Action::Change,
                (Some(_), None) => Action::Create,
                (None, _) => Action::Delete,
            };
            let (value, flags) = then.map(|it| (it.value.clone(), it.flags)).unwrap_or_default();
            let index = now.map_or(0, |it| it.modify_index);
            let mut step = Step { key: Bytes::copy_from_slice(key), action, value, flags, index };
            // A listed name with U+FFFD may stand for other bytes, unless the earlier state has that very name.
            let is_exact = |name: &&str| {
                !repeated.contains(key) && (then.is_some() || !name.contains('\u{fffd}'))
            };
            let is_locked =
                then.is_some_and(|it| it.session.is_some()) || now.is_some_and(|it| it.is_locked);
            let is_semaphore = then.is_some_and(|it| is_of_semaphore(key, &it.value, it.flags))
                || now.is_some_and(|it| is_of_semaphore(key, &it.value, it.flags));
            step.action = match str::from_utf8(key).ok().filter(is_exact) {
                _ if is_locked => Action::Skip(Skip::Locked),
                _ if is_semaphore => Action::Skip(Skip::Semaphore),
                None => Action::Skip(Skip::NotUtf8),
                Some(name)
                    if !fits_url(name) && step.operation().is_some_and(|it| is_too_large(&it)) =>
                {
                    Action::Skip(Skip::NoRequest)
                }
                Some(_) => action,
            };
            Some(step)
        };
        Self(keys.into_iter().filter_map(step).collect())
    }

    /// The number of steps with this action.
    #[must_use]
    pub fn count(&self, action: Action) -> usize {
        self.0.iter().filter(|step| step.action == action).count()
    }

    /// A number that stands for these writes in the cluster that the texts of `target` identify. It covers each operation: the
    /// verb, the key, the value, the flags and the key's present modify index. Skipped keys do not count, because locks come and go.
    #[must_use]
    pub fn digest(&self, target: &BTreeSet<String>) -> u64 {
        // All parts are JSON, so no two lists of them have the same text.
        let mut hash = Sha256::new_with_prefix(json!(target).to_string());
        self.0.iter().filter_map(Step::operation).for_each(|it| hash.update(it));
        let first = hash.finalize().first_chunk().copied().unwrap_or_default();
        u64::from_be_bytes(first) >> (u64::BITS - DIGEST_BITS)
    }

    /// The requests in their order. The largest value goes first, so a limit on values refuses it before anything is written.
    #[must_use]
    pub fn batches(&self) -> Vec<Batch<'_>> {
        let (mut alone, mut transactions) = (Vec::new(), Vec::<(String, usize)>::new());
        for step in &self.0 {
            let Some(operation) = step.operation() else { continue };
            let has_room = |(list, count): &&mut (String, usize)| {
                *count < OPERATIONS_MAX
                    && list.len() + operation.len() + "[,]".len() <= BODY_BYTES_MAX
            };
            if is_too_large(&operation) {
                alone.push(step);
            } else if let Some((list, count)) = transactions.last_mut().filter(has_room) {
                list.extend([",", &operation]);
                *count += 1;
            } else {
                transactions.push((operation, 1));
            }
        }
        alone.order_by_key(|step| std::cmp::Reverse(step.value.len()));
        let transactions = transactions
            .into_iter()
            .map(|(list, count)| Batch::Transaction(format!("[{list}]"), count));
        alone.into_iter().map(Batch::Alone).chain(transactions).collect()
    }
}
