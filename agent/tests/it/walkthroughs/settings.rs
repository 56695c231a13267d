//! Settings of the protocol, from the simulator's advice to a cluster that has them.

use nix::sys::signal::Signal;

use crate::world::{Kind::Ours, Wire, World};

/// What `sim tune` prints.
const ADVICE: &str = r#"{ "profile": "lan", "gossip": { "probe_interval": "500ms" } }"#;

#[test]
fn the_advice_of_tune_is_pasted_into_the_configuration() {
    let world = World::new(Wire::Plain);
    let config = world.write("tuned.json", ADVICE);
    let with = |name| world.agent(Ours, name).with("-config-file").with(&config);
    let a = with("a").start();
    a.process.wait_for_stdout(
        "agent: Gossip settings: lan;probe_interval=500ms. All members need the same\n",
    );
    let mut b = with("b").joining(&a).start();
    a.sees("b", "alive");
    b.halt();
    a.sees("b", "failed");

    // Another value needs a restart, and a wrong one changes nothing.
    world.write("tuned.json", &ADVICE.replace("500ms", "2s"));
    a.signal(Signal::SIGHUP);
    a.process
        .wait_for_stdout("[WARN] agent: Changed, but takes effect only after a restart: gossip\n");
    world.write("tuned.json", &ADVICE.replace("500ms", "100ms"));
    a.signal(Signal::SIGHUP);
    a.process.wait_for_stdout("==> Failed to reload configs\n");
    let said = with("c").run();
    assert_eq!(said.code, Some(1), "{said:?}");
    assert_eq!(
        said.stdout,
        "==> Invalid gossip.probe_timeout: 500ms must not exceed probe_interval (100ms). That is what the profile 'lan' \
         has: set it too\n"
    );
}

#[test]
fn a_cluster_with_mixed_settings_is_warned_of() {
    let world = World::new(Wire::Plain);
    let tuned = world.write("tuned.json", &ADVICE.replacen('{', r#"{"gossip_tag": "gossip","#, 1));
    let plain = world.write("plain.json", r#"{"gossip_tag": "gossip"}"#);
    let a = world.agent(Ours, "a").with("-config-file").with(&tuned).start();
    let b = world.agent(Ours, "b").with("-config-file").with(&tuned).joining(&a).start();
    let settings = [("gossip", "lan;probe_interval=500ms")];
    a.sees_tags("b", &settings);
    b.sees_tags("a", &settings);
    let mut c = world.agent(Ours, "c").with("-config-file").with(&plain).joining(&a).start();
    let shown = a.process.wait_for_stdout(
        "Members whose gossip settings differ from this agent's (lan;probe_interval=500ms): c (lan). They",
    );
    assert!(!shown.contains(": b ("), "{shown}");
    c.process.wait_for_stdout(
        "from this agent's (lan): a (lan;probe_interval=500ms), b (lan;probe_interval=500ms). They",
    );
    assert_eq!(c.interrupt(), Some(0));
    a.process.wait_for_stdout("[INFO] agent: All members advertise the same gossip settings\n");
    let _d = world.agent(Ours, "d").joining(&a).start();
    a.process.wait_for_stdout(": d (tells none). They");
}
