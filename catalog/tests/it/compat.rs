//! The released API that the programs no longer use.

use std::any::TypeId;

use uwasa_catalog::replica::{bootstrap, founding};
use uwasa_catalog::{consensus, dns, entry, http, local, raft, replica, store};

/// Functions and methods. The compiler checks that they exist.
const _: () = {
    let _ = consensus::record::put;
    let _ = consensus::record::next;
    let _ = http::figure;
    let _ = dns::needs_tables;
    let _ = replica::Replica::leads;
    let _ = replica::Replica::stands;
    let _ = replica::Replica::is_alone;
    let _ = replica::Replica::written;
    let _ = replica::Replica::current_until;
    let _ = replica::Replica::moment;
    let _ = replica::Replica::begin_again;
    let _ = replica::Replica::give_way;
    let _ = replica::Replica::shorten;
    let _ = replica::Moment::image;
    let _ = founding::Founding::hear;
    let _ = consensus::Past::written;
    let _ = store::Image::founding;
    let _ = store::Store::take_news;
    let _ = store::Sessions::resting;
    let _ = store::Sessions::is_resting;
    let _ = local::Local::has_news;
    let _ = local::Local::take_news;
    let _ = local::Local::untold;
    let _ = local::Way::word;
    let _ = dns::Reply::add_outside;
};

fn assert_same<Old: 'static, New: 'static>() {
    assert_eq!(TypeId::of::<Old>(), TypeId::of::<New>(), "{}", std::any::type_name::<New>());
}

#[test]
fn former_type_names_are_aliases() {
    assert_same::<consensus::Damage, raft::LogCorruption>();
    assert_same::<consensus::Place, raft::LogId>();
    assert_same::<consensus::Past, raft::RecoveredState>();
    assert_same::<consensus::Ballot, raft::Ballot>();
    assert_same::<consensus::Vote, raft::Vote>();
    assert_same::<consensus::Refused, raft::Refused>();
    assert_same::<consensus::record::Next<'_>, raft::record::Next<'_>>();
    assert_same::<consensus::record::Record<'_>, raft::record::Record<'_>>();
    assert_same::<replica::Known, replica::GossipMember>();
    assert_same::<replica::Moment, replica::SnapshotView>();
    assert_same::<founding::Founding, bootstrap::Bootstrap>();
    assert_same::<founding::Word, bootstrap::BootstrapMessage>();
    assert_same::<founding::Identity, bootstrap::Identity>();
    assert_same::<founding::Plan, bootstrap::Plan>();
    assert_same::<founding::Step, bootstrap::Step>();
    assert_same::<store::Refusal, store::ApplyError>();
    assert_same::<store::Pieces, store::Chunks>();
    assert_same::<store::Image, store::Snapshot>();
    assert_same::<entry::Servers, entry::Membership>();
    assert_same::<http::Fresh, http::QueryMeta>();
    assert_same::<http::Facts, http::RequestContext>();
    assert_same::<dns::Outside, dns::ExternalName>();
    assert_same::<dns::Came, dns::QueryContext>();
    assert_same::<local::Way, local::CheckKind>();
    assert_same::<local::Definition, local::LocalCheckDefinition>();
    assert_same::<local::Wanted, local::ServiceDefinition>();
}

#[test]
fn a_planned_write_wakes_and_answers_a_planned_read() {
    let plan = |method| {
        let request = http::Request { method, target: "/v1/kv/a?raw", body: "v".into() };
        http::plan(&request, &crate::properties::request_context(), &mut uuid::Uuid::nil)
    };
    let (http::Plan::Write(write), http::Plan::Read(read)) = (plan("PUT"), plan("GET")) else {
        panic!("other plans")
    };
    let (mut store, mut watchers) = (store::Store::default(), store::Watchers::default());
    watchers.add(&read.topic, "reader");
    let applied = store.apply(2, &entry::Entry { at: 0, change: write.change });
    assert_eq!((write.answer)(applied).status, 200);
    assert_eq!(watchers.wake(&store.take_changes()), ["reader"]);
    assert!(store.has_changed(&read.topic, 1));
    assert_eq!(read.answer(&store, http::Fresh::LEADER).body, "v");
}
