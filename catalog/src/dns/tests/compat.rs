//! Released functions that the programs no longer use.

use super::recursion::record;
use super::*;
use crate::dns::answer;

#[test]
fn records_that_a_caller_adds_from_outside_keep_their_chain() {
    let mut server = Server::new();
    server.catalog.instance("db", "a.test");
    let (request, settings) = (question("db.service.consul", A), &server.settings);
    let outcome = answer(&server.catalog.store, settings, &request, UDP, &mut server.rng);
    let Some(Outcome::Answer(mut reply)) = outcome else { panic!("{outcome:?}") };
    let hosts = [("a.test", "b.test"), ("b.test", "c.test"), ("c.test", "10.1.1.1")];
    reply.add_external(hosts.iter().map(record).collect());
    let answer = Message::from_vec(&reply.encode(&request, settings, UDP)).unwrap();
    assert_eq!(data(&answer.answers), ["a.test.", "b.test.", "c.test.", "10.1.1.1"]);
}
