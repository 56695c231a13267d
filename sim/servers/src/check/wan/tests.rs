//! The liveness checkers on handwritten facts.

use uwasa_core::time::SECOND;
use uwasa_sim_engine::fact::{CallResult, Knowledge, RemoteCall, WanFact, WanPath};
use uwasa_sim_scenario::Spec;

use super::WanCheckers;

const TEXT: &str = "title = 't'\nduration = '99s'\nnodes = 1\nservers = 1\n\
        datacenter = [{ name = 'a', work = [{ at = '0s', put = 'k', datacenter = 'b' }] }, { name = 'b' }]";
const CLEAR: WanPath = WanPath::Clear { round_trip: 0 };

/// The violations of `fails_fast` and `wan_recovers`, if the link is cut from 20 s until `healed`, and a request that
/// begins and ends at these seconds fails.
fn violations(
    healed: Option<u64>,
    (began, ended): (u64, u64),
    more: &[(u64, WanFact)],
) -> (u64, u64) {
    let spec = Spec::of(TEXT);
    let mut it = WanCheckers::new(&spec.datacenters);
    let call = |it: &mut WanCheckers<'_>, began, ended, result| {
        let (began, ended) = (began * SECOND, ended * SECOND);
        let call = RemoteCall {
            client: 0,
            group: 0,
            began,
            ended,
            result,
            origins: Vec::new(),
            key: None,
        };
        it.observe(ended, &WanFact::Call { from: 0, call });
    };
    for datacenter in [0, 1] {
        it.observe(0, &WanFact::Stable { datacenter, is_stable: true });
        it.observe(0, &WanFact::OldestServer { datacenter, since: 0 });
    }
    it.observe(0, &WanFact::Path { from: 0, to: 1, path: CLEAR });
    call(&mut it, 15, 15, CallResult::Ok);
    for (at, path) in [Some((20, WanPath::Cut)), healed.map(|at| (at, CLEAR))].into_iter().flatten()
    {
        it.observe(at * SECOND, &WanFact::Path { from: 0, to: 1, path });
    }
    more.iter().for_each(|(at, fact)| it.observe(at * SECOND, fact));
    call(&mut it, began, ended, CallResult::Error("unreachable".into()));
    let count = |name| it.all.iter().find(|it| it.name == name).expect("listed").finding.violations;
    (count("fails_fast"), count("wan_recovers"))
}

#[test]
fn a_request_must_end_within_three_seconds_of_the_cut_or_of_its_start() {
    assert_eq!(
        [(15, 23), (15, 24), (30, 33), (30, 34)].map(|call| violations(None, call, &[]).0),
        [0, 1, 0, 1]
    );
    let election = [(25, WanFact::Stable { datacenter: 0, is_stable: true })];
    assert_eq!(violations(None, (30, 34), &election), (0, 0));
}

#[test]
fn a_request_must_be_answered_from_ten_seconds_after_the_heal() {
    assert_eq!([(39, 39), (40, 40)].map(|call| violations(Some(30), call, &[]).1), [0, 1]);
    let restarts =
        [0, 1].map(|datacenter| (22, WanFact::OldestServer { datacenter, since: 22 * SECOND }));
    assert_eq!([1, 2].map(|sides| violations(Some(30), (40, 40), &restarts[..sides]).1), [1, 0]);
}

#[test]
fn a_new_address_is_an_excuse_only_until_gossip_has_delivered_it() {
    let knows = |at, knowledge| (at, WanFact::Knows { from: 0, to: 1, knowledge });
    let news = [knows(31, Knowledge::Spreading), knows(45, Knowledge::Known)];
    assert_eq!([47, 48].map(|at| violations(Some(30), (at, at), &news).1), [0, 1]);
    assert_eq!(violations(None, (40, 44), &news[..1]), (1, 0));
}
