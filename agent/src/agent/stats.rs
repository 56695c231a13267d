//! The figures that `info` shows.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;

use super::{AgentHandle, Stats};
use crate::driver::Request;
use crate::task;

/// What one agent says of its cluster, in figures.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Census {
    /// Members by status, those without any too.
    pub(crate) members: [(&'static str, usize); 4],
    /// Messages that wait to be passed on, by queue.
    pub(crate) queues: [(&'static str, usize); 3],
    /// 0 if the agent trusts itself.
    pub(crate) health: u32,
    pub(crate) is_mass_failure: bool,
}

impl AgentHandle {
    /// How many members there are, and how much waits. Nothing once the agent is shut down.
    pub(crate) async fn census(&self) -> Option<Census> {
        let (info, statuses) = self.driver.ask(Request::Census).await?;
        let count = |status| (status, statuses.get(status).copied().unwrap_or_default());
        Some(Census {
            members: ["alive", "leaving", "left", "failed"].map(count),
            queues: [
                ("intent", info.intent_queue),
                ("event", info.event_queue),
                ("query", info.query_queue),
            ],
            health: info.health_score,
            is_mass_failure: self.is_mass_failure().await,
        })
    }

    /// Whether the agent has lost most members in a short time, and so may be cut off.
    pub(crate) async fn is_mass_failure(&self) -> bool {
        !self.driver.mass_failure().await.is_empty()
    }

    /// The sections `agent`, `runtime`, `serf`, `tags` and `event_handlers`; and `dialing` and `mass_failure`, unless they would be empty.
    pub async fn stats(&self) -> Stats {
        let answer = self.driver.ask(Request::Info).await;
        let (serf, present) = answer.map(|(info, own)| (info.pairs(), own)).unwrap_or_default();
        let local = self.seen(present);
        let tags = local.tags.iter();
        let section = |pairs: Vec<(&'static str, String)>| {
            pairs.into_iter().map(|(name, value)| (name.into(), value)).collect_tree()
        };
        let mut stats = BTreeMap::from([
            ("agent", section(vec![("name", self.name().to_owned())])),
            ("event_handlers", self.shared.settings.event_handlers.clone()),
            ("runtime", section(runtime(self.shared.cpus))),
            ("serf", section(serf)),
            (
                "tags",
                tags.map(|(name, value)| (name.to_owned().into(), value.to_owned())).collect_tree(),
            ),
        ]);
        let dialing = self.driver.dialing().await;
        if !dialing.is_empty() {
            let figures = dialing.into_iter().map(|(addr, why)| (addr.to_string().into(), why));
            stats.insert("dialing", figures.collect_tree());
        }
        let lost = self.driver.mass_failure().await;
        if !lost.is_empty() {
            let members = lost.into_iter().map(|(name, addr)| (name.into(), addr.to_string()));
            stats.insert("mass_failure", members.collect_tree());
        }
        stats
    }
}

/// The process, under the names and in the words of Go.
fn runtime(cpus: usize) -> Vec<(&'static str, String)> {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "x86" => "386",
        "aarch64" => "arm64",
        other => other,
    };
    let os = if std::env::consts::OS == "macos" { "darwin" } else { std::env::consts::OS };
    vec![
        ("arch", arch.to_owned()),
        ("cpu_count", cpus.to_string()),
        ("goroutines", task::live().to_string()),
        ("max_procs", cpus.to_string()),
        ("os", os.to_owned()),
        ("version", concat!("uwasa", env!("CARGO_PKG_VERSION")).to_owned()),
    ]
}
