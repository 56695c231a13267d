//! The session of a command: it lives as long as the command says so.

use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use super::api::{Api, path};
use crate::watch::Pair;

/// How long the servers keep a session that is not renewed.
const TTL: Duration = Duration::from_secs(15);
/// How long to wait after a failure.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// What is held under a key, and by whom.
pub(super) struct Session<'a> {
    pub(super) api: &'a Api,
    pub(super) id: String,
    /// When the last renewal that worked was sent.
    renewed: std::cell::Cell<Instant>,
}

impl<'a> Session<'a> {
    /// Begins one.
    ///
    /// # Errors
    /// The agent refuses.
    pub(super) async fn start(api: &'a Api, name: &str, behavior: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Made {
            #[serde(rename = "ID")]
            id: String,
        }
        let sent = Instant::now();
        let body =
            json!({"Name": name, "TTL": format!("{}s", TTL.as_secs()), "Behavior": behavior})
                .to_string();
        let answer = api.ask("PUT", "/v1/session/create", &[], body.into()).await?;
        let made: Made = serde_json::from_slice(&answer.body).map_err(|error| error.to_string())?;
        Ok(Self { api, id: made.id, renewed: sent.into() })
    }

    /// Renews it, and returns once it may have ended: whoever holds something by it must let go now.
    pub(super) async fn keep(&self) {
        let place = path("/v1/session/renew/", &self.id);
        let mut next = self.renewed.get() + TTL / 2;
        loop {
            let end = self.renewed.get() + TTL;
            tokio::select! {
                () = tokio::time::sleep_until(end) => return,
                () = tokio::time::sleep_until(next) => {}
            }
            let sent = Instant::now();
            let answer = tokio::select! {
                () = tokio::time::sleep_until(end) => return,
                answer = self.api.send("PUT", &place, &[], Bytes::new()) => answer,
            };
            match answer.map(|answer| answer.status) {
                Ok(200) => {
                    self.renewed.set(sent);
                    next = sent + TTL / 2;
                }
                Ok(404) => return,
                // Asked again until the time is up.
                _ => next = Instant::now() + PAUSE,
            }
        }
    }

    /// Ends it. That it has ended already is no failure.
    pub(super) async fn end(&self) {
        let _ =
            self.api.send("PUT", &path("/v1/session/destroy/", &self.id), &[], Bytes::new()).await;
    }

    /// Writes a key that carries a lock.
    ///
    /// # Errors
    /// The agent does not answer, or refuses.
    pub(super) async fn write(
        &self,
        key: &str,
        (how, value): (&str, &str),
        flags: u64,
        body: impl Into<Bytes>,
    ) -> Result<bool, String> {
        let flags = flags.to_string();
        let answer = self
            .api
            .ask("PUT", &path("/v1/kv/", key), &[(how, value), ("flags", &flags)], body.into())
            .await?;
        Ok(answer.body.trim_ascii() == b"true")
    }

    /// Deletes a key if nobody has written it since. Another's write is no failure.
    pub(super) async fn delete(&self, row: &Pair) {
        let index = row.modify_index.to_string();
        let _ = self
            .api
            .send("DELETE", &path("/v1/kv/", &row.key), &[("cas", &index)], Bytes::new())
            .await;
    }

    /// The rows of a key or prefix, and their index; waits while that is `index`.
    ///
    /// # Errors
    /// The agent does not answer as it should.
    pub(super) async fn rows(
        &self,
        key: &str,
        recurse: bool,
        index: u64,
    ) -> Result<(Vec<Pair>, u64), String> {
        let index = index.to_string();
        let params = [("consistent", ""), ("index", &*index), ("recurse", "")];
        let params = if recurse { &params[..] } else { &params[..2] };
        let answer = self.api.send("GET", &path("/v1/kv/", key), params, Bytes::new()).await?;
        let at = answer.index.unwrap_or(0);
        if answer.status == 404 {
            return Ok((Vec::new(), at));
        }
        let answer = super::api::successful(answer)?;
        let rows = serde_json::from_slice(&answer.body)
            .map_err(|error| format!("the answer cannot be read: {error}"))?;
        Ok((rows, at))
    }
}
