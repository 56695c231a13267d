//! Compares `Event::BroadcastsLost` with what the members have sent and got, in virtual time.

#[path = "broadcasts/cache.rs"]
mod cache;

use std::collections::BTreeSet;
use std::time::Duration;

use uwasa::{Application, Context, Event};
use uwasa_test::{Cluster, Simulation};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Ledger {
    sent: Vec<Vec<u8>>,
    got: BTreeSet<Vec<u8>>,
    reported: u64,
}

impl Application for Ledger {
    fn on_event(&mut self, event: &Event, _: &mut Context<'_>) {
        if let Event::User { payload, .. } = event {
            self.got.insert(payload.clone());
        } else if let Event::BroadcastsLost { count, .. } = event {
            self.reported += count;
        }
    }
}

/// Five members, of which the `senders` broadcast once per second from 10 s to 200 s.
fn ledgers(rest: &str, senders: &'static [&str]) -> Simulation<Ledger> {
    let scenario = format!("title = 't'\nnodes = 5\nduration = '6m'\n{rest}");
    let send = move |ledger: &mut Ledger, cx: &mut Context<'_>| {
        if senders.contains(&cx.name()) {
            let payload = cx.random().to_be_bytes();
            cx.broadcast("e", payload).expect("the queue has room");
            ledger.sent.push(payload.into());
        }
    };
    Simulation::new(scenario, |_| Ledger::default()).calls(10 * SECOND..200 * SECOND, SECOND, send)
}

/// Each member is told if and only if it lacks a broadcast, and never of more than it lacks.
fn reports_are_true(cluster: &Cluster<'_, Ledger>) -> Result<(), String> {
    for (name, ledger) in cluster.nodes() {
        let sent = cluster.nodes().flat_map(|(_, sender)| &sender.sent);
        let lost = sent.filter(|payload| !ledger.got.contains(*payload)).count() as u64;
        if ledger.reported > lost || (lost > 0 && ledger.reported == 0) {
            return Err(format!("{name} has lost {lost}, and was told of {}", ledger.reported));
        }
    }
    Ok(())
}

fn are_told(names: &[&str], cluster: &Cluster<'_, Ledger>) -> Result<(), String> {
    let told = Vec::from_iter(cluster.nodes().filter(|it| it.1.reported > 0).map(|it| it.0));
    if told == names { Ok(()) } else { Err(format!("{told:?} were told")) }
}

const ALL: &[&str] = &["host1", "host2", "host3", "host4", "host5"];

#[test]
fn exactly_the_members_that_have_lost_broadcasts_are_told() {
    let majority = &ALL[..4];
    for (fault, senders, told) in [
        ("for = '1m', partition = 'host5'", ALL, &[][..]),
        ("for = '3m', partition = 'host5'", majority, &["host5"]),
        ("for = '3m', partition = 'host5'", ALL, ALL),
        ("for = '3m', pause = 'host5'", majority, &["host5"]),
    ] {
        ledgers(&format!("fault = [{{ at = '20s', {fault} }}]"), senders)
            .eventually("true", 90 * SECOND, reports_are_true)
            .eventually("told", 90 * SECOND, move |cluster| are_told(told, cluster))
            .seeds([1])
            .run()
            .unwrap()
            .assert_passed();
    }
}

#[test]
fn a_restart_is_a_loss_only_if_a_snapshot_continues_the_membership() {
    for (snapshot, length, told) in
        [(false, "3m", &[][..]), (true, "1m", &[]), (true, "3m", &["host5"])]
    {
        let rest = format!(
            "config.snapshot = {snapshot}\nfault = [{{ at = '20s', for = '{length}', crash = 'host5' }}]"
        );
        ledgers(&rest, &ALL[..4])
            .eventually("told", 90 * SECOND, move |cluster| are_told(told, cluster))
            .seeds([1])
            .run()
            .unwrap()
            .assert_passed();
    }
}
