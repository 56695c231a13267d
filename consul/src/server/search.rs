//! The search for the leader: whatever needs one waits a while for it, wherever it is asked.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};
use uwasa_catalog::entry::{Change, ServerId};
use uwasa_catalog::store::{Applied, Image, Store};

use super::links::DOUBT;
use super::{Call, Failed, Said, Server, What};

/// What is said when no leader was found in time.
pub(crate) const NO_LEADER: &str = "No cluster leader";
/// What a client says that has heard of no server.
const NO_SERVER: &str = "No known Consul servers";
/// How soon it is asked again, if nothing is heard of a leader meanwhile.
const PAUSE: Duration = Duration::from_millis(50);
/// How long the answer of a server that led until now is waited for.
const LAST_WORD: Duration = Duration::from_secs(1);
/// A server is not silent while a backup is on its way there, at this rate or faster.
const BYTES_PER_SECOND: u64 = 1 << 20;

/// Somebody looks for the leader.
pub(crate) struct Search<'a> {
    server: &'a Server,
    until: Instant,
    /// This host was asked already.
    tried: bool,
    /// A server was asked, and gave no answer.
    was_broken: bool,
}

/// Where the leader was found.
pub(crate) enum Turn {
    /// Here: this host is to do it, and to search on if that fails with [`Failed::Later`].
    Here,
    /// Elsewhere, and this was answered.
    There(Said),
}

/// Whether nothing has happened because no server could be asked.
pub(crate) fn is_silence(error: &str) -> bool {
    [NO_LEADER, NO_SERVER].contains(&error)
}

impl Search<'_> {
    /// The next try. `call`: what another server is asked. `repeats`: doing it twice does no harm.
    ///
    /// # Errors
    /// For clients.
    pub(crate) async fn next(
        &mut self,
        call: impl Fn() -> What + Send + Sync,
        repeats: bool,
    ) -> Result<Turn, String> {
        loop {
            if std::mem::replace(&mut self.tried, true) {
                self.pause().await?;
            }
            if self.server.leads() {
                return Ok(Turn::Here);
            }
            let serves = self.server.serves();
            let to = if serves { self.server.status().leader } else { self.server.links.any() };
            let Some(to) = to else {
                self.server.shared.lacks_server.notify_one();
                continue;
            };
            let call = Call { what: call(), is_last: serves };
            let said = tokio::select! {
                biased;
                said = self.server.links.call(to, &call) => said,
                why = self.hopeless(to, &call, repeats) => Some(Err(why.to_owned())),
            };
            match said {
                None | Some(Ok(Said::NotLeader)) => {}
                Some(Ok(said)) => return Ok(Turn::There(said)),
                Some(Err(_)) if repeats => {
                    // A question that has waited for news has not waited for a leader.
                    if !std::mem::replace(&mut self.was_broken, true) {
                        self.until = Instant::now() + self.server.hold;
                    }
                }
                Some(Err(error)) => return Err(format!("rpc error making call: {error}")),
            }
        }
    }

    /// Ends when the answer of a server is not worth waiting for. Time alone cannot tell: answers may wait for news.
    async fn hopeless(&self, to: ServerId, call: &Call, repeats: bool) -> &'static str {
        let Server { shared, links, hold, .. } = self.server;
        sleep(DOUBT).await;
        if self.server.serves() {
            let _ = shared.status.subscribe().wait_for(|status| status.leader != Some(to)).await;
            // One that has handed over still tells what has become of a change.
            sleep(if repeats { Duration::ZERO } else { LAST_WORD }).await;
            return "the server leads no longer";
        }
        links.probe(to);
        let bytes = if let What::Http { body, .. } = &call.what { body.len() as u64 } else { 0 };
        let until = Instant::now() + *hold + Duration::from_secs(bytes / BYTES_PER_SECOND);
        sleep(DOUBT).await;
        while links.is_silent(to) {
            if (repeats && links.any().is_some()) || Instant::now() >= until {
                return "the server does not answer";
            }
            shared.lacks_server.notify_one();
            sleep(PAUSE).await;
        }
        // If it fails later, gossip says so and the way is closed.
        std::future::pending().await
    }

    async fn pause(&self) -> Result<(), String> {
        if Instant::now() >= self.until {
            let why = if self.server.knows_servers() { NO_LEADER } else { NO_SERVER };
            return Err(why.to_owned());
        }
        let mut status = self.server.shared.status.subscribe();
        // Whatever changes may be the new leader.
        let _ = timeout_at(self.until, timeout(PAUSE, status.changed())).await;
        Ok(())
    }
}

impl Server {
    /// Begins to look for the leader on behalf of somebody who asks. Where no server is known, he is told at once, unless this
    /// agent has just begun and may be about to hear of one.
    pub(crate) fn search(&self) -> Search<'_> {
        let since = if self.knows_servers() { Instant::now() } else { self.shared.origin.into() };
        Search { server: self, until: since + self.hold, tried: false, was_broken: false }
    }

    /// Begins to look for the leader on behalf of this agent, which may be about to hear of the first server.
    fn search_patiently(&self) -> Search<'_> {
        Search { server: self, until: Instant::now() + self.hold, tried: false, was_broken: false }
    }

    /// Has a change of this agent itself made, wherever the leader is.
    ///
    /// # Errors
    /// It did not take place, as far as is known; making it again does no harm.
    pub(crate) async fn have_changed(&self, change: Change) -> Result<(), String> {
        let mut search = self.search_patiently();
        loop {
            match search.next(|| What::Tell(change.clone()), true).await? {
                Turn::There(Said::Done(done)) => return done,
                Turn::There(_) => return Err("a server answered something else".to_owned()),
                Turn::Here => match self.change(change.clone()).await {
                    Ok(Applied::Change(Err(refusal))) => return Err(refusal.to_string()),
                    Ok(_) => return Ok(()),
                    Err(Failed::Disk(error)) => return Err(error),
                    Err(Failed::Later | Failed::Unknown) => {}
                },
            }
        }
    }

    /// The tables with what they hold of some nodes at least: those of this host if it is a server, else of another one.
    ///
    /// # Errors
    /// No server answers.
    pub(crate) async fn look_at(&self, nodes: &[String]) -> Result<std::sync::Arc<Store>, String> {
        if self.serves() {
            return Ok(self.store());
        }
        let said = self.search_patiently().next(|| What::Nodes(nodes.to_vec()), true).await?;
        let Turn::There(Said::Nodes(image)) = said else {
            return Err("a server answered something else".to_owned());
        };
        let image = Image::decode(&image).map_err(|error| error.to_string())?;
        let index = image.index;
        self.shared.publish(image.store(index));
        Ok(self.store())
    }
}
