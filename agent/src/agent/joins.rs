//! Joining by addresses as users write them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use uwasa_core::collections::Order as _;

use super::lookup::{self, Expanded};
use super::{AgentError, AgentHandle, Joined, addresses, errors};
use crate::driver::Request;
use crate::event::MemberStatus;
use crate::go::names;
use crate::task;

/// What came of some of the addresses.
#[derive(Debug, Default)]
struct Outcome {
    contacted: u32,
    /// What went wrong, each with the place of its address in the list.
    troubles: Vec<(usize, String)>,
    /// The node joins nobody.
    refused: Option<AgentError>,
}

impl AgentHandle {
    /// Joins by way of addresses as users write them (`ip`, `ip:port`, `host`, `name/addr`, …).
    pub async fn join(&self, addresses: &[String], replay: bool) -> Joined {
        logged(addresses, replay, self.try_join(addresses, replay)).await
    }

    /// [`Self::join`] for a list from flags or files, which may name programs. Never pass it the addresses of a request.
    pub async fn join_configured(&self, list: &[String], replay: bool) -> Joined {
        let attempt = async {
            let (joined, expanded) = self.try_join_configured(list, replay).await;
            for failure in expanded.failures.iter().filter(|_| joined.error.is_none()) {
                tracing::warn!(target: "agent", "Failed to resolve {failure}");
            }
            joined
        };
        logged(&lookup::redacted(list), replay, attempt).await
    }

    /// [`Self::try_join`] for such a list. Its plain addresses do not wait for its programs.
    pub async fn try_join_configured(&self, list: &[String], replay: bool) -> (Joined, Expanded) {
        let (programs, plain) = lookup::partition(list);
        let by_programs = async {
            let expanded = lookup::expand(&programs).await;
            (self.attempt(&expanded.addresses, replay).await, expanded)
        };
        let (mut outcome, (other, mut expanded)) =
            tokio::join!(self.attempt(&plain, replay), by_programs);
        outcome.add(other);
        let failures = expanded.failures.iter().map(|it| (0, format!("Failed to resolve {it}")));
        outcome.troubles.extend(failures);
        expanded.addresses.extend(plain);
        (outcome.conclude(), expanded)
    }

    /// [`Self::join`] without a word about it at the usual levels. Names are looked up each time, for what is behind them
    /// changes; and beside the rest, for a name server can be as silent as a seed.
    pub async fn try_join(&self, words: &[String], replay: bool) -> Joined {
        self.attempt(words, replay).await.conclude()
    }

    async fn attempt(&self, words: &[String], replay: bool) -> Outcome {
        let mut plain = Vec::new();
        let mut names = Vec::new();
        let mut outcome = Outcome::default();
        for (place, word) in words.iter().enumerate() {
            match addresses::split(word, self.driver.bind_port) {
                Ok((host, port)) => match host.parse() {
                    Ok(ip) => plain.push((place, SocketAddr::new(ip, port))),
                    Err(_) => names.push(task::spawn(self.clone().join_name(
                        place,
                        word.clone(),
                        host.to_owned(),
                        port,
                        replay,
                    ))),
                },
                Err(error) => outcome.troubles.push((place, unresolved(word, &error))),
            }
        }
        outcome.add(self.join_seeds(plain, replay).await);
        for name in names {
            // It was not aborted and does not panic: it ends early only with the whole runtime.
            outcome.add(name.await.unwrap_or_default());
        }
        outcome
    }

    /// Addresses behind these words that belong to no member, in order. Those of members that failed are left out: the node
    /// tries to reach them by itself.
    pub async fn strangers(&self, words: &[String]) -> Vec<SocketAddr> {
        let mut found = self.resolve(words).await;
        for member in self.driver.ask(Request::Members).await.unwrap_or_default() {
            if let Some(ip) = member.addr
                && member.status != Some(MemberStatus::Left)
            {
                found.remove(&SocketAddr::new(ip, member.port));
            }
        }
        found.into_iter().collect()
    }

    /// Joins the seeds that are not members, if they belong to this cluster. Returns how many it has joined.
    pub async fn rejoin(&self, words: &[String], replay: bool) -> u32 {
        let seeds = self.resolve(words).await.into_iter().collect();
        self.driver.rejoin_seeds(seeds, replay).await.contacted
    }

    async fn resolve(&self, words: &[String]) -> BTreeSet<SocketAddr> {
        let mut found = BTreeSet::new();
        for word in words {
            let Ok((host, port)) = addresses::split(word, self.driver.bind_port) else { continue };
            let ips = match host.parse() {
                Ok(ip) => vec![ip],
                Err(_) => names::look_up_many(host).await.unwrap_or_default(),
            };
            found.extend(ips.into_iter().map(|ip| SocketAddr::new(ip, port)));
        }
        found
    }

    async fn join_name(
        self,
        place: usize,
        word: String,
        host: String,
        port: u16,
        replay: bool,
    ) -> Outcome {
        match names::look_up_many(&host).await {
            Ok(found) => {
                let seeds = found.into_iter().map(|ip| (place, SocketAddr::new(ip, port)));
                self.join_seeds(seeds.collect(), replay).await
            }
            Err(error) => {
                let troubles = vec![(place, unresolved(&word, &error))];
                Outcome { troubles, ..Outcome::default() }
            }
        }
    }

    async fn join_seeds(&self, seeds: Vec<(usize, SocketAddr)>, replay: bool) -> Outcome {
        let (places, seeds): (Vec<_>, Vec<_>) = seeds.into_iter().unzip();
        if seeds.is_empty() {
            return Outcome::default();
        }
        let answer = self.driver.ask(|reply| Request::Join { seeds, replay, reply }).await;
        let answer = answer.unwrap_or_default();
        let told = |(place, (seed, failure)): (usize, (SocketAddr, String))| {
            (place, format!("Failed to join {}: {failure}", seed.ip()))
        };
        Outcome {
            contacted: answer.contacted,
            troubles: places.into_iter().zip(answer.failures).map(told).collect(),
            refused: answer.refused.map(errors::general),
        }
    }
}

impl Outcome {
    fn add(&mut self, other: Self) {
        self.contacted += other.contacted;
        self.troubles.extend(other.troubles);
        self.refused = self.refused.take().or(other.refused);
    }

    /// One success among failures is a success.
    fn conclude(mut self) -> Joined {
        if self.contacted > 0 {
            return Joined { contacted: self.contacted, error: None };
        }
        self.troubles.order_by_key(|(place, _)| *place);
        let troubles = self.troubles.into_iter().map(|(_, text)| text).collect::<Vec<_>>();
        let error = self.refused.or_else(|| (!troubles.is_empty()).then(|| all_of(&troubles)));
        Joined { contacted: 0, error }
    }
}

async fn logged(list: &[String], replay: bool, attempt: impl Future<Output = Joined>) -> Joined {
    let list = list.join(" ");
    tracing::info!(target: "agent", "joining: [{list}] replay: {replay}");
    let joined = attempt.await;
    if joined.contacted > 0 {
        tracing::info!(target: "agent", "joined: {} nodes", joined.contacted);
    }
    if let Some(error) = &joined.error {
        tracing::warn!(target: "agent", lines = true, "error joining: {error}");
    }
    joined
}

fn unresolved(word: &str, error: &str) -> String {
    let text = format!("Failed to resolve {word}: {error}");
    tracing::warn!(target: "memberlist", "{text}");
    text
}

/// Several errors in one, as the peers' tools print them.
fn all_of(troubles: &[String]) -> AgentError {
    let count = troubles.len();
    let errors = if count == 1 { "error" } else { "errors" };
    let lines: String = troubles.iter().map(|text| format!("\t* {text}\n")).collect();
    AgentError(format!("{count} {errors} occurred:\n{lines}\n"))
}
