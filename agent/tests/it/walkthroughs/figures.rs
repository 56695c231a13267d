//! What programs read of an agent: the page for Prometheus, and a log in JSON.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use nix::sys::signal::Signal;
use serde_json::Value;
use uwasa_testkit::wait::wait_for;

use crate::world::{Kind::Ours, Wire, World};

fn page(addr: SocketAddr) -> String {
    let mut stream = TcpStream::connect(addr).expect("a listener");
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

#[test]
fn prometheus_is_told_how_many_members_there_are() {
    let world = World::new(Wire::Plain);
    let a = world.agent(Ours, "a").start();
    let mut b = world.agent(Ours, "b").joining(&a).start();
    let mut c = world.agent(Ours, "c").joining(&a).start();
    let addr = SocketAddr::new(c.ip, 9_105);
    let d = world.agent(Ours, "d").with(format!("-metrics-addr={addr}")).joining(&a).start();
    d.sees("b", "alive");
    d.sees("c", "alive");
    b.halt();
    assert_eq!(c.interrupt(), Some(0));
    d.sees("b", "failed");
    d.sees("c", "left");
    let page = page(addr);
    for line in [
        "# TYPE uwasa_members gauge",
        "uwasa_members{status=\"alive\"} 2",
        "uwasa_members{status=\"leaving\"} 0",
        "uwasa_members{status=\"left\"} 1",
        "uwasa_members{status=\"failed\"} 1",
        "# TYPE uwasa_queued_messages gauge",
    ] {
        assert!(page.lines().any(|found| found == line), "{line}\n{page}");
    }
}

/// Every line as an object.
fn records(text: &str) -> Vec<Value> {
    let object =
        |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
    text.lines().map(object).collect()
}

#[test]
fn a_log_in_json_is_nothing_else() {
    let world = World::new(Wire::Plain);
    let a = world.agent(Ours, "a").start();
    let config = world.write("b.json", r#"{"log_format": "json", "log_level": "debug"}"#);
    let spec = || world.agent(Ours, "b").with("-config-file").with(&config);
    let mut b = spec().joining(&a).launch();
    b.process.wait_for_stdout("\"message\":\"The start is complete\"");
    a.sees("b", "alive");
    b.signal(Signal::SIGHUP);
    b.process.wait_for_stdout("\"message\":\"Reloading configuration...");
    assert_eq!(b.interrupt(), Some(0));
    let told = records(&b.process.stdout());
    let keys = ["time", "level", "subsystem", "message"];
    assert!(told.iter().all(|record| keys.iter().all(|key| record[key].is_string())), "{told:?}");
    let said = |text: &str| told.iter().find(|record| record["message"] == text).expect(text);
    let banner = said("Serf agent running!");
    assert_eq!((&banner["member"], &banner["encrypted"]), (&"b".into(), &false.into()));
    let joined = said(&format!("EventMemberJoin: a {}", a.ip));
    let place = a.gossip.to_string();
    assert_eq!((&joined["member"], &joined["address"]), (&"a".into(), &place.into()));

    // Mistakes too, those of the file that asks for JSON among them.
    let broken = world.write("c.json", r#"{"log_format": "json", "bogus": 1}"#);
    let cases = [
        spec().with("-profile=fast"),
        spec().with("-bogus"),
        world.agent(Ours, "c").with("-config-file").with(&broken),
        world.agent(Ours, "d").with("-log-format").with("json").with("-tag=x"),
        world.agent(Ours, "e").with("-log-format=json").with("-bogus"),
    ];
    for (number, spec) in cases.into_iter().enumerate() {
        let said = spec.run();
        assert_eq!(said.code, Some(1), "{number}");
        let levels: BTreeSet<String> = records(&said.stdout)
            .iter()
            .map(|record| record["level"].as_str().expect("a level").to_owned())
            .collect();
        assert!(levels.contains("ERR"), "{number}: {said:?}");
    }
}

#[test]
fn members_that_do_not_answer_stand_first() {
    let world = World::new(Wire::Plain);
    let a = world.agent(Ours, "a").start();
    let mut z = world.agent(Ours, "z").joining(&a).start();
    a.sees("z", "alive");
    z.halt();
    a.sees("z", "failed");
    let watch = a.start_command(Ours, &["members", "-watch"]);
    let shown = wait_for("a frame", || {
        let shown = watch.stdout();
        if shown.contains("UTC\n") { Ok(shown) } else { Err(shown) }
    });
    let names: Vec<&str> = shown.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(names[..2], ["z", "a"], "{shown}");
}
