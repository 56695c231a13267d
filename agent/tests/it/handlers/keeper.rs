//! The decisions of the deploy keeper, for recorded queries.

use crate::handlers::bench::{Bench, Done, LB, Member, WEB1, WEB2};
use crate::handlers::deploy::keeper_says;

/// Sends each query, and compares the start of "TARGET ROUND VERDICT VALUE" in its answer.
#[track_caller]
fn expect(bench: &Bench, steps: &[(&str, &str)]) {
    for (query, expected) in steps {
        let answer = keeper_says(bench, query).well();
        let verdict = answer.splitn(4, ' ').nth(3).unwrap_or_default();
        assert!(verdict.starts_with(expected), "{query}: {answer}");
    }
}

/// Keepers that have let web1 start v2, whose event has the Lamport time 5.
fn started() -> Vec<Bench> {
    let benches = Bench::both("deploy", &["DEPLOY_LOCK=DIR/lock", "SERF_SELF_NAME=lb"]);
    for bench in &benches {
        bench.members(&[LB, WEB1, WEB2]);
        bench.write("info", "\tevent_time = 6\n\tmembers = 3\n");
        expect(bench, &[("want web1\n5 v2", "v2 1 wait 2"), ("start web1 1", "v2 1 run 1")]);
    }
    benches
}

#[track_caller]
fn after_start(steps: &[(&str, &str)]) {
    for bench in started() {
        expect(&bench, steps);
    }
}

const FAILS: (&str, &str) = ("failed web1 1\n- v2", "v2 1 noted");

#[test]
fn a_waiting_member_gets_the_newest_version_instead_of_the_failed_one() {
    after_start(&[
        FAILS,
        ("want web1\n5 v2", "v2 1 stop"),
        ("want web2\n5 v2", "v2 1 wait"),
        ("offer web1\n6 v3", "v3 2"),
        ("want web2\n5 v2", "v3 2 ready 2"),
    ]);
}

#[test]
fn a_rollback_ignores_the_tag_of_the_member_that_failed() {
    after_start(&[
        FAILS,
        ("want web2\n6 v1 v1", "v1 2 current"),
        ("want web1\n6 v1 v1", "v1 2 ready"),
    ]);
}

#[test]
fn a_resent_version_waits_for_the_failed_member_only_while_it_lives() {
    for bench in started() {
        expect(&bench, &[FAILS, ("want web2\n6 v2", "v2 2 wait"), ("want web1", "v2 2 ready")]);
        bench.members(&[LB, WEB2]);
        expect(&bench, &[("want web2", "v2 2 ready")]);
    }
}

#[test]
fn a_failed_newcomer_that_leaves_frees_the_lock_but_a_failed_canary_does_not() {
    for (name, version, verdict) in
        [("new", "v2", "v2 1 ready"), ("new", "v1", "v2 1 wait"), ("lb", "v2", "v2 1 wait")]
    {
        for bench in started() {
            let (start, failed) = (format!("start {name} 2"), format!("failed {name} 2\n- v2"));
            expect(
                &bench,
                &[
                    ("succeeded web1 1", "v2 1 noted"),
                    (&start, "v2 1 run"),
                    (&failed, "v2 1 noted"),
                ],
            );
            bench.members(&[
                (name, LB.1, "left", &[]),
                WEB2,
                ("web1", WEB1.1, "alive", &[("deploy", version)]),
            ]);
            expect(&bench, &[("want web2", verdict)]);
        }
    }
}

const DONE: Member<'_> = ("web1", WEB1.1, "alive", &[("deploy", "v2")]);

/// Runs the keeper's handler of member events.
fn watch(bench: &Bench, event: &str, member: &str) {
    bench.write("payload", &format!("{member}\t10.0.0.9\t\t\n"));
    let mut command = bench.command();
    command.stdin(std::fs::File::open(bench.path("payload")).expect("a file"));
    Done::from(command.arg("watch").env("SERF_EVENT", event).output().expect("it runs")).well();
}

/// Lets web1 finish v2, and the member `name` start it.
fn next_starts(bench: &Bench, name: &str) {
    expect(bench, &[("succeeded web1 1", "v2 1 noted"), (&format!("start {name} 2"), "v2 1 run")]);
}

#[test]
fn a_failed_newcomer_that_is_pruned_frees_the_lock_but_a_failed_canary_does_not() {
    for (name, verdict) in [("new", "v2 1 ready"), ("web2", "v2 1 wait")] {
        for bench in started() {
            next_starts(&bench, name);
            expect(&bench, &[(&format!("failed {name} 2\n- v2"), "v2 1 noted")]);
            // Neither a crash nor the view of a keeper that has just started is a removal.
            for members in [&[DONE, (name, LB.1, "failed", &[])][..], &[DONE]] {
                bench.members(members);
                expect(&bench, &[("want web3", "v2 1 wait")]);
            }
            bench.members(&[LB, DONE]);
            expect(&bench, &[("want web3", verdict)]);
        }
    }
}

#[test]
fn a_host_that_takes_the_name_of_a_deployed_one_is_a_newcomer() {
    for bench in started() {
        next_starts(&bench, "web1");
        expect(&bench, &[("failed web1 2\n- v2", "v2 1 noted")]);
        bench.members(&[LB, ("web2", WEB2.1, "alive", DONE.3)]);
        expect(&bench, &[("want web3", "v2 1 ready")]);
    }
}

#[test]
fn only_a_reap_ends_the_run_of_a_holder_that_is_gone() {
    for bench in started() {
        next_starts(&bench, "new");
        bench.members(&[LB, DONE, ("new", LB.1, "left", &[])]);
        watch(&bench, "member-reap", "new");
        bench.members(&[LB, DONE]);
        watch(&bench, "member-leave", "new");
        watch(&bench, "member-reap", "newer");
        expect(&bench, &[("want web3", "v2 1 wait")]);
        watch(&bench, "member-reap", "new");
        expect(&bench, &[("want web3", "v2 1 ready")]);
    }
}

#[test]
fn a_canary_that_is_reaped_during_its_run_stops_only_that_event() {
    for (sent, verdict) in [("5 v2", "v2 1 wait"), ("6 v3", "v3 2 ready")] {
        for bench in started() {
            expect(&bench, &[(&format!("offer web2\n{sent}"), "")]);
            bench.members(&[LB, WEB2]);
            watch(&bench, "member-reap", "web1");
            expect(&bench, &[("want web2", verdict), ("offer web2\n7 v2", "v2")]);
            assert!(keeper_says(&bench, "want web2").well().contains(" ready "));
        }
    }
}

#[test]
fn a_replacement_does_not_inherit_the_failure_of_its_name() {
    after_start(&[
        FAILS,
        ("want web1\n5 - - -", "v2 1 stop"),
        ("want web1\n5 - v1 new", "v2 1 stop"),
        ("want web2\n5 - - new", "v2 1 wait"),
        ("start web1 2\n5 - - new", "v2 1 run 2"),
        ("failed web1 2\n- v2", "v2 1 noted"),
        // The version may be why the hosts are replaced.
        ("start web1 3\n5 - - new", "v2 1 stop"),
    ]);
}

#[test]
fn a_failed_holder_is_reminded_because_it_may_have_been_replaced() {
    for bench in started() {
        expect(&bench, &[FAILS]);
        bench.write("lock.members", "web1 0 3 1 -\nweb2 0 0 1 -\nlb 0 3 0 -\n");
        watch(&bench, "member-update", "web2");
        assert_eq!(bench.read("events"), "lb v2 web1\n");
    }
}

#[test]
fn freeing_the_lock_skips_the_failed_member() {
    after_start(&[
        FAILS,
        ("free web1", ""),
        ("want web1", "v2 1 stop"),
        ("want web2", "v2 1 ready"),
    ]);
}

#[test]
fn neither_new_events_nor_late_queries_move_the_lock() {
    after_start(&[
        ("start web1 1", "v2 1 run 1"),
        ("want web2\n6 v3", "v3 2 wait"),
        ("start web2 2", "v3 2 wait"),
        ("succeeded web1 1", "v3 2 noted"),
        ("start web1 1", "v3 2 ready 2"),
        ("start web1 2", "v3 2 run 2"),
        ("succeeded web1 1", "v3 2 noted"),
        ("want web2", "v3 2 wait"),
    ]);
}

#[test]
fn a_second_interruption_is_a_failure() {
    after_start(&[
        ("start web1 2", "v2 1 run 2"),
        ("start web1 3", "v2 1 stop"),
        ("want web2", "v2 1 wait"),
    ]);
}

#[test]
fn a_receipt_replaces_a_lost_tag_and_a_lost_report() {
    after_start(&[("want web1\n7 - - v2:1", "v2 1 current"), ("want web2", "v2 1 ready")]);
}

#[test]
fn events_with_equal_lamport_times_do_not_alternate() {
    after_start(&[("offer web2\n5 v3", "v3 2"), ("offer web1\n5 v2", "v3 2")]);
}

#[test]
fn a_low_lamport_time_counts_only_after_the_cluster_s_clock_restarted() {
    for bench in started() {
        for (clock, members, target) in [(6, 3, "v2"), (2, 1, "v2"), (2, 3, "v3")] {
            bench.write("info", &format!("\tevent_time = {clock}\n\tmembers = {members}\n"));
            expect(&bench, &[("offer web2\n1 v3", target)]);
        }
    }
}

#[test]
fn one_event_reminds_any_number_of_members() {
    let names: Vec<String> = (0..500).map(|number| format!("db{number}")).collect();
    let mut members = vec![("done", WEB1.1, "alive", &[("deploy", "v2")][..])];
    members.extend(names.iter().map(|name| (name.as_str(), WEB1.1, "alive", &[][..])));
    for bench in started() {
        bench.members(&members);
        Done::from(bench.command().arg("watch").output().expect("it runs")).well();
        let events = bench.read("events");
        assert!(events.starts_with("lb v2 db0 db1 ") && events.ends_with(" *\n"), "{events}");
        assert!(events.len() < 400, "{events}");
    }
}

#[test]
fn a_stale_receipt_does_not_hide_a_manual_rollback() {
    after_start(&[
        ("succeeded web1 1", "v2 1 noted"),
        ("take web1 100\n- v1", ""),
        ("free web1 100\n- v1", ""),
        ("want web1\n6 - v1 v2:1", "v2 1 stop"),
        ("offer web2\n7 v2", "v2 2"),
        ("want web1\n7 v2 v1 v2:1", "v2 2 ready"),
        ("take web1 200\n- v2", ""),
        ("free web1 200\n- v2", ""),
        ("want web1\n7 v2 v2", "v2 2 current"),
    ]);
}

#[test]
fn an_event_that_the_keeper_missed_waits_for_its_successor() {
    after_start(&[
        ("succeeded web1 1", "v2 1 noted"),
        ("want web2\n6 v3", "v3 2 wait 2"),
        ("want web2\n7 v4", "v4 3 wait 2"),
        ("want web2\n7 v4", "v4 3 ready 2"),
    ]);
}

/// The first three files are as 0.1.4 stores them, `lock.before` as 0.1.5 does.
#[test]
fn the_first_format_of_the_keeper_s_files_is_read() {
    for (before, verdict) in [("lb alive -\n", "v2 3 ready 8"), ("new alive -\n", "v2 3 wait")] {
        for bench in Bench::both("deploy", &["DEPLOY_LOCK=DIR/lock", "SERF_SELF_NAME=lb"]) {
            bench.write("lock", "new 7 held\n");
            bench.write("lock.rollout", "v2 3 1798761600 5 ,v2, 6 8 1 v2 ,new:3,\n");
            bench.write("lock.members", "web9 1798761660 2 1 v1\n");
            bench.write("lock.before", before);
            bench.members(&[("new", LB.1, "left", &[]), WEB2, DONE]);
            expect(&bench, &[("want web2\n4 v1", verdict)]);
            assert!(bench.read("lock.members").contains("web9 1798761660 2 1 v1\n"));
        }
    }
}
