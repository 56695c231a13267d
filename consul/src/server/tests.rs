//! A server within its agent.

use super::*;

#[tokio::test]
async fn a_panic_ends_the_server_and_nothing_is_answered_from_what_it_leaves() {
    let settings = Settings {
        dir: None,
        name: "a".to_owned(),
        node_id: String::new(),
        serves: true,
        expect: 1,
        election: Duration::from_secs(1),
        hold: Duration::from_secs(60),
        tls: Tls::default(),
    };
    let server = Server::open(settings).expect("it opens");
    assert!(server.leads() && server.has_tables());
    server.tell(Event::Written(Err(Box::new("planted"))));
    server.follow_status().wait_for(|status| !status.leads).await.expect("the agent lives");
    assert!(!server.has_tables());
    assert_eq!(server.change(Change::DeleteQuery(Uuid::nil())).await.ok(), None);
}
