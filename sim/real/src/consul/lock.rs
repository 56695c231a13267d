//! A client that competes for a lock again and again. As in the simulator and in `consul lock`, [`Lock`] makes the decisions.

use std::rc::Rc;

use hyper::StatusCode;
use serde_json::json;
use tokio::task::JoinSet;
use uwasa_consul_core::lock::{
    Error, Event, Lane, Lock, Loss, MONITOR_RETRIES, Output, RETRY_INTERVAL, Reply, Request,
    Session, Settings,
};
use uwasa_core::time::{Instant, SECOND};
use uwasa_sim_engine::fact::{CallResult, Claim, LockLoss, LockStep, ServerFact};
use uwasa_sim_scenario::{Clients, Nanos, NodeIndex};

use super::http::Api;
use crate::cluster::{Cluster, sleep};

/// The API's limit.
const TTL_MAX: Nanos = 86_400 * SECOND;

/// One client with one session.
struct Contender<'a> {
    cluster: Rc<Cluster>,
    host: NodeIndex,
    client: u32,
    group: &'a Clients,
    key: u32,
    ttl: Nanos,
    /// When it last asked for its session or a renewal, and when it last did so with success.
    sent: Nanos,
    renewed: Nanos,
}

pub(super) async fn run(mut api: Api, client: u32, group: Clients, ttl: Nanos, hold: Nanos) {
    let (cluster, host) = (Rc::clone(&api.cluster), api.host);
    cluster.sleep_until(group.at).await;
    while cluster.now() < group.until {
        let key = group.keys[cluster.rng().index(group.keys.len())];
        let mut it = Contender {
            cluster: Rc::clone(&cluster),
            host,
            client,
            group: &group,
            key,
            ttl: ttl.min(TTL_MAX),
            sent: 0,
            renewed: 0,
        };
        it.emit(LockStep::Waiting);
        while cluster.now() < group.until && !it.compete(&mut api, hold).await {
            sleep(RETRY_INTERVAL).await;
        }
        cluster.pause(group.every).await;
    }
}

fn cause(loss: Loss<CallResult>) -> LockLoss {
    match loss {
        Loss::Revoked => LockLoss::Revoked,
        Loss::NotRenewed => LockLoss::NotRenewed,
        Loss::MonitorFailed(Error::Request(CallResult::Error(text))) => {
            LockLoss::MonitorFailed(text)
        }
        Loss::MonitorFailed(Error::Request(_)) => LockLoss::NoAgent,
        Loss::MonitorFailed(_) => LockLoss::MonitorFailed("the key was overwritten".into()),
    }
}

async fn send(
    mut api: Api,
    lane: Lane,
    request: Request,
    timeout: Nanos,
) -> (Lane, Result<Reply, CallResult>) {
    let query =
        Vec::from_iter(request.params.iter().map(|(name, value)| format!("{name}={value}")));
    let response = api
        .call(
            request.method,
            &format!("{}?{}", request.path, query.join("&")),
            request.body,
            timeout,
        )
        .await;
    let reply = response.and_then(|it| match it.status {
        StatusCode::OK => Ok(Reply { body: Some(it.body), index: it.index }),
        StatusCode::NOT_FOUND if request.may_be_absent => Ok(Reply { body: None, index: it.index }),
        _ => Err(it.error()),
    });
    (lane, reply)
}

impl Contender<'_> {
    fn emit(&self, step: LockStep) {
        self.cluster.emit(self.host, ServerFact::Lock { client: self.client, key: self.key, step });
    }

    fn now(&self) -> Instant {
        Instant::from_nanos(self.cluster.now())
    }

    /// Creates a session, and tries to get the lock with it. Returns whether it has worked under the lock.
    async fn compete(&mut self, api: &mut Api, hold: Nanos) -> bool {
        let (cluster, group) = (Rc::clone(&self.cluster), self.group);
        let settings = Settings {
            prefix: format!("sim/locks/{}", self.key),
            holders: cluster.servers().holders[&self.key].into(),
            retries: MONITOR_RETRIES,
            timeout: Some(group.until.saturating_sub(cluster.now())),
        };
        let Some(id) = self.create_session(api, &settings).await else { return false };
        let session = Session::new(id.clone(), self.ttl, Instant::from_nanos(self.renewed));
        let (mut lock, mut done_at, mut has_worked) =
            (Lock::new(settings, session, self.now()), Nanos::MAX, false);
        // A new request of a lane replaces the one in flight.
        let mut lanes = [JoinSet::new(), JoinSet::new()];
        loop {
            while let Some(output) = lock.next_output() {
                match output {
                    Output::Send(lane, request) => {
                        let is_write = lane == Lane::Main && request.method != "GET";
                        self.sent = if lane == Lane::Renewal { cluster.now() } else { self.sent };
                        lanes[lane as usize] = JoinSet::new();
                        let timeout = if is_write { group.timeout } else { TTL_MAX };
                        lanes[lane as usize].spawn_local(send(
                            Api::new(&cluster, self.host),
                            lane,
                            request,
                            timeout,
                        ));
                    }
                    Output::Cancel => lanes = [JoinSet::new(), JoinSet::new()],
                    Output::Event(Event::Acquired) if self.may_begin(api).await => {
                        cluster.holders.borrow_mut().insert(self.client, (self.key, id.clone()));
                        self.emit(LockStep::Acquired);
                        self.claim();
                        (done_at, has_worked) = (cluster.now().saturating_add(hold), true);
                    }
                    Output::Event(Event::Acquired | Event::Failed(_)) => {
                        self.release(&mut lock, LockStep::Released)
                    }
                    Output::Event(Event::Lost(loss)) => {
                        self.release(&mut lock, LockStep::Lost(cause(loss)))
                    }
                    Output::Event(Event::Released | Event::ReleaseTimedOut) => return has_worked,
                }
            }
            let [main, renewal] = &mut lanes;
            let reply = tokio::select! {
                Some(Ok(reply)) = main.join_next() => Some(reply),
                Some(Ok(reply)) = renewal.join_next() => Some(reply),
                () = cluster.sleep_until(done_at.min(lock.deadline().as_nanos())) => None,
            };
            cluster.unpaused(self.host).await;
            self.advance(&mut lock, reply, &mut done_at);
        }
    }

    fn advance(
        &mut self,
        lock: &mut Lock<CallResult>,
        reply: Option<(Lane, Result<Reply, CallResult>)>,
        done_at: &mut Nanos,
    ) {
        if let Some((lane, reply)) = reply {
            if lane == Lane::Renewal && reply.as_ref().is_ok_and(|it| it.body.is_some()) {
                self.renewed = self.sent;
                self.claim();
            }
            lock.on_reply(lane, reply, self.now());
        } else if self.cluster.now() < *done_at {
            lock.on_timeout(self.now());
        } else {
            *done_at = Nanos::MAX;
            if self.works() {
                self.release(lock, LockStep::Released);
            }
        }
    }

    async fn create_session(&mut self, api: &mut Api, settings: &Settings) -> Option<String> {
        self.renewed = self.cluster.now();
        self.cluster.emit(self.host, ServerFact::LockSessionAsked { client: self.client });
        let session = self.group.session;
        let body = json!({
            "TTL": format!("{}ns", self.ttl),
            "LockDelay": format!("{}ns", session.lock_delay),
            "NodeChecks": Vec::from_iter(session.serf_health.then_some("serfHealth")),
            "Behavior": settings.behavior(),
        });
        let response = api
            .call("PUT", "/v1/session/create", body.to_string().into(), self.group.timeout)
            .await;
        Some(response.ok()?.json().ok()?["ID"].as_str()?.to_owned())
    }

    /// The manual allows some overlaps with a holder whose session has ended, so the checker must know of the other holders'
    /// sessions. A client that cannot find that out gives the lock back.
    async fn may_begin(&self, api: &mut Api) -> bool {
        let holders = self.cluster.holders.borrow().clone();
        for (client, (_, session)) in holders.into_iter().filter(|(_, it)| it.0 == self.key) {
            let Ok(found) = api
                .get(&format!("/v1/session/info/{session}?consistent"), self.group.timeout)
                .await
            else {
                return false;
            };
            // It may have stopped meanwhile, and asked for its next session.
            if found[0].is_null()
                && self.cluster.holders.borrow().get(&client).is_some_and(|it| it.1 == session)
            {
                self.cluster.emit(self.host, ServerFact::LockSessionGone { client });
            }
        }
        self.cluster.now() < self.renewed + self.ttl
    }

    fn works(&self) -> bool {
        self.cluster.holders.borrow().contains_key(&self.client)
    }

    fn claim(&self) {
        if self.works() {
            self.cluster.emit(
                self.host,
                ServerFact::Holds(Claim {
                    client: self.client,
                    key: self.key,
                    until: self.renewed + self.ttl,
                }),
            );
        }
    }

    fn stop_work(&self, step: LockStep) {
        if self.cluster.holders.borrow_mut().remove(&self.client).is_some() {
            self.cluster.emit(
                self.host,
                ServerFact::Lets(Claim {
                    client: self.client,
                    key: self.key,
                    until: self.cluster.now(),
                }),
            );
            self.emit(step);
        }
    }

    fn release(&self, lock: &mut Lock<CallResult>, step: LockStep) {
        self.stop_work(step);
        lock.release(self.now());
    }
}

/// Its task is aborted when its host loses power.
impl Drop for Contender<'_> {
    fn drop(&mut self) {
        self.stop_work(LockStep::Lost(LockLoss::HostOff));
    }
}
