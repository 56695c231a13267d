//! What the table tells about the incidents: figures, each with the words in which a user would describe it.

use uwasa_sim_scenario::figures::Name;

/// HashiCorp's programs. A cluster with servers runs Consul.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Agent {
    Serf,
    Consul,
}

pub(crate) struct Question {
    /// The value completes these words.
    pub(crate) words: &'static str,
    /// The name of the figure. One without a zone stands for the worst zone.
    pub(super) figure: &'static str,
    /// The real agents that contradict the simulation of this figure, as `reports/rehearsal.md` shows. HashiCorp's cell stays empty
    /// for their clusters.
    pub(super) contradicted_by: &'static [Agent],
}

impl Question {
    const fn contradicted(self, contradicted_by: &'static [Agent]) -> Self {
        Self { contradicted_by, ..self }
    }

    pub(super) fn name(&self) -> Name {
        Name::parse(self.figure).expect("the table of figures has this name")
    }
}

const fn ask(words: &'static str, figure: &'static str) -> Question {
    Question { words, figure, contradicted_by: &[] }
}

pub(super) const BYTES: Question =
    ask("each host sends", "bytes_per_node_second").contradicted(&[Agent::Consul]);
/// No real run shows this part of the bytes, so it is trusted as far as their total is.
pub(super) const ZONE_BYTES: Question =
    ask("between zones, all send", "cross_zone_bytes_per_second")
        .contradicted(BYTES.contradicted_by);
pub(super) const EVENT: Question = ask("all hosts have it after", "event.deploy.t100");
pub(super) const CRASH: Question = ask("all hosts know after", "crash.t100");
pub(super) const ACCUSED: Question = ask("hosts calling it failed", "wrong_verdicts");
pub(super) const JOINED: Question =
    ask("all lists agree after", "arrivals_listed").contradicted(&[Agent::Consul]);
pub(super) const FLAPS: Question = ask("hosts reported as failed", "flaps");
pub(super) const MERGED: Question = ask("then the sides merge in", "split_merged");
pub(super) const OWN_SIDE: Question = ask("false alarms in a side", "own_side_verdicts");
pub(super) const WRITES: Question =
    ask("writes stall for", "writes_unavailable").contradicted(&[Agent::Consul]);
pub(super) const WRITES_OUTSIDE: Question =
    Question { words: "writes outside stall for", ..WRITES };
pub(super) const WRITES_IN_RESTART: Question = WRITES.contradicted(&[]);
/// Any incident gets this line if it ends without a leader in some seed.
pub(super) const LEADERLESS: Question = ask("no leader for", "without_leader");
