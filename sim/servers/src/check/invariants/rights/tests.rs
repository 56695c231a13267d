//! The bounds of `rights` and `revocation`, on handwritten facts.

use uwasa_core::time::SECOND;
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_engine::fact::acl::{
    AclEvent, Content, Decision, Grants, Judge, Kind, Level, Object, Rule, Use, Verdict,
};

use crate::check::server::testing::Stand;

/// Token 1 may read key `a` from 2 s on. It is deleted at 10 s, which the followers apply at 20 s.
fn stand(name: &str) -> Stand {
    let mut stand = Stand::new(name);
    let object = Object { number: 1, kind: Kind::Token, local_to: None, expires: false };
    let grants =
        Grants { rules: vec![(Rule::new("key", "a", Level::Read), None)], links: Vec::new() };
    for (revision, at, applied, content) in
        [(1, 2, 2, Content::Present(grants)), (2, 10, 20, Content::Absent)]
    {
        let reached = ServerFact::Reached { index: revision.into() };
        stand.observe(at - 1, 3, &AclEvent::Writes { object, revision, content }.into());
        stand.observe(at, 0, &reached).observe(
            at,
            3,
            &AclEvent::Written { number: 1, revision }.into(),
        );
        stand.observe(applied, 1, &reached).observe(applied, 2, &reached);
    }
    stand
}

fn decided(access: &str, is_granted: bool) -> Verdict {
    Verdict::Decided(vec![Decision {
        what: "it".into(),
        needs: format!("key:{access}:a"),
        is_granted,
    }])
}

fn used(began: u64, judge: Judge, written: u64, verdict: Verdict) -> ServerFact {
    let (began, written, request) = (began * SECOND, written * SECOND, "it".into());
    AclEvent::Used(Use {
        token: 1,
        began,
        request,
        judge,
        datacenter: 0,
        aims_at: None,
        written,
        verdict,
    })
    .into()
}

#[test]
fn each_use_of_a_deleted_token_has_its_bound() {
    let heard = 9 * SECOND;
    for (began, judge, written, is_right) in [
        (9, Judge::Quorum, 0, true),
        (11, Judge::Quorum, 0, false),
        (9, Judge::Quorum, 11, false),
        (19, Judge::Replica, 9, true),
        (19, Judge::Replica, 11, false),
        (21, Judge::Replica, 0, false),
        (14, Judge::Agent { heard }, 0, true),
        (15, Judge::Agent { heard }, 0, false),
    ] {
        let found = stand("revocation")
            .observe(30, 3, &used(began, judge, written, decided("read", true)))
            .first();
        assert_eq!(found.is_empty(), is_right, "{began} {judge:?} {written}: {found}");
    }
}

#[test]
fn a_right_whose_end_has_reached_an_agent_never_returns() {
    let mut stand = stand("revocation");
    let cached = |at| used(at, Judge::Agent { heard: at * SECOND }, 0, decided("read", true));
    stand.serve(0).observe(21, 3, &used(21, Judge::Quorum, 0, Verdict::NotFound));
    assert_eq!(stand.observe(22, 3, &cached(22)).first(), "");
    stand.observe(23, 3, &used(23, Judge::Quorum, 0, Verdict::NotFound)).observe(
        24,
        0,
        &ServerFact::Ended,
    );
    assert!(stand.observe(25, 3, &cached(25)).first().contains("gone at 10.000 s"));
}

#[test]
fn a_verdict_must_follow_from_the_rules() {
    for (verdict, text) in [
        (decided("write", true), "gets it, which needs [key:write:a]"),
        (decided("read", false), "is denied it"),
        (Verdict::Unchecked, "is refused by the down policy"),
    ] {
        let found = stand("rights").observe(30, 3, &used(5, Judge::Quorum, 0, verdict)).first();
        assert!(found.contains(text), "{found}");
    }
}
