//! The arguments of `sim audit`.

use clap::{Args, Subcommand};

const RULES_HELP: &str = "\
Measures, of which less is better:
  missed-events    share of deliveries that take more than 4 s (40 s in a burst)
  event-delay      mean delay in seconds; a missed delivery counts with that limit
  missed-replies   share of a query's acks and responses that never arrive
  detection-time   mean time until a member sees a crash or leave, in seconds
  false-positives  verdicts against healthy members, per run
  time-to-heal     seconds from the last fault until all views agree
  wrong-merges     share of runs in which an unrelated host is joined
  datagrams        per second and node that runs at the end
  duplicates       events and queries that a host handles twice, per run
  failed-leaves    graceful leaves that a member sees as a failure, per run
  lasting-splits   share of runs that end with a member missing from a view
  old-events       events from before its first start that a host handles, per run
  late-events      events handled after a newer coalescable one, per run

Each situation runs in the clusters lan, local, wan (the presets) and mixed (half
of the hosts follow Serf's rules). A prefix selects one: mixed:restart.

Exits with 1 if Uwasa's rules are significantly worse in a way that --accept does not name.";

const PAIRS_HELP: &str = "\
Each scenario has a few hosts on a network without loss, and the operations of start scripts:
events before, beside and after a join, joins with replay, reboots, cuts, a seed's name that
moves, and new hosts that boot together and join lists in any order. It runs under both rules.
These are differences:
  missed   a host runs an event only under Serf's rules
  foreign  it runs one only under Uwasa's, although it was no member when that was sent
  merged   two clusters that were never one merge only under Uwasa's rules
  split    two hosts are one cluster only under Serf's rules

A repeat is no miss, nor is history that a host without -replay has not asked for.
The first differences are shrunk to small scenarios, for `sim run`. Exits with 1 if there is any.";

const DOCTOR_HELP: &str = "\
Each case plants one trouble, or one healthy look-alike, in a random cluster with servers, and
runs `consul doctor` at a random agent. The answer is
  right    if it has the findings that are due, and blames exactly the planted hosts
  missed   if it lacks a finding
  wrong    if a finding is false or blames other hosts; in a healthy case, that is a false alarm

It also exits with 1 if an examination takes more than 10 s. With --json, each case that was
not right comes with its scenario.";

/// Arguments of `sim audit`.
#[derive(Debug, Args)]
pub struct AuditArgs {
    #[command(subcommand)]
    pub subject: Subject,
    /// Number of random scenarios; defaults to 6,000 for `rules`, 1,000 for `pairs` and `doctor`, and 2,000 for `why`
    #[arg(long, global = true, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub count: Option<u64>,
    /// Seed of the first scenario
    #[arg(long, global = true, value_name = "S", default_value_t = 0)]
    pub seed: u32,
    /// Change a value in every scenario: config.eager_gossip=false
    #[arg(long = "set", global = true, value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Simulations to run in parallel; defaults to all cores. Does not affect the results
    #[arg(long, global = true, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub jobs: Option<u16>,
    /// Print all figures as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, Subcommand)]
pub enum Subject {
    /// Find the situations in which Uwasa's gossip rules are worse than Serf's
    #[command(after_help = RULES_HELP)]
    Rules(RulesArgs),
    /// Check run by run that no host is worse off under Uwasa's gossip rules than under Serf's
    #[command(after_help = PAIRS_HELP)]
    Pairs {
        /// Print the scenario of this seed, for `sim run`, instead of searching
        #[arg(long, value_name = "S")]
        print: Option<u32>,
    },
    /// Score the causes that the agents' `why` names; exits with 1 below 90 % right or above 2 % wrong
    Why,
    /// Score the findings of `consul doctor`; exits with 1 below 95 % right, or after a false alarm
    #[command(after_help = DOCTOR_HELP)]
    Doctor,
}

#[derive(Debug, Args)]
pub struct RulesArgs {
    /// Known trade-offs, which do not fail the search
    #[arg(long, value_name = "SITUATION/MEASURE", value_delimiter = ',')]
    pub accept: Vec<String>,
    /// Run only the scenarios of this situation
    #[arg(long, value_name = "SITUATION")]
    pub only: Option<String>,
    /// Print the scenario of this seed, for `sim run`, instead of searching
    #[arg(long, value_name = "S")]
    pub print: Option<u32>,
}
