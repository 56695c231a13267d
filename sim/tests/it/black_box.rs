//! The simulator checks `linearizable` and `acknowledged` by log indexes, and a real run checks them only by calls and their outcomes.
//! Both judge the same simulated histories here, with and without planted bugs, and must agree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Sender, channel};

use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::fact::operation::{Act, End, Operation};
use uwasa_sim_engine::fact::{Fact, Moment, ServerFact, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::run::Simulation;
use uwasa_sim_real::history::{ABSENT, Action, Call, Kept, Outcome, check};
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

use crate::harness::options;

const SEEDS: u64 = 10;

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
        ", sync = '100ms'",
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
        if matches!(fact, ServerFact::Over(_) | ServerFact::Agreed(_) | ServerFact::Leads { .. }) {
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

/// The writes that the last leader has applied, which a real run would ask it for.
fn kept(facts: &[(Moment, ServerFact)], calls: &[Call]) -> Kept {
    let leader =
        facts.iter().rfind(|it| matches!(it.1, ServerFact::Leads { .. })).map(|it| it.0.node);
    let mut log = BTreeMap::new();
    for (_, fact) in facts.iter().filter(|it| Some(it.0.node) == leader) {
        if let ServerFact::Agreed(entry) = fact {
            log.insert(entry.index, entry.value);
        }
    }
    let mut values = BTreeSet::from_iter(log.into_values().flatten());
    // A compare-and-set that is refused is an entry of the log too, but writes nothing.
    for call in calls {
        if let (Action::Swap { to, .. }, Outcome::Refused) = (call.action, call.outcome) {
            values.remove(&to);
        }
    }
    Kept { asked: u64::MAX, values }
}

/// Asserts that both checkers accept a seed or both reject it. Returns whether its calls are linearizable.
fn is_linearizable(servers: &str, faults: &str, seed: u64) -> bool {
    let text = format!(
        "title = 't'\nnodes = 3\nduration = '9s'\nservers = {{ count = 3{servers} }}\nfault = [{faults}]\n{WORK}"
    );
    let (spec, (sender, facts)) = (Spec::of(&text), channel());
    let run =
        Simulation::observed(&spec, seed, &options(), Some(Box::new(Recorder(sender)))).finish();
    // Each checker divides its findings differently between the two invariants, so only their conjunction can be compared.
    let own = run
        .root()
        .invariants
        .iter()
        .filter(|it| matches!(it.name, "linearizable" | "acknowledged"));
    let own = Vec::from_iter(own);
    assert!(own.len() == 2 && own.iter().all(|it| it.standing != Standing::Unknown), "{own:?}");
    let facts = Vec::from_iter(facts.try_iter());
    let calls = calls(&facts);
    let kept = kept(&facts, &calls);
    let (checked, lost) =
        (check(&calls), calls.iter().find(|it| kept.agrees_with(it) == Some(false)));
    assert!(checked.undecided.is_empty());
    assert_eq!(
        checked.violations.is_empty() && lost.is_none(),
        own.iter().all(|it| it.standing == Standing::Pass),
        "seed {seed} of\n{text}\n{own:?}\n{checked:?}\n{lost:?}"
    );
    checked.violations.is_empty()
}

#[test]
fn both_checkers_accept_the_histories_of_correct_servers() {
    for (bug, servers, faults) in BUGS.into_iter().take(campaign::size(1, usize::MAX)) {
        for seed in 1..=campaign::size(1, SEEDS) {
            assert!(is_linearizable(servers, faults, seed), "the world of {bug}, seed {seed}");
        }
    }
}

#[test]
fn both_checkers_reject_the_same_histories_of_servers_with_planted_bugs() {
    for (bug, servers, faults) in BUGS.into_iter().take(campaign::size(1, usize::MAX)) {
        let is_found =
            |seed| !is_linearizable(&format!("{servers}, mutant = '{bug}'"), faults, seed);
        let found =
            (1..=SEEDS).filter(|seed| is_found(*seed)).take(campaign::size(1, usize::MAX)).count();
        eprintln!("{bug}: {found} histories are not linearizable");
        assert!(found > 0, "no seed shows {bug}");
    }
}
