//! Reads the keys of one prefix, and tells keys that were deleted from keys that ACLs hide.
//!
//! A listing leaves out what the token may not read. Its header does not say which keys those are, and a caller without a token, or
//! of Consul's older servers, gets no such header. A read of a single key is refused with 403 instead, so that decides.

use std::collections::BTreeSet;

use bytes::Bytes;
use tokio::time::sleep;
use uwasa_agent::go::base64;
use uwasa_consul_core::http::target::clean;

use super::variables::Keys;
use crate::cli::api::{Api, ApiError, parse, path, successful};
use crate::cli::session::RETRY_INTERVAL;
use crate::http_client::Fetched;
use crate::watch::Pair;

/// The keys of a prefix, and their index. `known`: the keys of the last successful read.
///
/// # Errors
/// The request has failed, or ACLs hide a known key, or they hide the whole prefix at the first read.
pub(super) async fn read(
    api: &Api,
    prefix: &str,
    index: u64,
    known: Option<&Keys>,
) -> Result<(Keys, u64), ApiError> {
    let (target, index) = (path("/v1/kv/", prefix), index.to_string());
    let response =
        api.send("GET", &target, &[("recurse", ""), ("index", &index)], Bytes::new()).await?;
    let (at, is_filtered) = (response.index.unwrap_or(0), response.is_filtered);
    let mut keys = decode(&target, response)?;
    let Some(known) = known else {
        // A key that ends in a slash is a folder, and gives no variable.
        if is_filtered && keys.iter().all(|(key, _)| key.ends_with('/')) {
            return Err(ApiError::Hidden(prefix.to_owned()));
        }
        if keys.is_empty() && api.token().is_empty() {
            read_key(api, prefix, is_filtered).await?;
        }
        return Ok((keys, at));
    };
    let listed: BTreeSet<&String> = keys.iter().map(|(key, _)| key).collect();
    let mut recreated = Keys::new();
    for (key, _) in known.iter().filter(|(key, _)| !listed.contains(key)) {
        recreated.extend(read_key(api, key, is_filtered).await?);
    }
    keys.extend(recreated);
    keys.sort();
    Ok((keys, at))
}

/// Reads a key that a listing lacks. The result is empty if the key does not exist.
async fn read_key(api: &Api, key: &str, is_filtered: bool) -> Result<Keys, ApiError> {
    let (target, hidden) = (path("/v1/kv/", key), || ApiError::Hidden(key.to_owned()));
    // No URL leads to such a key, so only the listing's header can tell.
    if key.is_empty() || clean(target.as_bytes()) != target.as_bytes() {
        return if is_filtered { Err(hidden()) } else { Ok(Keys::new()) };
    }
    loop {
        let response = api.send("GET", &target, &[], Bytes::new()).await?;
        match response.status {
            403 => return Err(hidden()),
            // To begin again with the first key would hit the rate limit again.
            429 => sleep(RETRY_INTERVAL).await,
            _ => return decode(&target, response),
        }
    }
}

fn decode(target: &str, response: Fetched) -> Result<Keys, ApiError> {
    // Without an index it comes from something else than the KV store, such as a proxy.
    if response.status == 404 && response.index.is_some() {
        return Ok(Keys::new());
    }
    let decode = |pair: Pair| {
        let value = base64::decode(&pair.value.unwrap_or_default());
        let error = |why| ApiError::Decode {
            path: target.to_owned(),
            error: serde::de::Error::custom(why),
        };
        Ok((pair.key, value.map_err(error)?))
    };
    let pairs: Vec<Pair> = parse(target, &successful(response)?)?;
    pairs.into_iter().map(decode).collect()
}
