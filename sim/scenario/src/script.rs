//! What start scripts and operators do beyond the start plan: hosts without seeds, replays, and a seed's name that moves.

use std::collections::BTreeSet;

use super::fault::refuse_after_end;
use super::field::{Field, Table};
use super::problem::{Place, Problems};
use super::select::Names;
use crate::{Nanos, NodeIndex};

/// How the agents of a scenario are started and used.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Script {
    /// The hosts whose agent has no join list.
    pub unseeded: BTreeSet<NodeIndex>,
    /// The hosts whose agent has `-replay`.
    pub replaying: BTreeSet<NodeIndex>,
    /// The hosts that find at each restart a snapshot as Serf's agent would have left it.
    pub serf_snapshots: BTreeSet<NodeIndex>,
    /// From each of these times on, the join list resolves to these hosts. In order of time.
    pub moves: Vec<(Nanos, Vec<NodeIndex>)>,
}

impl Script {
    /// The hosts to which the join list `seeds` resolves at this time.
    #[must_use]
    pub fn seeds_at<'a>(&'a self, seeds: &'a [NodeIndex], now: Nanos) -> &'a [NodeIndex] {
        self.moves.iter().rfind(|it| it.0 <= now).map_or(seeds, |it| &it.1)
    }
}

/// A [`Script`] in the making.
#[derive(Default)]
pub(super) struct Draft {
    script: Script,
    /// The keys that only `serf` agents have.
    keys: Vec<(Place, String)>,
}

/// The keys of one `[[node]]` block.
pub(super) struct Keys<'a>([Option<Field<'a>>; 3]);

impl<'a> Keys<'a> {
    pub(super) fn take(table: &mut Table<'a>) -> Self {
        Self(["join", "replay", "snapshot_by"].map(|key| table.field(key)))
    }
}

impl Draft {
    pub(super) fn add_nodes(
        &mut self,
        Keys(fields): Keys<'_>,
        nodes: &[NodeIndex],
        problems: &mut Problems<'_>,
    ) {
        self.keys.extend(fields.iter().flatten().map(|it| (it.place(), it.path.clone())));
        let ([join, replay, snapshot], script) = (fields, &mut self.script);
        let writers = [("serf", true), ("own", false)];
        for (hosts, is_set) in [
            (&mut script.unseeded, join.and_then(|it| it.boolean(problems)) == Some(false)),
            (&mut script.replaying, replay.and_then(|it| it.boolean(problems)) == Some(true)),
            (
                &mut script.serf_snapshots,
                snapshot.and_then(|it| it.word(&writers, problems)) == Some(true),
            ),
        ] {
            hosts.extend(nodes.iter().filter(|_| is_set));
        }
    }

    /// Reads `start.moves`.
    pub(super) fn add_moves(
        &mut self,
        field: &Field<'_>,
        duration: Option<Nanos>,
        names: &Names,
        problems: &mut Problems<'_>,
    ) {
        self.keys.push((field.place(), field.path.clone()));
        let wanted = "a list such as [{ at = \"30s\", to = \"host5\" }]";
        for field in field.list(wanted, problems).unwrap_or_default() {
            let Some(mut table) = field.table("a table with `at` and `to`", problems) else {
                continue;
            };
            let at = table.required("at", "at = \"30s\"", problems);
            let to = table.required("to", "to = \"host5\", the new seeds", problems);
            table.finish(&[], problems);
            let time = at.as_ref().and_then(|it| it.duration(problems));
            let hosts = to.and_then(|it| names.select(&it, problems));
            let (Some(at), Some(time), Some(hosts)) = (at, time, hosts) else { continue };
            refuse_after_end(&at, time, duration, problems);
            if self.script.moves.last().is_some_and(|it| it.0 >= time) {
                at.refuse("is not after the move before it: list them in order of time", problems);
            }
            self.script.moves.push((time, hosts));
        }
    }

    pub(super) fn finish(self, has_servers: bool, problems: &mut Problems<'_>) -> Script {
        for (place, path) in self.keys.iter().filter(|_| has_servers) {
            problems.add(*place, path, "applies only to a scenario without servers: leave it out");
        }
        self.script
    }
}
