//! Services that change at run time, the agent cache, and semaphores.

use uwasa_sim_engine::fact::{CallResult, Health, LockStep, ServerFact};

use crate::clusters::Run;

/// The whole seconds in which the catalog's view of the only instance changes.
fn listed(run: &Run, health: Option<Health>) -> Vec<f64> {
    let all =
        run.all(|it| matches!(it, ServerFact::Listed { health: found, .. } if *found == health));
    all.into_iter().map(|(at, _)| at.floor()).collect()
}

#[test]
fn a_registration_survives_a_restart_a_reload_and_a_drift_of_the_catalog() {
    let run = Run::text(
        r#"nodes = 2
        servers = 1
        duration = "90s"
        service = [{ name = "web", file = false, check = false }]
        work = [{ at = "3s", register = "web" }, { at = "9s", reload = "host2" }, { at = "85s", deregister = "web" }]
        fault = [
          { at = "5s", for = "6s", maintenance = "host2", service = "web" },
          { at = "7s", restart = "host2", every = "1s" },
          { at = "20s", drift_catalog = "web" },
        ]"#,
    );
    // The restarted client compares its rows a second time at 10 s, and the periodic sync follows a minute later.
    assert_eq!(listed(&run, Some(Health::Passing)), [3.0, 11.0, 70.0]);
    assert_eq!(listed(&run, Some(Health::Critical)), [5.0]);
    assert_eq!(listed(&run, None), [20.0, 85.0]);
}

#[test]
fn the_agent_cache_answers_while_the_servers_are_down() {
    let run = Run::text(
        r#"nodes = 2
        servers = 1
        duration = "15s"
        service = [{ name = "web" }]
        work = [{ at = "3s", until = "13s", health = "web", cached = true }]
        fault = [{ at = "6s", crash = "host1" }]"#,
    );
    assert_eq!(
        run.all(|it| matches!(it, ServerFact::Lookup(it) if it.result != CallResult::Ok)),
        []
    );
    assert!(
        run.all(|it| matches!(it, ServerFact::Lookup(it) if it.began > 7_000_000_000 && it.instances == [1]))
            .len()
            > 1
    );
}

#[test]
fn a_semaphore_admits_as_many_holders_as_its_limit() {
    let run = Run::text(
        r#"nodes = 2
        servers = 1
        duration = "10s"
        work = [{ at = "3s", lock = "l", holders = 2, clients = 3, hold = "5s", every = "1m" }]"#,
    );
    let acquired = run.all(|it| matches!(it, ServerFact::Lock { step: LockStep::Acquired, .. }));
    assert_eq!(acquired.iter().map(|(at, _)| at.floor()).collect::<Vec<_>>(), [3.0, 3.0, 8.0]);
}
