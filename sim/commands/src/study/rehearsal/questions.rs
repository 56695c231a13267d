//! What the table tells about the incidents: figures, each with the words in which a user would describe it.

use uwasa_sim_scenario::figures::Name;

pub(crate) struct Question {
    /// The value completes these words.
    pub(crate) words: &'static str,
    /// The name of the figure. One without a zone stands for the worst zone.
    pub(super) figure: &'static str,
    /// HashiCorp's real agents contradict the simulation of this figure, as `reports/rehearsal.md` shows. Its cell stays empty.
    pub(super) is_contradicted: bool,
}

impl Question {
    pub(super) fn name(&self) -> Name {
        Name::parse(self.figure).expect("the table of figures has this name")
    }
}

const fn ask(words: &'static str, figure: &'static str) -> Question {
    Question { words, figure, is_contradicted: false }
}

pub(super) const BYTES: Question = ask("each host sends", "bytes_per_node_second");
pub(super) const ZONE_BYTES: Question =
    ask("between zones, all send", "cross_zone_bytes_per_second");
pub(super) const EVENT: Question = ask("all hosts have it after", "event.deploy.t100");
pub(super) const CRASH: Question = ask("all hosts know after", "crash.t100");
pub(super) const ACCUSED: Question = ask("hosts calling it failed", "wrong_verdicts");
pub(super) const JOINED: Question = ask("all lists agree after", "arrivals_listed");
pub(super) const FLAPS: Question = ask("hosts reported as failed", "flaps");
pub(super) const WRITES_IN_RESTART: Question = ask("writes stall for", "writes_unavailable");
pub(super) const MERGED: Question = ask("then the sides merge in", "split_merged");
pub(super) const OWN_SIDE: Question = ask("false alarms in a side", "own_side_verdicts");
pub(super) const WRITES_IN_CUT: Question = ask("writes outside stall for", "writes_unavailable");
pub(super) const FAILOVER: Question = ask("writes stall for", "writes_unavailable");
pub(super) const WRITES_AFTER_LOSS: Question = ask("writes stall for", "writes_unavailable");
/// Any incident gets this line if it ends without a leader in some seed.
pub(super) const LEADERLESS: Question = ask("no leader for", "without_leader");
