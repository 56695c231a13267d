use uwasa_core::rng::Rng;
use uwasa_sim_scenario::Spec;

use super::Action::{Put, Read, StaleRead, Swap};
use super::Outcome::{Done, Refused, Unknown};
use super::*;

/// The start, the end, the action and the outcome of a call.
type Row = (Nanos, Nanos, Action, Outcome);

fn history(rows: &[Row]) -> Vec<Call> {
    let call = |(client, &(began, ended, action, outcome))| Call {
        client,
        host: 0,
        key: 0,
        action,
        outcome,
        began,
        ended: Some(ended),
    };
    (0..).zip(rows).map(call).collect()
}

/// The explanation of the violation, or nothing.
fn verdict(rows: &[Row]) -> String {
    let Checked { violations, undecided } = check(&history(rows));
    assert!(undecided.is_empty());
    violations.into_iter().map(|it| it.explanation).collect()
}

#[test]
fn a_refused_write_must_have_no_effect_but_an_unanswered_one_may() {
    let rows = |outcome, read| {
        [(1, 2, Read(0), Done), (3, 4, Swap { from: 0, to: 1 }, outcome), (5, 6, read, Done)]
    };
    for read in [Read(1), StaleRead(1)] {
        assert!(verdict(&rows(Refused, read)).contains("must have no effect"));
        assert_eq!(verdict(&rows(Unknown, read)), "");
    }
    assert_eq!(verdict(&rows(Unknown, Read(0))), "");
    assert!(
        verdict(&rows(Done, Read(0))).starts_with("the read of no value began after the compare")
    );
}

#[test]
fn even_a_stale_read_returns_only_what_was_written_before() {
    let rows = |value| {
        [
            (1, 2, Put(1), Done),
            (3, 4, Put(2), Done),
            (5, 6, StaleRead(value), Done),
            (7, 8, Put(3), Done),
        ]
    };
    assert_eq!([0, 1, 2].map(|it| verdict(&rows(it))), ["", "", ""]);
    assert_eq!(verdict(&rows(3)), "the stale read of 3 ended before the write of 3 began");
    assert!(
        verdict(&rows(DAMAGED))
            .contains("a damaged value found something that no client has written")
    );
}

#[test]
fn a_value_of_another_key_was_not_written_to_this_one() {
    let mut calls = history(&[(1, 2, Put(1), Done), (3, 4, Read(1), Done)]);
    calls[1].key = 1;
    assert_eq!(check(&calls).violations[0].calls, calls[1..]);
}

#[test]
fn a_violation_has_only_the_calls_that_cannot_be_ordered() {
    let mut rows = Vec::from_iter((1..=100).map(|it| (10 * it, 10 * it + 1, Put(it), Done)));
    rows.push((515, 516, Read(50), Done));
    let violation = check(&history(&rows)).violations.remove(0);
    assert_eq!(
        Vec::from_iter(violation.calls.iter().map(|it| it.action)),
        [Put(50), Put(51), Read(50)]
    );
    assert_eq!(violation.at(), 516);
}

#[test]
fn a_refusal_needs_a_write_that_explains_it() {
    let rows = |other| {
        [
            (1, 2, Put(1), Done),
            (3, 4, Read(1), Done),
            (5, 8, Swap { from: 1, to: 2 }, Refused),
            other,
        ]
    };
    assert_eq!(verdict(&rows((7, 20, Put(3), Done))), "");
    assert_eq!(verdict(&rows((0, 1, Put(3), Unknown))), "");
    assert_eq!(verdict(&rows((5, 6, Swap { from: 1, to: 3 }, Unknown))), "");
    assert!(verdict(&rows((9, 20, Put(3), Done))).contains("no write can have changed it by then"));
    assert!(
        verdict(&rows((6, 7, Put(3), Refused))).contains("no write can have changed it by then")
    );
}

#[test]
fn a_search_that_reaches_its_limit_is_undecided_but_a_stale_read_needs_no_search() {
    let mut rows = Vec::from_iter((1..=12).map(|it| (0, 10, Put(it), Done)));
    rows.extend([(11, 12, Read(1), Done), (13, 14, Swap { from: 1, to: 13 }, Refused)]);
    let limited = check_within(&history(&rows), 1_000);
    assert_eq!((limited.violations.len(), limited.undecided), (0, vec![0]));
    assert_eq!(check(&history(&rows)).violations.len(), 1);
    rows.push((15, 16, Read(2), Done));
    assert_eq!(check_within(&history(&rows), 0).violations.len(), 1);
}

/// The history of clients that use a correct register. A call takes up to `longest`, and one write in `unknown` gets no answer.
fn correct_history(
    rng: &mut Rng,
    clients: u32,
    calls: usize,
    longest: Nanos,
    unknown: u64,
) -> Vec<Call> {
    let mut planned = Vec::new();
    for client in 0..clients {
        let mut now = rng.below(longest);
        for _ in 0..calls {
            let [began, effect, ended] = [1, 0, 0].map(|least| {
                now += least + rng.below(longest / 2 + 1);
                now
            });
            planned.push((effect, client, began, ended));
        }
    }
    planned.sort_unstable();
    let (mut register, mut last_read, mut history) = (ABSENT, BTreeMap::new(), Vec::new());
    for ((_, client, began, ended), value) in planned.into_iter().zip(1..) {
        let action = match last_read.remove(&client) {
            Some(from) if rng.below(4) > 0 => Swap { from, to: value },
            _ if rng.below(3) == 0 => Put(value),
            _ => Read(register),
        };
        let can_apply = !matches!(action, Swap { from, .. } if from != register);
        let mut call = Call {
            client,
            host: 0,
            key: 0,
            action,
            outcome: if can_apply { Done } else { Refused },
            began,
            ended: Some(ended),
        };
        if call.written().is_none() {
            last_read.insert(client, register);
        } else if rng.below(unknown) == 0 {
            call.outcome = Unknown;
        }
        let is_lost = call.outcome == Unknown && rng.below(2) == 0;
        register = call.written().filter(|_| can_apply && !is_lost).unwrap_or(register);
        history.push(call);
    }
    history.sort_by_key(|it| it.began);
    history
}

/// The definition of linearizability: tries every order of the calls on a register that has this value.
fn has_order(register: u64, calls: &[Call]) -> bool {
    let Some(first_answer) = calls.iter().filter_map(Call::answered).min() else { return true };
    calls.iter().enumerate().filter(|(_, it)| it.began <= first_answer).any(|(index, call)| {
        let after = match (call.action, call.outcome) {
            (Read(value), _) => (value == register).then_some(register),
            (Swap { from, .. }, Refused) => (from != register).then_some(register),
            (Swap { from, to }, _) => (from == register).then_some(to),
            (Put(_), Refused) | (StaleRead(_), _) => Some(register),
            (Put(value), _) => Some(value),
        };
        after.is_some_and(|it| has_order(it, &[&calls[..index], &calls[index + 1..]].concat()))
    })
}

/// Changes the outcome of a write, or the value of a read together with that of the compare-and-set that follows it.
fn falsify(rng: &mut Rng, calls: &mut [Call]) {
    let (index, other) =
        (rng.index(calls.len()), calls[rng.index(calls.len())].written().unwrap_or(ABSENT));
    let (call, later) = calls[index..].split_first_mut().expect("the index is in range");
    if let Read(value) = &mut call.action {
        *value = other;
        if let Some(Call { action: Swap { from, .. }, .. }) =
            later.iter_mut().find(|it| it.client == call.client)
        {
            *from = other;
        }
    } else {
        call.outcome = [Done, Refused, Unknown][rng.index(3)];
    }
}

#[test]
fn the_verdict_is_that_of_trying_every_order() {
    let (mut rng, mut counts) = (Rng::from_seed([7; 32]), [0; 2]);
    for _ in 0..20_000 {
        let (clients, calls) = [(2, 6), (3, 4), (4, 3), (5, 2)][rng.index(4)];
        let mut history = correct_history(&mut rng, clients, calls, 12, 5);
        (0..rng.below(3)).for_each(|_| falsify(&mut rng, &mut history));
        let (checked, expected) = (check(&history), has_order(ABSENT, &history));
        assert_eq!(checked.violations.is_empty(), expected, "{history:#?}\n{checked:#?}");
        assert!(
            checked.undecided.is_empty()
                && checked.violations.iter().all(|it| it.calls.len() <= 10)
        );
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|it| *it > 4_000), "both verdicts must be common: {counts:?}");
}

#[test]
fn long_histories_of_many_clients_need_a_small_part_of_the_limit() {
    for (clients, unknown) in [(4, 1_000), (10, 3), (30, 20), (200, 20)] {
        let history = correct_history(
            &mut Rng::from_seed([9; 32]),
            clients,
            20_000 / clients as usize,
            1_000,
            unknown,
        );
        let checked = check_within(&history, SEARCH_STEPS / 100);
        assert!(
            checked.violations.is_empty() && checked.undecided.is_empty(),
            "{clients} clients: {checked:?}"
        );
    }
}

#[test]
fn the_file_has_the_format_of_its_first_release() {
    let spec = Spec::of(
        r#"title = 't'
        nodes = 1
        servers = 1
        duration = '9s'
        work = [{ at = '0s', put = 'a"b' }]"#,
    );
    let mut calls = history(&[
        (1, 2, Read(0), Done),
        (3, 6, Swap { from: 0, to: 1 }, Refused),
        (4, 5, Put(2), Unknown),
        (7, 8, StaleRead(2), Done),
        (9, 10, Read(0), Unknown),
        (11, 0, Put(3), Unknown),
        (12, 13, Put(4), Done),
    ]);
    calls.iter_mut().zip([0, 0, 1, 1, 0, 0, 1]).for_each(|(call, client)| call.client = client);
    calls[5].ended = None;
    let mut file = Vec::new();
    write_edn(&calls, spec.root(), &mut file).expect("a vector takes everything");
    assert_eq!(String::from_utf8_lossy(&file), include_str!("../../formats/history-1.edn"));
}
