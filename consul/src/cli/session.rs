//! The session of `lock` and `exec`, which the command renews while it runs.

use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;
use uwasa_consul_core::http::target::clean;
use uwasa_consul_core::lock::{self, Reply, Request};
use uwasa_core::time::{self, duration_nanos};

use super::api::{Api, ApiError, Params, parse, path, successful};
use super::call::Call;
use super::error::ArgumentError;
use crate::watch::Pair;

/// How long the servers keep a session that is not renewed.
const TTL: Duration = Duration::from_secs(15);
/// How long to wait after a failure.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_nanos(lock::RETRY_INTERVAL);
/// How long a command tries to clean up before it leaves that to the session's TTL.
pub(super) const CLEANUP_TIMEOUT: Duration = Duration::from_nanos(lock::CLEANUP_TIMEOUT);

/// A KV prefix as the HTTP API stores it, without slashes at its ends.
pub(super) fn prefix(text: &str) -> String {
    String::from_utf8_lossy(&clean(text.as_bytes())).trim_matches('/').to_owned()
}

/// The value of a duration flag, if it is given.
///
/// # Errors
/// It is negative.
pub(super) fn duration(call: &Call, flag: &'static str) -> Result<Option<Duration>, ArgumentError> {
    let nanos = call.number(flag).map(|nanos| {
        u64::try_from(nanos).map_err(|_| ArgumentError::NegativeDuration { flag, nanos })
    });
    Ok(nanos.transpose()?.map(Duration::from_nanos))
}

/// The node of a session in another datacenter, where this agent is none: a server there.
async fn foreign_node(api: &Api) -> Result<Option<Value>, ApiError> {
    let Some(datacenter) = api.datacenter() else { return Ok(None) };
    let agent: Value = api.read("/v1/agent/self", &[]).await?;
    if agent["Config"]["Datacenter"].as_str().is_none_or(|own| own.eq_ignore_ascii_case(datacenter))
    {
        return Ok(None);
    }
    let servers: Vec<Value> = api.read("/v1/health/service/consul", &[("passing", "")]).await?;
    let server = servers.first().ok_or_else(|| ApiError::NoServerNode(datacenter.to_owned()))?;
    Ok(Some(server["Node"]["Node"].clone()))
}

/// A session with a TTL.
pub(super) struct Session<'a> {
    pub(super) api: &'a Api,
    pub(super) id: String,
    /// When the request was sent that created it: the zero of its clock.
    created: Instant,
}

impl<'a> Session<'a> {
    /// Creates a session.
    ///
    /// # Errors
    /// The agent refuses.
    pub(super) async fn start(api: &'a Api, name: &str, behavior: &str) -> Result<Self, ApiError> {
        #[derive(Deserialize)]
        struct Created {
            #[serde(rename = "ID")]
            id: String,
        }
        let mut body =
            json!({"Name": name, "TTL": format!("{}s", TTL.as_secs()), "Behavior": behavior});
        if let Some(node) = foreign_node(api).await? {
            // The TTL alone ends it: the health of that server says nothing about this command.
            (body["Node"], body["NodeChecks"]) = (node, json!([]));
        }
        let (began, path) = (Instant::now(), "/v1/session/create");
        loop {
            let created = Instant::now();
            match api.request("PUT", path, &[], body.to_string().into()).await {
                Err(error) if error.is_throttled() && began.elapsed() < TTL => {
                    tokio::time::sleep(Duration::from_nanos(lock::THROTTLE_INTERVAL)).await;
                }
                result => {
                    return Ok(Self { api, id: parse::<Created>(path, &result?)?.id, created });
                }
            }
        }
    }

    pub(super) fn now(&self) -> time::Instant {
        time::Instant::from_nanos(duration_nanos(self.created.elapsed()))
    }

    pub(super) async fn sleep_until(&self, deadline: time::Instant) {
        tokio::time::sleep(Duration::from_nanos(deadline.nanos_since(self.now()))).await;
    }

    /// The schedule of its renewals, from its creation on.
    pub(super) fn renewals(&self) -> lock::Session {
        lock::Session::new(self.id.clone(), duration_nanos(TTL), time::Instant::ZERO)
    }

    /// Sends a request of a lock, or a renewal.
    ///
    /// # Errors
    /// The request failed.
    pub(super) async fn send(&self, request: Request) -> Result<Reply, ApiError> {
        let Request { method, path, params, body, may_be_absent } = request;
        let params: Vec<_> = params.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let response = self.api.send(method, &path, &params, body).await?;
        let index = response.index.unwrap_or(0);
        // A proxy may answer 404 too. An agent sends an index for a missing key, and names a missing session.
        let is_from_agent = response.index.is_some() || response.body.starts_with(b"Session id ");
        if may_be_absent && response.status == 404 && is_from_agent {
            return Ok(Reply { body: None, index });
        }
        Ok(Reply { body: Some(successful(response)?.body), index })
    }

    /// Keeps renewing a new session. Returns once it may have expired: the caller must then give up its locks.
    pub(super) async fn keep(&self) {
        let mut renewals = self.renewals();
        while self.now() < renewals.expiry() {
            self.sleep_until(renewals.deadline()).await;
            let Some(request) = renewals.renew(self.now()) else { continue };
            let reply = tokio::select! {
                () = self.sleep_until(renewals.expiry()) => return,
                reply = self.send(request) => reply,
            };
            if !renewals.on_renewal(reply.ok(), self.now()) {
                return;
            }
        }
    }

    /// Destroys the session, ignoring errors.
    pub(super) async fn end(&self) {
        let _ =
            self.api.send("PUT", &path("/v1/session/destroy/", &self.id), &[], Bytes::new()).await;
    }

    /// Writes a key with `acquire`, `release` or `cas`, and returns whether that succeeded.
    ///
    /// # Errors
    /// The request failed.
    pub(super) async fn write(
        &self,
        key: &str,
        (how, value): (&str, &str),
        flags: u64,
        body: impl Into<Bytes>,
    ) -> Result<bool, ApiError> {
        let flags = flags.to_string();
        let response = self
            .api
            .request("PUT", &path("/v1/kv/", key), &[(how, value), ("flags", &flags)], body.into())
            .await?;
        Ok(response.body.trim_ascii() == b"true")
    }

    /// A blocking query for a prefix, in the consistency mode of the command line. Waits for at most `wait`.
    ///
    /// # Errors
    /// The request failed.
    pub(super) async fn list(
        &self,
        prefix: &str,
        index: u64,
        wait: Duration,
    ) -> Result<(Vec<Pair>, u64), ApiError> {
        let wait = format!("{}ms", wait.as_millis() + 1);
        self.read(prefix, &[("index", &index.to_string()), ("recurse", ""), ("wait", &wait)]).await
    }

    async fn read(&self, key: &str, params: Params<'_>) -> Result<(Vec<Pair>, u64), ApiError> {
        let path = path("/v1/kv/", key);
        let response = self.api.send("GET", &path, params, Bytes::new()).await?;
        let at = response.index.unwrap_or(0);
        if response.status == 404 {
            return Ok((Vec::new(), at));
        }
        Ok((parse(&path, &successful(response)?)?, at))
    }
}
