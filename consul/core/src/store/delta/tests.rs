use std::sync::Arc;

use bytes::{Buf as _, Bytes};

use super::{Patch, Subject};
use crate::acl::{self, Authorizer, DefaultPolicy, Identity, RuleSet};
use crate::entry::{self, Entry};
use crate::rpc::{Message, RpcResponse};
use crate::store::history::Draw;
use crate::store::{Snapshot, Store};

pub(crate) fn caller(rules: &str) -> Authorizer {
    let mut identity = Identity::without_rules(acl::Subject::Recovery, DefaultPolicy::Deny);
    identity.sets.push(Arc::new(RuleSet::new(String::new(), &acl::parse_rules(rules).unwrap())));
    identity.into()
}

#[test]
fn deltas_lead_to_the_snapshot_unless_they_are_uncertain() {
    let subjects = [
        Subject::Service("x".into()),
        Subject::Node("n".into()),
        Subject::Nodes,
        Subject::Services,
        Subject::Tree("a".into()),
    ];
    let limited = |node| {
        caller(&format!(
            r#"node "{node}" {{ policy = "read" }} service "x" {{ policy = "read" }} key_prefix "a/" {{ policy = "read" }}"#
        ))
    };
    let callers = [Authorizer::default(), limited("n"), limited("N")];
    let pairs =
        subjects.iter().flat_map(|subject| callers.iter().map(move |caller| (subject, caller)));
    let mut views: Vec<_> = pairs.map(|pair| (pair, Store::default(), false)).collect();
    let (mut store, mut draw, mut applied, mut loaded_at) = (Store::default(), Draw(2), 0, 0);
    for index in 1..=4_000 {
        let change = draw.change(&store);
        store.apply(index, &Entry { at: index, change });
        if index % 500 == 0 {
            (store, loaded_at) = (Snapshot::of(&store).store(index), index);
        }
        for ((subject, caller), view, is_filtered) in
            views.iter_mut().filter(|_| draw.below(4) == 0)
        {
            let whole = store.delta(subject, None, caller);
            let mut delta = &store.delta(subject, Some(view.modify_index()), caller);
            let nothing = super::Delta::default();
            if store.is_unchanged(subject, view.modify_index()) {
                delta = &nothing;
            }
            if delta.is_uncertain {
                assert!(!caller.is_open() || view.modify_index() < loaded_at);
                (*view, delta) = (Store::default(), &whole);
            } else {
                applied += delta.patches.len();
            }
            view.apply_delta(&delta.encode(), store.position(subject)).unwrap();
            *is_filtered = delta.is_filtered.unwrap_or(*is_filtered);
            let found = view.delta(subject, None, Authorizer::open());
            assert!(
                found.encode() == whole.encode(),
                "{subject:?} at {index}: {:?}, not {:?}",
                found.patches,
                whole.patches
            );
            assert_eq!(Some(*is_filtered), whole.is_filtered, "{subject:?} at {index}");
            assert_eq!(view.topic_index(&subject.topic()), store.topic_index(&subject.topic()));
        }
    }
    assert!(applied > 1_000, "{applied}");
}

/// A frame holds its patches as bytes. Checksums cover their encoding, so that must not change either.
#[test]
fn the_patches_of_level_7_keep_their_encoding() {
    let recorded = include_bytes!("../../../../tests/data/level-7/replies.bin");
    let (mut bytes, mut all) = (Bytes::from_static(&recorded[8..]), Vec::new());
    let hello = bytes.get_u32_le() as usize;
    bytes.advance(hello);
    while bytes.has_remaining() {
        let (length, kind) = (bytes.get_u32_le() as usize, bytes.get_u8());
        if let Some(Message::Reply(_, RpcResponse::Delta(reply))) =
            Message::decode(kind, bytes.split_to(length)).unwrap()
            && !reply.patches.is_empty()
        {
            let patches: Vec<Patch> = entry::decode(&reply.patches).unwrap();
            all.extend(patches.iter().map(|it| format!("{it:?}")));
            assert_eq!(super::Delta { patches, ..Default::default() }.encode(), reply.patches);
        }
    }
    for kind in ["Key", "Node", "NoNode", "Instance", "NoInstance", "Checks", "Tags"] {
        assert!(all.iter().any(|it| it.starts_with(kind)), "{kind}");
    }
}
