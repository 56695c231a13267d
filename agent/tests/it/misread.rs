//! A command line of which Serf would drop or misread a word does nothing.

use std::process::{Command, Output};

use crate::world::Kind::Ours;
use crate::world::{Wire, World};

fn serf(rpc: &str, line: &str) -> Output {
    let mut serf = Command::new(Ours.program());
    serf.args(line.split(' ')).env("SERF_RPC_ADDR", rpc).output().expect("it runs")
}

#[test]
fn a_misread_command_line_is_refused_without_showing_a_value() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Ours, "a").start();
    let rpc = agent.rpc.to_string();
    for (line, part) in [
        ("query restart -node=hush", "-node follows an argument"),
        ("event deploy --coalesce=false", "-coalesce follows an argument"),
        ("event -coalesce false deploy", "Write -coalesce=true or -coalesce=false"),
        ("join 127.0.0.1:1 -replay", "-replay follows an argument"),
        ("members –status=hush", "-status begins with a typographic dash"),
        ("query -tag -node=hush restart", "-tag has no value"),
        ("leave hush", "ignore word 1 after \"leave\""),
        ("tags -set role=web dc=hush", "ignore word 3 after \"tags\""),
        ("keys -remove hush1 -remove hush2", "one key at a time"),
        ("agent -profile=none -rejoin true -encrypt=hush", "-encrypt follows an argument"),
        ("agent -profile=none -rejoin false", "Write -rejoin=true or -rejoin=false"),
        ("agent -profile=none stray -encrpyt=hush", "ignore word 2 after \"agent\""),
        ("agent -profile=none -encrypt= hush", "-encrypt is empty"),
        ("agent -profile=none -config-dir /dev hush", "ignore word 4 after \"agent\""),
        ("keys -install hush1 hush2", "ignore word 3 after \"keys\""),
    ] {
        let output = serf(&rpc, line);
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(1), "{line}: {text}");
        assert!(text.contains(part) && !text.contains("hush"), "{line}: {text}");
    }
    let members = String::from_utf8(serf(&rpc, "members").stdout).expect("UTF-8");
    assert!(members.contains("alive") && !members.contains("role=web"), "{members}");
}

#[test]
fn a_last_word_that_loses_no_flag_gets_a_warning_that_does_not_show_it() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Ours, "a").with("-tag=role=web").with("hush").start();
    let log = agent.process.wait_for_stdout("after the flag -tag");
    let members = serf(&agent.rpc.to_string(), "members -status alive hush");
    let warning = String::from_utf8_lossy(&members.stderr);
    assert!(String::from_utf8_lossy(&members.stdout).contains("role=web"), "{members:?}");
    assert!(members.status.success() && warning.contains("after the flag -status"), "{warning}");
    assert!(!log.contains("hush") && !warning.contains("hush"), "{log}{warning}");
}

#[test]
fn a_payload_may_look_like_a_flag_and_a_switch_may_be_confirmed() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Ours, "a").start();
    for (line, part) in [
        ("event -- deploy -coalesce=false", "Coalescing enabled: true"),
        ("event deploy -- -coalesce=false", "Coalescing enabled: true"),
        ("event -- deploy -v", "Event 'deploy' dispatched"),
        ("event deploy --force", "Event 'deploy' dispatched"),
        ("members -detailed true", "Protocol Version"),
    ] {
        let output = serf(&agent.rpc.to_string(), line);
        let is_shown = String::from_utf8_lossy(&output.stdout).contains(part);
        assert!(
            output.status.success() && is_shown && output.stderr.is_empty(),
            "{line}: {output:?}"
        );
    }
}
