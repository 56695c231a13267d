//! Faults that repeat: cycles with new targets, waves of restarts, and wall clocks that are set.

use std::collections::BTreeSet;
use std::path::Path;

use uwasa_sim_scenario::{FaultKind, Spec};

use crate::cli::write;
use crate::program::folder;

const HEAD: &str = "title = 't'\nnodes = 7\nservers = 3\nduration = '40s'\n";
const SECOND: u64 = 1_000_000_000;

fn parse(text: &str) -> Result<Spec, String> {
    Spec::parse(&format!("{HEAD}{text}"), Path::new("t.toml"), &[]).map_err(|it| it.to_string())
}

#[track_caller]
fn passes(name: &str, text: &str) -> String {
    let dir = folder(name);
    write(&dir, "t.toml", &format!("{HEAD}{text}"));
    let said = uwasa_sim::snapshot(dir.join("t.toml"), &[], &[]).expect("a valid scenario");
    assert!(said.contains("verdict: PASS"), "{said}");
    said
}

#[test]
fn each_phase_has_new_targets() {
    let spec = parse(
        "fault = [
          { at = '0s', partition = [0.5, 0.5], cycle = { on = '1s', off = '1s', shuffle = true } },
          { at = '0s', crash = 'host4..host7', cycle = { on = '1s', off = '1s', pick = 2 } },
          { at = '0s', for = '39s', hang_disk = 'host1..host3', cycle = { on = '2s', off = '17s', pick = 1 } },
        ]",
    )
    .unwrap();
    let (mut halves, mut crashed, mut back) = (BTreeSet::new(), Vec::new(), Vec::new());
    for fault in &spec.root().faults {
        if let FaultKind::Partition { groups, .. } = &fault.kind {
            assert_eq!((groups[0].len(), BTreeSet::from_iter(groups.concat()).len()), (4, 7));
            halves.insert(BTreeSet::from_iter(&groups[0]));
        } else if let FaultKind::Crash { nodes } = &fault.kind {
            assert!(nodes.len() == 2 && nodes[0] >= 3);
            crashed.push((fault.at + SECOND, nodes));
        } else if let FaultKind::Restart { nodes, .. } = &fault.kind {
            back.push((fault.at, nodes));
        }
    }
    assert_eq!((crashed.len(), &crashed), (20, &back));
    assert!(halves.len() > 10 && crashed.iter().any(|it| it.1 != crashed[0].1));
    let hangs = spec.root().servers().unwrap().actions.iter();
    let hangs: Vec<_> =
        hangs.map(|it| (it.at / SECOND, it.until.unwrap() / SECOND, it.hosts.len())).collect();
    assert_eq!(hangs, [(0, 2, 1), (19, 21, 1), (38, 39, 1)]);
}

#[test]
fn each_new_leader_crashes_and_returns() {
    let text =
        "fault = [{ at = '5s', for = '28s', crash = 'leader', cycle = { on = '6s', off = '4s' } }]
        expect = [{ up = '*' }]";
    assert!(passes("repeats-leader", text).contains("terms with a leader: 4\n"));
}

#[test]
fn agents_are_terminated_in_waves_and_return() {
    passes(
        "repeats-waves",
        "work = [{ at = '5s', terminate = 'host4..host7', every = '12s', batch = 2, restart_after = '10s' }]
        expect = [
          { state_at = { at = '14s', subject = 'host5', state = 'left' } },
          { state_at = { at = '14s', subject = 'host6', state = 'alive' } },
          { state_at = { at = '26s', subject = 'host6', state = 'left' } },
          { up = '*' },
          { converged_by = '35s' },
        ]",
    );
}

#[test]
fn a_strobe_of_the_wall_clock_costs_no_lock_and_no_leader() {
    let text = "work = [{ at = '0s', lock = 'a', clients = 2, hold = '1h' }]
        fault = [{ at = '5s', wall_clock = '*', offset = '-1h', cycle = { on = '300ms', off = '300ms' } }]
        expect = [{ locks_lost = { at_most = 0 } }]";
    assert!(passes("repeats-strobe", text).contains("terms with a leader: 1\n"));
}

#[test]
fn the_wall_clock_decides_whether_a_ttl_survives_a_restart() {
    for (offset, dead) in [("-1h", "at_least = '25s'"), ("1h", "at_most = '10s'")] {
        let text = format!(
            "service = [{{ name = 'web', on = 'host7', check = {{ ttl = '5m', interval = '2s' }} }}]
            work = [{{ at = '4s', dns = 'web', from = 'host4' }}, {{ at = '8s', terminate = 'host7', restart_after = '1s' }}]
            agent.leave_on_terminate = false
            fault = [{{ at = '7s', fail_service = 'web' }}, {{ at = '8.5s', wall_clock = 'host7', offset = '{offset}' }}]
            expect = [{{ dns_dead = {{ {dead} }} }}]"
        );
        passes("repeats-ttl", &text);
    }
}

#[test]
fn mistakes_name_their_remedy() {
    let cycle = |fault: &str, more: &str| {
        format!("fault = [{{ at = '1s', {fault}, cycle = {{ on = '1s', off = '1s', {more} }} }}]")
    };
    let waves = |more: &str| format!("work = [{{ at = '1s', terminate = '*', {more} }}]");
    for (text, part) in [
        (cycle("pause = '*'", "pick = 8"), "pick: is 8, and the fault names 7 hosts"),
        (cycle("pause = '*'", "shuffle = true"), "write pick = 1"),
        (cycle("pause = '*'", "pick = 1, each = true"), "takes only one of"),
        (cycle("partition = 'host1'", "pick = 1"), "write shuffle = true"),
        (cycle("hang_disk = 'followers'", "pick = 1"), "cannot draw from roles"),
        (cycle("zero_disk = 'host1'", "pick = 1"), "is for faults that last"),
        (cycle("restart = 'down'", "pick = 1"), "this fault is instantaneous"),
        (cycle("wall_clock = '*'", "pick = 1"), "`offset` is missing"),
        (cycle("fill_disk = 'host1', every = '1s'", "pick = 1"), "every: is for `terminate`"),
        (waves("batch = 2"), "add every"),
        (waves("every = '6s', restart_after = '4s'"), "ends the last batch at 41s"),
    ] {
        let error = parse(&text).expect_err(&text);
        assert!(error.contains(part), "{error}");
    }
}
