//! The simulator's checker of linearizability reads log indexes, and the checker of real runs sees only calls and their outcomes.
//! Both judge the same simulated histories here, with and without planted bugs, and must agree.

use std::collections::BTreeMap;
use std::sync::mpsc::{Sender, channel};

use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::fact::operation::{Act, End, Operation};
use uwasa_sim_engine::fact::{Fact, Moment, ServerFact, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_real::history::{ABSENT, Action, Call, Outcome, check};
use uwasa_sim_scenario::Spec;
use uwasa_sim_servers::ServerPlugin;
use uwasa_testkit::campaign;

const SEEDS: u64 = 30;

/// The clients stop early, because the simulator reports no operation that the end of the run interrupts. Readers on every host
/// ask often, because from the outside a lost write shows only if somebody reads the key before it is overwritten.
const WORK: &str = "work = [
    { at = '1s', until = '8s', put = 'a', from = '*', clients = 3, every = '300ms', timeout = '300ms' },
    { at = '1s', until = '8s', swap = ['a', 'b'], from = '*', clients = 3, every = '200ms', timeout = '300ms' },
    { at = '1s', until = '8s', read = ['a', 'b'], mode = 'consistent', from = '*', clients = 6, every = '30ms', timeout = '300ms' },
    { at = '1s', until = '8s', read = ['a', 'b'], mode = 'stale', from = '*', clients = 3, every = '100ms', timeout = '300ms' },
]";

/// Each planted bug that clients can see in their keys, with the settings of the servers and the faults that reveal it.
const BUGS: [(&str, &str, &str); 3] = [
    ("commits_without_quorum", "", "{ at = '3s', for = '3s', partition = 'leader' }"),
    (
        "answers_before_sync",
        ", sync = '50ms'",
        "{ at = '3s', crash = 'host1..host3' }, { at = '3.5s', restart = 'host1..host3' }",
    ),
    (
        "reads_without_majority",
        "",
        "{ at = '3s', partition = 'leader' }, { at = '3s', clock = { nodes = 'leader', drift = -0.5 } }",
    ),
];

#[derive(Debug)]
struct Recorder(Sender<(Moment, ServerFact)>);

impl Observer for Recorder {
    fn observe(&mut self, _: Moment, _: &Fact<'_>, _: WorldView<'_>) {}

    fn observe_server(&mut self, moment: Moment, fact: &ServerFact, _: WorldView<'_>) {
        if matches!(fact, ServerFact::Over(_) | ServerFact::Agreed(_)) {
            self.0.send((moment, fact.clone())).expect("the test keeps the receiver");
        }
    }
}

/// The operations of a run as a client would have recorded them.
fn calls(facts: &[(Moment, ServerFact)]) -> Vec<Call> {
    // A simulated compare-and-set reports the index that its read has found, and not the value.
    let (mut values, mut calls) = (BTreeMap::from([(0, ABSENT)]), Vec::new());
    for (moment, fact) in facts {
        if let ServerFact::Agreed(entry) = fact {
            values.extend(entry.value.map(|value| (entry.index, value)));
        }
        let &ServerFact::Over(Operation {
            client, key, began, ended, act, end, value, after, ..
        }) = fact
        else {
            continue;
        };
        let action = match act {
            Act::Put => Action::Put(value),
            // Its read has failed, so it has not written anything.
            Act::Swap if value == ABSENT => continue,
            Act::Swap => Action::Swap { from: values[&after], to: value },
            Act::Read => Action::Read(value),
            Act::ReadStale => Action::StaleRead(value),
            Act::Lock => unreachable!("no client locks"),
        };
        let outcome = match end {
            End::Done => Outcome::Done,
            End::Refused => Outcome::Refused,
            End::Silent => Outcome::Unknown,
        };
        calls.push(Call {
            client,
            host: moment.node,
            key,
            action,
            outcome,
            began,
            ended: Some(ended),
        });
    }
    calls
}

/// Whether the history of a seed is linearizable, once both checkers agree about that.
fn is_linearizable(servers: &str, faults: &str, seed: u64) -> bool {
    let text = format!(
        "title = 't'\nnodes = 3\nduration = '9s'\nservers = {{ count = 3{servers} }}\nfault = [{faults}]\n{WORK}"
    );
    let (spec, (sender, facts)) = (Spec::of(&text), channel());
    let options = Options { plugin: Some(&ServerPlugin), ..Options::default() };
    let run =
        Simulation::observed(&spec, seed, &options, Some(Box::new(Recorder(sender)))).finish();
    let own = run
        .root()
        .result
        .invariants
        .iter()
        .find(|it| it.name == "linearizable")
        .expect("it is checked");
    assert_ne!(own.standing, Standing::Unknown);
    let checked = check(&calls(&Vec::from_iter(facts.try_iter())));
    assert!(checked.undecided.is_empty());
    let is_linearizable = checked.violations.is_empty();
    assert_eq!(
        is_linearizable,
        own.standing == Standing::Pass,
        "seed {seed} of\n{text}\n{own:?}\n{checked:#?}"
    );
    is_linearizable
}

#[test]
fn both_checkers_accept_the_histories_of_correct_servers() {
    for (bug, servers, faults) in BUGS {
        for seed in 1..=campaign::size(1, SEEDS) {
            assert!(is_linearizable(servers, faults, seed), "the world of {bug}, seed {seed}");
        }
    }
}

#[test]
fn both_checkers_reject_the_same_histories_of_servers_with_planted_bugs() {
    for (bug, servers, faults) in BUGS {
        let is_found =
            |seed| !is_linearizable(&format!("{servers}, mutant = '{bug}'"), faults, seed);
        campaign::pinned(bug, 1, 1..=SEEDS, |seed| is_found(seed).then_some(()));
        if campaign::is_on() {
            eprintln!(
                "{bug}: found in {} of {SEEDS} seeds",
                (1..=SEEDS).filter(|seed| is_found(*seed)).count()
            );
        }
    }
}
