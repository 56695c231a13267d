//! One server, and the arguments that all calls of one request share.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rmpv::Value;
use uwasa_consul_core::api::{Consistency, Read, Wait};
use uwasa_consul_core::store::restore::consul::object::map;
use uwasa_consul_core::store::restore::consul::values::Fields;

use crate::answer::Answer;
use crate::error::Error;

/// A server keeps a blocking query until its wait ends, even if the caller has gone. While it has so many of those from this
/// agent, new ones get a short wait.
pub(crate) const ABANDONED_MAX: usize = 1_024;
const SHORT_WAIT: Wait = 5_000_000_000;

/// What carries calls: a connection, or a recording.
pub trait Server: Send + Sync {
    /// Makes a call, and returns the MessagePack of its result.
    fn call(&self, method: &'static str, arguments: Value) -> BoxFuture<'_, Result<Bytes, Error>>;

    /// Lets time pass.
    fn pause(&self, time: Duration) -> BoxFuture<'_, ()>;
}

/// The agent that calls, and the version of its server.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The datacenter of both.
    pub datacenter: String,
    /// The agent's node name.
    pub node: String,
    /// Its node id.
    pub node_id: String,
    /// Its advertised address.
    pub address: IpAddr,
    /// Major, minor and patch.
    pub version: [u16; 3],
    /// The server has ACLs on.
    pub has_acls: bool,
    /// The time since 1970 and random bytes, for a DNS answer.
    pub time_and_seed: fn() -> (Duration, [u8; 32]),
}

/// Translates for one server.
pub struct Adapter {
    pub(crate) settings: Settings,
    pub(crate) server: Box<dyn Server>,
    /// The calls in flight that the agent has cancelled.
    pub(crate) abandoned: AtomicUsize,
    /// The ACL objects that have been named in a warning.
    pub(crate) acl_warnings: Mutex<BTreeSet<String>>,
}

impl Adapter {
    /// An adapter without calls in flight.
    #[must_use]
    pub fn new(settings: Settings, server: Box<dyn Server>) -> Self {
        Self { settings, server, abandoned: 0.into(), acl_warnings: Mutex::default() }
    }

    /// An empty `datacenter` means the own one.
    pub(crate) fn caller<'a>(&'a self, datacenter: &'a str, token: &'a str) -> Caller<'a> {
        let datacenter = if datacenter.is_empty() { &self.settings.datacenter } else { datacenter };
        Caller {
            adapter: self,
            datacenter,
            token,
            consistency: Consistency::Leader,
            max_stale: None,
            index: 0,
            wait: 0,
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub(crate) adapter: &'a Adapter,
    pub(crate) datacenter: &'a str,
    pub(crate) token: &'a str,
    pub(crate) consistency: Consistency,
    pub(crate) max_stale: Option<Duration>,
    /// 0 does not block.
    pub(crate) index: u64,
    /// 0 is the server's default.
    pub(crate) wait: Wait,
}

impl Caller<'_> {
    pub(crate) const fn reading(self, read: &Read) -> Self {
        let wait = if read.has_default_wait { 0 } else { read.wait };
        Self {
            consistency: read.consistency,
            max_stale: read.max_stale,
            index: read.index,
            wait,
            ..self
        }
    }

    pub(crate) const fn stale(self, max_stale: Option<Duration>) -> Self {
        Self { consistency: Consistency::Stale, max_stale, ..self }
    }

    pub(crate) const fn at_once(self) -> Self {
        Self { index: 0, ..self }
    }

    /// The node by which a server sorts its rows.
    pub(crate) fn source(self, node: &str, ip: Option<IpAddr>) -> Value {
        let ip = ip.map(|it| it.to_canonical().to_string()).unwrap_or_default();
        map([("Datacenter", self.datacenter.into()), ("Node", node.into()), ("Ip", ip.into())])
    }

    /// Boxed, so that the futures of its many callers stay small.
    pub(crate) fn call<'a>(
        self,
        method: &'static str,
        fields: Fields,
    ) -> BoxFuture<'a, Result<Answer, Error>>
    where
        Self: 'a,
    {
        Box::pin(async move {
            let Some(limit) = self.max_stale else { return self.call_once(method, fields).await };
            let answer = self.call_once(method, fields.clone()).await?;
            if Duration::from_millis(answer.meta().last_contact) <= limit {
                return Ok(answer);
            }
            Self { consistency: Consistency::Leader, ..self.at_once() }
                .call_once(method, fields)
                .await
        })
    }

    async fn call_once(self, method: &'static str, mut fields: Fields) -> Result<Answer, Error> {
        fields.extend([
            ("Datacenter", self.datacenter.to_lowercase().into()),
            ("Token", self.token.into()),
        ]);
        match self.consistency {
            Consistency::Leader => {}
            Consistency::Stale => fields.push(("AllowStale", true.into())),
            Consistency::Consistent => fields.push(("RequireConsistent", true.into())),
        }
        if self.index > 0 {
            let is_crowded = self.adapter.abandoned.load(Ordering::Relaxed) >= ABANDONED_MAX;
            let wait = if is_crowded && !(1..SHORT_WAIT).contains(&self.wait) {
                SHORT_WAIT
            } else {
                self.wait
            };
            fields.extend([("MinQueryIndex", self.index.into()), ("MaxQueryTime", wait.into())]);
        }
        Answer::new(self.adapter.server.call(method, map(fields)).await?)
    }
}
