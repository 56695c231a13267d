//! Commands that were understood otherwise than they were meant.

use uwasa_testkit::wait::wait_for;

use crate::accidents::hosts::on_own_network;
use crate::world::Kind::Ours;
use crate::world::{Said, Wire, World};

/// The first words of the lines.
fn names(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.split_whitespace().next()).collect()
}

#[test]
fn of_a_filter_given_twice_both_count() {
    let world = World::new(Wire::Plain);
    let answer = "query:up=echo yes";
    let web = world.agent(Ours, "web1").tag("type=web").handler(answer).start();
    let batch = world.agent(Ours, "batch1").tag("type=batch").handler(answer).joining(&web).start();
    let db = world.agent(Ours, "db1").tag("type=db").handler(answer).joining(&web).start();
    world.all_see(&[&web], "db1", "alive");
    world.all_see(&[&db], "batch1", "alive");
    world.all_see(&[&batch], "db1", "alive");
    for (words, shown) in [
        (&["-tag", "type=web", "-tag", "type=batch"][..], &["batch1", "web1"][..]),
        (&["-name=web.*", "-name=db1"], &["db1", "web1"]),
        (&["-status=failed", "-status=alive", "-name=db1"], &["db1"]),
        (&["-tag", "type=web", "-tag", "type=batch", "-name=w.*"], &["web1"]),
    ] {
        assert_eq!(names(&web.does(&[&["members"], words].concat())), shown, "{words:?}");
    }
    let query = ["query", "-timeout=2s", "-tag", "type=web", "-tag", "type=batch", "up"];
    let said = wait_for("both answers", || {
        let said = web.does(&query);
        if said.contains("Total Responses: 2") { Ok(said) } else { Err(said) }
    });
    assert!(!said.contains("db1"), "{said}");
}

#[test]
fn a_misspelt_name_does_not_look_like_success() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Ours, "web1").start();
    let remark = "No member is called \"wbe1\". Did you mean \"web1\"?\n";
    for words in [&["force-leave", "wbe1"][..], &["force-leave", "-prune", "wbe1"]] {
        let said = Said { stdout: String::new(), stderr: remark.to_owned(), code: Some(0) };
        assert_eq!(agent.told(words), said, "{words:?}");
    }
    let said = agent.told(&["query", "-timeout=100ms", "-node=wbe1", "up"]);
    assert_eq!((&*said.stderr, said.code), (remark, Some(0)));
    assert!(said.stdout.contains("Total Responses: 0"), "{said:?}");
}

#[test]
fn a_long_list_of_keys_is_cut_with_a_word_and_whole_with_a_higher_limit() {
    let world = World::new(Wire::Plain);
    let keys: Vec<String> = (0..256).map(|number| format!("{number:042}A=")).collect();
    let ring = format!("[\"{}\"]", keys.join("\",\""));
    let listed = |name: &str, limit: u32| {
        let keyring = world.write(&format!("{name}.keys"), &ring);
        let config = format!(r#"{{"query_response_size_limit": {limit}}}"#);
        let config = world.write(&format!("{name}.json"), &config);
        let agent = world.agent(Ours, name);
        let agent = agent.with("-keyring-file").with(keyring).with("-config-file").with(config);
        let said = agent.start().told(&["keys", "-list"]);
        let shown = said.stdout.lines().filter(|line| line.ends_with("[1/1]")).count();
        (shown, said.stderr, said.code)
    };
    let (shown, remarks, code) = listed("short", 1_024);
    assert!((10..30).contains(&shown), "{shown}");
    let note = format!("short: truncated key list response, showing first {shown} of 256 keys\n");
    assert!(remarks.starts_with(&note), "{remarks}");
    assert!(remarks.contains("query_response_size_limit"), "{remarks}");
    assert_eq!(code, Some(0));
    assert_eq!(listed("long", 12_288), (256, String::new(), Some(0)));
}

#[test]
fn more_relays_than_members_are_all_members() {
    on_own_network(|lan| {
        let [a, d, f] = ["a", "d", "f"].map(|name| lan.machine(name));
        a.card("eth0", "10.1.0.2/24", "left");
        d.card("eth0", "10.1.0.1/24", "left");
        d.card("eth1", "10.2.0.1/24", "right");
        f.card("eth0", "10.2.0.2/24", "right");
        a.does("ip route add 10.2.0.1 via 10.1.0.1");
        f.does("ip route add 10.1.0.1 via 10.2.0.1");
        d.does("echo 0 > /proc/sys/net/ipv4/ip_forward");
        let answer = "-event-handler=query:up=echo yes";
        let _d = d.agent(Ours, &["-node=d", "-advertise=10.1.0.1", answer]);
        wait_for("the start of d", || {
            let said = d.serf(&["info"]);
            if said.code == Some(0) { Ok(()) } else { Err(said) }
        });
        let _a = a.agent(Ours, &["-node=a", "-join=10.1.0.1", answer]);
        let _f = f.agent(Ours, &["-node=f", "-join=10.1.0.1", answer]);
        // A member that nobody else reaches may be suspected for a while; it goes on answering.
        wait_for("the answer of a, by way of d", || {
            let said = f.serf(&["query", "-relay-factor=5", "-timeout=1s", "up"]);
            if said.stdout.contains("Response from 'a': yes") { Ok(()) } else { Err(said) }
        });
        let said = f.serf(&["query", "-timeout=1s", "up"]);
        assert!(!said.stdout.contains("from 'a'"), "a must not reach f by itself: {said:?}");
    });
}
