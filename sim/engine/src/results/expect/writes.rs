//! Judging what is expected of servers.

use uwasa_sim_scenario::{Nanos, Servers, WritesAgain};

use super::{nanos_text, objectives};
use crate::results::metrics::{Verdict, Writes};

/// A verdict for each expectation about servers: `writes_again` first, then the objectives, each in the order of the file.
pub fn judge_servers(servers: &Servers, writes: &Writes) -> Vec<Verdict> {
    let bounds = servers.objectives.iter().map(|it| objectives::judge(it, &writes.impact));
    servers.expects.iter().map(|expect| judge(expect, writes)).chain(bounds).collect()
}

fn judge(expect: &WritesAgain, writes: &Writes) -> Verdict {
    let losses = writes.again.len();
    let again: Option<Vec<Nanos>> = writes.again.iter().copied().collect();
    let slowest = again.and_then(|all| all.into_iter().max());
    let measured = match (losses, slowest) {
        (0, _) if writes.acknowledged == 0 => "no write was ever acknowledged".to_owned(),
        (0, _) => "the leader was never lost".to_owned(),
        (1, Some(time)) => format!("after {}", nanos_text(time)),
        (_, Some(time)) => format!("after at most {}, in {losses} losses", nanos_text(time)),
        (_, None) => {
            "after the last loss, writes did not resume before the end of the run".to_owned()
        }
    };
    let survived = losses == 0 && writes.acknowledged > 0;
    let held = survived || slowest.is_some_and(|time| time <= expect.within);
    Verdict { held, measured, at: slowest }
}
