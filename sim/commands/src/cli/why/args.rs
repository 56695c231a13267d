//! The arguments of `sim why`, and what the names in them refer to.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use uwasa_sim_engine::results::history;
use uwasa_sim_engine::results::history::document::Document;
use uwasa_sim_scenario::parse_duration;

use crate::cli::Sets;

const EXAMPLES: &str = "\
Examples:
  sim why reports/52-nodes host7 host3
      the latest verdict of host7 against host3 in the recorded seed of a report
  sim why reports/52-nodes host7 host3 --at 100s
      host7's view of host3 at 100 s, and its cause
  sim why scenarios/lossy-25.toml --seed 3 host1 host2
      the same for any seed: it is rerun and recorded
  sim why reports/three-servers --leader
      the Raft leaders, and why the last leader was lost
  sim why reports/three-servers --leader --at 21s
      how the leader at 21 s was elected, or why there was none
  sim why reports/three-servers host2 --leader
      why host2 last lost leadership
  sim why reports/lock-holder-dies --lock leader
      who held the lock, why it was last lost, and what the next holder waited for
  sim why reports/zone-outage --service web --zone a
      when lookups in zone a were wrong or failed, and the causes of the longest period
  sim why reports/three-datacenters --datacenter us --leader
      the leaders of one of several datacenters

Exit codes:
  0  success
  2  invalid input: a missing file, history, datacenter, node, lock, service or zone,
     or a scenario without servers
  3  system error";

/// Arguments of `sim why`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group(ArgGroup::new("question").args(["leader", "lock", "service"])))]
#[command(group(ArgGroup::new("clients").args(["lock", "service"])))]
pub(in crate::cli) struct WhyArgs {
    /// Report directory, or a scenario file to rerun
    #[arg(value_name = "REPORT|FILE")]
    pub(in crate::cli) source: PathBuf,
    /// The node whose view to explain; with --leader, the server whose leadership to explain
    #[arg(
        value_name = "OBSERVER",
        required_unless_present = "question",
        conflicts_with = "clients"
    )]
    pub(super) observer: Option<String>,
    /// The node that it observes
    #[arg(
        value_name = "SUBJECT",
        required_unless_present = "question",
        conflicts_with = "question"
    )]
    pub(super) subject: Option<String>,
    /// List the Raft leaders and explain a change; needs a scenario with servers
    #[arg(long)]
    pub(super) leader: bool,
    /// List the holders of this lock and explain a loss
    #[arg(long, value_name = "KEY")]
    pub(super) lock: Option<String>,
    /// List the wrong and failed lookups of this service and explain one period of them
    #[arg(long, value_name = "NAME")]
    pub(super) service: Option<String>,
    /// With --lock or --service: only the clients in this region
    #[arg(long, value_name = "NAME", requires = "clients")]
    pub(super) zone: Option<String>,
    /// The datacenter to look at; required if the scenario has several
    #[arg(long, value_name = "NAME")]
    pub(super) datacenter: Option<String>,
    /// The time to explain, as an output prints it; defaults to the latest verdict against the subject, the latest loss of a leader or lock, or
    /// the longest period of wrong lookups
    #[arg(long, value_name = "T", value_parser = parse_duration)]
    pub(super) at: Option<u64>,
    /// The seed to run; only with a scenario file
    #[arg(long, value_name = "S")]
    pub(super) seed: Option<u64>,
    /// Maximum history records; only with a scenario file
    #[arg(long, value_name = "N", default_value_t = history::LIMIT)]
    pub(super) history: usize,
    #[command(flatten)]
    pub(in crate::cli) sets: Sets,
}

/// The position of the datacenter, zone, lock or service that the flag `--{kind}` names.
pub(super) fn find<T: Copy>(name: &str, kind: &str, known: &[(T, &String)]) -> Result<T, String> {
    let found = known.iter().find(|(_, it)| *it == name).map(|(index, _)| *index);
    found.ok_or_else(|| {
        let names: Vec<&String> = known.iter().map(|(_, it)| *it).collect();
        format!("--{kind} `{name}`: no such {kind}; {}", hint(name, &names))
    })
}

pub(super) fn number(name: &str, document: &Document) -> Option<u32> {
    u32::try_from(document.names.iter().position(|it| it == name)?).ok()
}

/// The position of `--datacenter` in `names`; `None`: there are no `[[datacenter]]` blocks.
pub(super) fn datacenter(args: &WhyArgs, names: &[String]) -> Result<Option<usize>, String> {
    let source = args.source.display();
    match (&args.datacenter, names) {
        (None, []) => Ok(None),
        (Some(_), []) => Err(format!("{source} has only one datacenter: leave out --datacenter")),
        (None, _) => Err(format!(
            "{source} has several datacenters: add --datacenter with one of {}",
            names.join(", ")
        )),
        (Some(name), _) => {
            find(name, "datacenter", &(0..).zip(names).collect::<Vec<_>>()).map(Some)
        }
    }
}

/// A known name that is close to `name`, or else the first few.
pub(super) fn hint(name: &str, known: &[&String]) -> String {
    const SHOWN: usize = 6;
    let distances = known
        .iter()
        .map(|it| (strsim::damerau_levenshtein(&it.to_lowercase(), &name.to_lowercase()), it));
    if let Some((_, near)) = distances.filter(|(distance, _)| *distance <= 2).min() {
        return format!("did you mean {near}?");
    }
    let some: Vec<&str> = known.iter().take(SHOWN).map(|it| it.as_str()).collect();
    match known.len() {
        0 => "the run had none".into(),
        1..=SHOWN => format!("the run had {}", some.join(", ")),
        all => format!("the run had {} and {} more", some.join(", "), all - SHOWN),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_in_the_wrong_case_is_closer_than_another_short_one() {
        assert_eq!(super::hint("US", &[&"eu".into(), &"us".into()]), "did you mean us?");
    }
}
