use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_engine::fact::{Call, CallKind, CallResult, ServerFact};
use uwasa_sim_scenario::Start;
use uwasa_sim_servers::ServerPlugin;

use super::*;

/// A fact with its time in seconds and its host.
type Timed = (u64, NodeIndex, Fact);

/// Judges three hosts that know each other at time zero. Returns "held", "not exercised", or the violation.
fn verdict(name: &str, text: &str, facts: &[Timed], recovery: Option<Recovery<'_>>) -> String {
    let spec = Spec::of(&format!("title = 't'\nnodes = 3\n{text}"));
    let mut all = Vec::from_iter((0..3).map(|host| (0, host, Fact::Started { life: 1 })));
    all.extend((0..9).map(|pair| status(0, pair / 3, pair % 3, MemberStatus::Alive)));
    all.extend_from_slice(facts);
    let twin = Twin { spec: &spec, plugin: &ServerPlugin, is_stopped: &|| false };
    let facts = all.iter().map(|(at, host, fact)| (at * SECOND, *host, fact));
    let finding = &check(spec.root(), facts, recovery, 0, twin)
        .expect("nothing interrupts it")
        .findings[name];
    let otherwise = if finding.exercised > 0 { "held" } else { "not exercised" };
    finding.first.as_ref().map_or(otherwise, |it| &it.text).to_owned()
}

fn status(at: u64, observer: NodeIndex, member: NodeIndex, status: MemberStatus) -> Timed {
    (at, observer, Fact::Member(member, Some(status)))
}

fn leads(at: u64, host: NodeIndex) -> Timed {
    (at, host, Fact::Server(ServerFact::Leads { term: 1 }))
}

#[test]
fn a_crash_must_be_detected_by_all_members_once_the_deadline_has_passed() {
    let detection = |duration: u64, observers: NodeIndex| {
        let mut facts = vec![(1, 2, Fact::Departed(MemberState::Dead))];
        facts.extend((0..observers).map(|it| status(7, it, 2, MemberStatus::Failed)));
        verdict(
            "detection",
            &format!("duration = '{duration}s'\nfault = [{{ at = '1s', crash = 'host3' }}]"),
            &facts,
            None,
        )
    };
    assert_eq!(
        [detection(20, 2), detection(20, 1), detection(40, 2)],
        ["held", "not exercised", "held"]
    );
    assert!(
        detection(40, 0).contains("no member had noticed that host3 was gone. The deadline is 30"),
        "{}",
        detection(40, 0)
    );
    assert!(detection(40, 1).contains("host3 in that of host2"));
}

#[test]
fn members_must_converge_after_a_partition_but_not_during_one() {
    let convergence = |fault: &str| {
        let text =
            format!("duration = '90s'\nfault = [{{ at = '1s', partition = 'host3'{fault} }}]");
        verdict("convergence", &text, &[status(0, 0, 2, MemberStatus::Failed)], None)
    };
    assert!(convergence(", for = '10s'").contains("host1 did not list host3 as alive"));
    assert_eq!([convergence(", for = '60s'"), convergence("")], ["not exercised"; 2]);
}

#[test]
fn convergence_is_not_demanded_where_the_simulated_members_have_forgotten_each_other() {
    let text = "duration = '120s'\nconfig = { rules = 'serf', reconnect_timeout = '1s', reap_interval = '1s' }
        fault = [{ at = '1s', for = '50s', partition = 'host3' }]";
    assert_eq!(
        verdict("convergence", text, &[status(9, 0, 2, MemberStatus::Failed)], None),
        "not exercised"
    );
}

#[test]
fn a_leader_is_demanded_of_a_quorum_and_not_of_a_minority() {
    let leadership = |crashed: NodeIndex| {
        let mut facts = vec![leads(0, 0)];
        facts.extend((0..crashed).map(|it| (1, it, Fact::Departed(MemberState::Dead))));
        let text = format!(
            "servers = 3\nduration = '27s'\nfault = [{{ at = '1s', crash = 'host1..host{crashed}' }}]"
        );
        verdict("leadership", &text, &facts, Some(Ok(())))
    };
    assert!(
        leadership(1).contains("no server was the leader. The deadline is 25"),
        "{}",
        leadership(1)
    );
    assert_eq!(leadership(2), "held");
}

#[test]
fn a_cluster_must_return_after_the_final_repair_unless_no_simulated_one_could_form() {
    let leadership = |rest: &str| {
        let text = format!("servers = 3\nduration = '4s'\nstart = 'cold'\n{rest}");
        verdict("leadership", &text, &[leads(1, 0)], Some(Err("it never returned")))
    };
    assert_eq!(leadership(""), "it never returned");
    assert_eq!(leadership("network.loss = 1.0"), "not exercised");
}

#[test]
fn a_client_must_succeed_once_unless_the_simulated_one_cannot_either() {
    let progress = |timeout: &str, result: CallResult| {
        let text = format!(
            "servers = 1\nduration = '4s'\nwork = [{{ at = '0s', put = 'a', from = 'host2', timeout = '{timeout}' }}]"
        );
        let call = Fact::Server(ServerFact::Call(Call::new(0, 0, CallKind::Write, 0, result)));
        verdict("progress", &text, &[leads(0, 0), (1, 1, call)], Some(Ok(())))
    };
    assert!(progress("1s", CallResult::Timeout).contains("a client on host2 had no success"));
    assert_eq!(
        [progress("1s", CallResult::Ok), progress("1us", CallResult::Timeout)],
        ["held", "not exercised"]
    );
}

#[test]
fn reporting_no_leader_excuses_a_failing_client_only_after_a_disturbance() {
    let progress = |faults: &str| {
        let text = format!(
            "servers = 1\nduration = '4s'\nfault = [{faults}]
            work = [{{ at = '0s', put = 'a', from = 'host2', every = '500ms' }}]"
        );
        verdict("progress", &text, &[], Some(Ok(())))
    };
    assert!(progress("").contains("a client on host2 had no success"));
    assert_eq!(progress("{ at = '1s', for = '100ms', crash = 'host1' }"), "not exercised");
}

#[test]
fn a_cold_cluster_counts_as_formed_after_its_boots_a_retry_and_an_election() {
    let spec = Spec::of(
        "title = 't'\nnodes = 3\nservers = 1\nduration = '99s'\nstart = 'cold'
        fault = [{ at = '90s', crash = 'host3' }]",
    );
    let Start::Cold { boot, join_after, retry, .. } = &spec.root().start else {
        panic!("it starts cold")
    };
    let last_boot = boot.iter().max().expect("there are hosts");
    assert_eq!(
        deadlines::intact_period(spec.root()),
        last_boot + join_after + retry + 25 * SECOND..90 * SECOND
    );
}
