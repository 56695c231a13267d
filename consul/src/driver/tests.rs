//! A server within its driver.

use uwasa_consul_core::api::RequestContext;
use uwasa_consul_core::entry::{Change, Peer};

use super::*;

#[tokio::test]
async fn a_panic_ends_the_server_and_nothing_is_answered_from_what_it_leaves() {
    let context = RequestContext {
        datacenter: "dc1".to_owned(),
        node: "a".to_owned(),
        pretty: false,
        value_bytes_max: 1,
        txn_bytes_max: 1,
        session_ttl_min: 1,
        remote_scripts: false,
        output_max: 1,
    };
    let mut settings = Settings::new(context, String::new(), [127, 0, 0, 1].into());
    let peer = Peer { name: "a".to_owned(), votes: true, ..Peer::default() };
    settings.server = Some(server::Settings::new(peer, 1, Duration::from_secs(1)));
    settings.hold = Duration::from_millis(100);
    let local = Local::new("a", [0; 32], 0);
    let (driver, _effects) = Driver::open(settings, local, None, Tls::default()).expect("it opens");
    assert!(driver.view().status.leads && driver.view().has_state());
    assert!(driver.0.raft.as_ref().expect("a server").inbox.send(Err(Box::new("planted"))));
    while driver.view().status.leads {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(!driver.view().has_state());
    let change = RpcRequest::Apply(Change::DeleteQuery(uuid::Uuid::nil()));
    assert!(driver.submit(change).await.is_err_and(|error| error.is_unavailable()));
}
