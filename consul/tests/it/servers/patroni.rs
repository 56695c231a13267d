//! PostgreSQL with Patroni fails over on three servers.

use std::process::Command;

/// `UWASA_HEAVY=1` runs it: it takes a minute or two, and needs PostgreSQL and Patroni.
#[test]
fn postgresql_has_one_primary_and_loses_nothing_when_it_dies_with_the_leading_server() {
    let heavy = std::env::var("UWASA_HEAVY").is_ok_and(|value| value == "1");
    if !heavy {
        return uwasa_testkit::report_skip("UWASA_HEAVY is not 1");
    }
    let status =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/e2e/patroni/failover"))
            .args(["--short", env!("CARGO_BIN_EXE_consul")])
            .status()
            .expect("the script starts");
    assert!(status.success(), "{status}; its own words are above");
}
