//! ACLs in scenarios: their keys, replication, and the planted bug of a rebuilt primary.

use std::path::Path;

use uwasa_sim_engine::check::Standing;
use uwasa_sim_scenario::Spec;
use uwasa_testkit::campaign;

use crate::harness::trial;

const REBUILT: &str = include_str!("../../../scenarios/primary-rebuilt.toml");
const SINGLE: &str = "title = 't'\nduration = '30s'\nnodes = 2\nservers = 1\n\
    work = [{ at = '0s', tokens = 'a', token_ttl = '2s', timeout = '10s' }]\nfault = [{ at = '15s', partition = 'host2' }]";

fn parsed(text: &str, sets: &[&str]) -> Result<Spec, String> {
    let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
    Spec::parse(text, Path::new("t.toml"), &sets).map_err(|errors| errors.to_string())
}

fn assert_passes(text: &str, set: &str, invariant: &str) {
    let trial = trial(&parsed(text, &[set]).expect("a valid scenario"), 1);
    assert_eq!(trial.failures, [], "{set}");
    let all = trial.result.expect("no panic").invariants;
    assert!(all.iter().any(|it| (it.name, it.standing) == (invariant, Standing::Pass)), "{set}");
}

#[test]
fn rights_hold_under_each_down_policy() {
    for policy in ["deny", "allow", "extend-cache", "async-cache"] {
        assert_passes(SINGLE, &format!("acl={{ down_policy = '{policy}' }}"), "rights");
    }
}

#[test]
#[ignore = "runs in `cargo campaigns`"]
fn a_secondary_follows_a_rebuilt_primary_unless_it_trusts_indexes() {
    for replicates in [true, false] {
        assert_passes(
            REBUILT,
            &format!("acl.enable_token_replication={replicates}"),
            "acl_replication",
        );
    }
    let planted =
        parsed(REBUILT, &["servers={ count = 3, mutant = 'primary_rebuilt_acls' }"]).unwrap();
    campaign::pinned("primary_rebuilt_acls", 1, 1..=5, |seed| {
        trial(&planted, seed).failure("acl_replication").cloned()
    });
}

#[test]
fn mistakes_name_their_key_and_remedy() {
    for (text, set, message) in [
        (REBUILT, "acl.down_policy=keep", "\"keep\" is unknown: write \"deny\""),
        (REBUILT, "acl.primary_datacenter=mars", "write \"eu\" or \"us\""),
        (REBUILT, "datacenter[1].acl={}", "write it at the top of the file"),
        (&REBUILT.replace("acl =", "#"), "seeds=1", "add acl = {} at the top"),
        (SINGLE, "acl={ primary_datacenter = 'a' }", "add [[datacenter]] blocks"),
    ] {
        let error = parsed(text, &[set]).expect_err(set);
        assert!(error.contains(message), "{set}: {error}");
    }
}
