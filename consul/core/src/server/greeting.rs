//! What a server says of itself, and what it makes of the greetings of others.

use uwasa_core::collections::CollectTree as _;

use super::{Output, Server, Stage};
use crate::replica::bootstrap::Identity;
use crate::rpc::{Hello, LEVEL};

impl Server {
    /// Takes the id and the former clusters of a stored identity.
    pub(super) fn adopt(&mut self, identity: &Identity) {
        (self.id, self.successions) = (identity.id, identity.successions.clone());
        self.predecessors = identity.predecessors.iter().copied().collect_tree();
    }

    /// Makes the present greeting the first output, and the only greeting.
    pub(super) fn announce_first(&mut self) {
        self.outputs.retain(|output| !matches!(output, Output::Hello(_)));
        self.announce();
        self.outputs.rotate_right(1);
    }

    /// Only a working cluster tells its clients to avoid another one: after a recovery, they must follow the new cluster.
    pub(super) fn announce_other_clusters(&mut self) {
        let found = self.roster.other_clusters(self.cluster);
        if found != self.other_clusters && self.view.status.leader.is_some() {
            self.other_clusters = found;
            self.announce();
        }
    }

    pub(super) fn on_hello(&mut self, hello: Hello) {
        if hello.name == self.settings.peer.name {
            return;
        }
        if hello.id == self.id && !hello.is_stranger_to(self.cluster) {
            tracing::error!(target: "agent", "server {} runs on a copy of this server's data directory: start one of the two with an empty data directory", hello.name);
            return;
        }
        let is_stranger = hello.is_stranger_to(self.cluster)
            && hello.halted_at.is_none_or(|it| !self.hello.is_open_to(&hello, hello.id, it.0))
            && !hello.is_open_to(&self.hello, self.id, self.view.store.index());
        let name = hello.name.clone();
        let advice = if hello.succeeds(self.cluster) {
            "its cluster was moved, recovered or copied from this one. If this server is retired, stop and disable it. If that one \
             is only a copy, keep the gossip of the two apart"
        } else if self.hello.succeeds(hello.cluster) {
            "this cluster was moved, recovered or copied from its cluster. If that server is retired, stop and disable it. If this \
             one is only a copy, keep the gossip of the two apart"
        } else {
            "stop the one that is retired, or else keep the gossip of the two apart"
        };
        if self.roster.meet(hello) && is_stranger {
            tracing::warn!(target: "agent", "server {name} belongs to another cluster, and is not heard: {advice}. See docs/consul/two-clusters.md");
        }
    }

    /// Tells the other agents why this server takes no part in Raft. Returns whether that is news.
    pub(super) fn announce_wait(&mut self, reason: Option<&str>) -> bool {
        let is_news = self.waits.as_deref() != reason;
        if is_news {
            self.waits = reason.map(str::to_owned);
            self.announce();
        }
        is_news
    }

    /// See [`Hello::is_empty`].
    pub(super) fn is_empty(&self) -> bool {
        self.damaged().is_some() || self.replica().is_some_and(|it| it.store().index() == 0)
    }

    /// Outputs this server's greeting.
    pub(super) fn announce(&mut self) {
        let hello = Hello {
            id: self.id,
            name: self.settings.peer.name.clone(),
            node_id: self.settings.peer.node_id.clone(),
            cluster: self.cluster,
            // Empty servers must not count a damaged one toward their bootstrap.
            expect: if self.damaged().is_some() { 0 } else { self.settings.expect },
            level: LEVEL,
            stored_id: if let Stage::Moved(moved) = &self.stage {
                Some(moved.identity.id)
            } else {
                None
            },
            other_clusters: self.other_clusters.clone(),
            predecessors: self.predecessors.clone(),
            waits: self.waits.clone(),
            place: Some(self.place),
            is_confirmed: matches!(&self.stage, Stage::Moved(it) if it.is_confirmed),
            halted_at: self.halted_at(),
            successions: self.successions.clone(),
            is_empty: self.is_empty(),
            is_damaged: self.damaged().is_some(),
            ..Hello::default()
        };
        (self.roster.cluster, self.hello) = (self.cluster, hello.clone());
        self.roster.meet(hello.clone());
        self.outputs.push(Output::Hello(hello));
    }
}
