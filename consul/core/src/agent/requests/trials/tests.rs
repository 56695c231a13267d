//! What the trials do to a cluster, and what the reports say of them.

use crate::agent::Input;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, SECONDARY};
use crate::dns::tests as dns;
use crate::doctor::{Failure, HostFacts, Report, Trial};
use crate::http::TokenKind;
use crate::rpc::{DnsQuestion, RpcRequest, Staleness};

fn begin(net: &mut Net, agent: u8) {
    net.input(agent, Input::Examined(Staleness::Any));
}

fn report_after(net: &mut Net, agent: u8, seconds: u64) -> Report {
    net.pass(seconds);
    let now = net.now;
    net.agent(agent).reporter(now).report(HostFacts::default())
}

fn failures(net: &mut Net, agent: u8) -> Vec<Failure> {
    begin(net, agent);
    report_after(net, agent, 6).failures
}

#[test]
fn examinations_within_three_seconds_share_one_entry_that_changes_no_row() {
    let net = &mut Net::new();
    net.pass(10);
    let before = std::sync::Arc::clone(&net.agent(PRIMARY).view().store);
    for _ in 0..3 {
        for agent in [PRIMARY, CLIENT] {
            begin(net, agent);
            let report = report_after(net, agent, 0);
            assert!(!report.is_trying && report.failures.is_empty(), "{report:?}");
        }
        net.pass(1);
    }
    assert_eq!(net.agent(PRIMARY).view().store.index(), before.index() + 1);
}

#[test]
fn a_default_token_fails_only_if_it_does_not_exist() {
    let net = &mut Net::new();
    let powerless = net.token("nothing", "");
    let deleted = "22222222-2222-4222-8222-222222222222";
    for agent in [PRIMARY, CLIENT] {
        for (token, expected) in [(&*powerless, None), (deleted, Some("ACL not found"))] {
            let (mut tokens, now) = (net.agent(agent).gate().settings.tokens.clone(), net.now);
            tokens.insert(TokenKind::Default, token.into());
            net.agent(agent).set_tokens(tokens, now);
            let expected = expected.map(|it| Failure { trial: Trial::Lookup, error: it.into() });
            assert_eq!(failures(net, agent), Vec::from_iter(expected));
        }
    }
}

#[test]
fn a_valid_dns_token_does_not_hide_a_deleted_default_token() {
    let net = &mut Net::new();
    let (mut tokens, now) = (net.agent(CLIENT).gate().settings.tokens.clone(), net.now);
    tokens.insert(TokenKind::Dns, ROOT.into());
    tokens.insert(TokenKind::Default, "22222222-2222-4222-8222-222222222222".into());
    net.agent(CLIENT).set_tokens(tokens, now);
    assert_eq!(
        Vec::from_iter(failures(net, CLIENT).into_iter().map(|it| it.trial)),
        [Trial::Lookup]
    );
}

#[test]
fn an_unreachable_datacenter_fails_with_its_error_until_it_returns() {
    let net = &mut Net::new();
    net.isolate(SECONDARY);
    let error = "Remote DC has no server currently reachable".to_owned();
    assert_eq!(failures(net, PRIMARY), [Failure { trial: Trial::Ask("dc2".into()), error }]);
    net.isolated.clear();
    net.pass(10);
    assert_eq!(failures(net, PRIMARY), []);
}

#[test]
fn a_short_outage_leaves_a_trial_undecided_and_is_no_failure() {
    let net = &mut Net::new();
    net.isolate(CLIENT);
    begin(net, CLIENT);
    let early = report_after(net, CLIENT, 1);
    assert!(early.is_trying && early.failures.is_empty(), "{early:?}");
    net.isolated.clear();
    let late = report_after(net, CLIENT, 5);
    assert!(!late.is_trying && late.failures.is_empty(), "{late:?}");
}

#[test]
fn a_client_whose_dns_has_just_been_answered_asks_no_server() {
    let net = &mut Net::new();
    for (seconds, asks) in [(1, false), (4, true)] {
        let question = dns::question("web.service.consul", dns::A).to_vec().unwrap();
        let request = RpcRequest::Dns(DnsQuestion::new(question.into(), dns::settings(), "n1"));
        net.submit(CLIENT, "", request).unwrap();
        net.pass(seconds);
        net.calls.clear();
        begin(net, CLIENT);
        let report = report_after(net, CLIENT, 0);
        assert!(!report.is_trying && report.failures.is_empty(), "{report:?}");
        assert_eq!(!net.calls.is_empty(), asks);
    }
}
