use proptest::prelude::*;
use rmpv::Value;

use super::object::{map, time};
use super::*;
use crate::acl::{Authorizer, DefaultPolicy, Resource};
use crate::store::{Snapshot, Store};

/// `state.bin` of a backup that Consul 1.8.7 made.
const RECORDED: &[u8] = include_bytes!("../../../../tests/data/consul-state.bin");

fn load(state: &[u8]) -> Result<(Store, Inventory), StateError> {
    let mut chunks = Vec::new();
    let inventory = read(state, &mut |chunk| {
        chunks.push(chunk);
        true
    })?;
    let mut whole = chunks.remove(0);
    chunks.into_iter().for_each(|chunk| whole.join(chunk));
    let index = whole.index;
    Ok((whole.store(index), inventory))
}

fn state(records: &[(u8, Value)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    rmpv::encode::write_value(&mut bytes, &map([("LastIndex", 9.into())])).unwrap();
    for (kind, value) in records {
        bytes.push(*kind);
        rmpv::encode::write_value(&mut bytes, value).unwrap();
    }
    bytes
}

#[test]
fn a_recorded_state_is_the_same_after_the_way_back() {
    let (store, inventory) = load(RECORDED).unwrap();
    assert_eq!(inventory.losses().collect::<Vec<_>>(), ["Left out: config entries (1)"]);
    assert_eq!(
        (inventory.kept["keys"], inventory.kept["ACL tokens"], store.acls().bootstrap_index),
        (5, 3, 5)
    );
    let mut written = Vec::new();
    assert_eq!(write(&store, "dc1", &mut written).unwrap().kept, inventory.kept);
    assert_eq!(Snapshot::of(&load(&written).unwrap().0), Snapshot::of(&store));
}

#[test]
fn a_legacy_token_keeps_its_prefix_rules_and_an_expiry_its_time() {
    let rules = r#"key "" { policy = "read" } key "secret/" { policy = "deny" }"#;
    let token = map([
        ("SecretID", "old".into()),
        ("Type", "client".into()),
        ("Rules", rules.into()),
        ("ExpirationTime", time(1_500_000_123)),
    ]);
    let (store, _) = load(&state(&[(TOKEN, token)])).unwrap();
    let token = &store.acls().token_by_secret("old").unwrap().object;
    let caller = Authorizer::from(store.acls().identity(token, "dc1", DefaultPolicy::Deny));
    assert_eq!(
        ["a/b", "secret/a"].map(|key| caller.allows(Resource::Key.read(key))),
        [true, false]
    );
    assert_eq!(token.expires, Some(1_500_000_123));
}

#[test]
fn a_proxy_stays_with_its_checks_and_unknown_records_are_named() {
    let on_node = |more: Option<(&str, Value)>| {
        (REGISTRATION, map([("Node", "n".into())].into_iter().chain(more)))
    };
    let proxy =
        map([("ID", "p".into()), ("Service", "p".into()), ("Kind", "connect-proxy".into())]);
    let check = map([("CheckID", "c".into()), ("ServiceID", "p".into())]);
    let records = [
        on_node(None),
        on_node(Some(("Service", proxy))),
        on_node(Some(("Check", check))),
        (77, "?".into()),
    ];
    let (store, inventory) = load(&state(&records)).unwrap();
    assert_eq!(
        (store.nodes().all().count(), store.services().all().count(), store.checks().all().count()),
        (1, 1, 1)
    );
    assert!(
        inventory.left_out.len() == 2 && inventory.losses().any(|line| line.contains("type 77"))
    );
}

#[test]
fn errors_name_the_record_and_the_field_and_sizes_are_limited() {
    let error = |state: &[u8]| load(state).unwrap_err().to_string();
    assert_eq!(
        error(&state(&[(KEY, map([("Flags", "x".into())]))])),
        "record 1 of Consul's state: its field Flags is invalid"
    );
    for (rest, cause) in [
        (vec![0x91; 100_000], "depth"),
        ([&b"\xdd\xff\xff\xff\xff"[..], &vec![0xc0; 5 << 20]].concat(), "more than"),
    ] {
        let error = error(&[&state(&[])[..], &[KEY], &rest].concat());
        assert!(error.contains(cause), "{error}");
    }
}

/// What Consul gets for a store with these records.
fn exported(records: &[(u8, Value)]) -> (Store, Inventory) {
    let mut written = Vec::new();
    let inventory = write(&load(&state(records)).unwrap().0, "dc1", &mut written).unwrap();
    (load(&written).unwrap().0, inventory)
}

fn template(number: u128, regexp: &str, service: &str) -> (u8, Value) {
    let fields = [
        ("ID", uuid::Uuid::from_u128(number).to_string().into()),
        ("Name", format!("q{number}").into()),
        ("Template", map([("Type", "name_prefix_match".into()), ("Regexp", regexp.into())])),
        ("Service", map([("Service", service.into())])),
    ];
    (QUERY, map(fields))
}

#[test]
fn a_key_that_is_not_utf8_is_exported_as_a_str() {
    let key = map([("Key", Value::Binary(b"caf\xe9".to_vec()))]);
    let mut written = Vec::new();
    write(&load(&state(&[(KEY, key)])).unwrap().0, "dc1", &mut written).unwrap();
    assert!(written.ends_with(b"\xa3Key\xa4caf\xe9"));
    assert_eq!(load(&written).unwrap().0.keys().all(b"caf\xe9").count(), 1);
}

#[test]
fn node_ids_are_exported_with_hyphens_and_only_once() {
    let id = "01234567-89ab-4def-8123-456789abcdef";
    let node =
        |name: &str, id: &str| (REGISTRATION, map([("Node", name.into()), ("ID", id.into())]));
    let (store, inventory) =
        exported(&[node("a", &id.replace('-', "")), node("b", &id.to_uppercase()), node("c", "?")]);
    assert!(store.nodes().all().map(|row| &row.node.id).eq([id, "", ""]));
    assert!(inventory.names.values().flatten().eq(["\"b\"", "\"c\""]));
}

#[test]
fn ids_that_consul_takes_for_the_same_are_named() {
    let check = |id: &str| {
        (REGISTRATION, map([("Node", "n".into()), ("Check", map([("CheckID", id.into())]))]))
    };
    let (_, inventory) =
        exported(&[(REGISTRATION, map([("Node", "n".into())])), check("A"), check("a")]);
    assert!(inventory.names.values().flatten().eq(["\"n/A\""]));
}

#[test]
fn templates_are_exported_in_consuls_syntax_or_named() {
    let (store, inventory) =
        exported(&[template(1, "(?<n>.)", "$${match(01)}${match(+01)}"), template(2, "a**", "s")]);
    let queries = store.queries();
    let found = queries
        .all()
        .map(|row| (&*queries.options(row.query.id).unwrap().regexp, &*row.query.service));
    assert!(found.eq([("(?P<n>.)", "$${match(01)}${match(1)}")]));
    assert!(inventory.names.values().flatten().eq(["\"q2 (a**)\""]));
}

#[test]
fn each_object_that_will_not_work_is_named() {
    assert_eq!(load(RECORDED).unwrap().1.names("config entries"), ["\"service-defaults/shop\""]);
    let policy = |number, name: &str, rules: &str| {
        let id = uuid::Uuid::from_u128(number).to_string();
        (POLICY, map([("ID", id.into()), ("Name", name.into()), ("Rules", rules.into())]))
    };
    let (_, inventory) = load(&state(&[
        template(1, r"\Qa\E", "s"),
        policy(7, "typo", r#"keys "" { policy = "read" }"#),
        policy(8, "capitals", r#"key "" { policy = "READ" }"#),
        (12, map([("SourceName", "web".into()), ("DestinationName", "db".into())])),
        (LEGACY_TOKEN, map([("ID", "secret".into()), ("Name", "old".into())])),
    ]))
    .unwrap();
    let names = inventory.left_out.keys().flat_map(|what| inventory.names(what));
    let names: Vec<_> = names.filter_map(|name| name.split(['"', ':']).nth(1)).collect();
    assert_eq!(names, ["old", "q1", "web => db", "typo"]);
    assert_eq!(inventory.respelled_policies(), ["\"capitals\""]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_damaged_state_is_refused_or_can_be_written_and_read_again(edits in prop::collection::vec((0..RECORDED.len(), any::<u8>()), 1..4)) {
        let mut bytes = RECORDED.to_vec();
        edits.into_iter().for_each(|(at, byte)| bytes[at] = byte);
        if let Ok((store, _)) = load(&bytes) {
            let mut written = Vec::new();
            write(&store, "dc1", &mut written).unwrap();
            prop_assert_eq!(load(&written).unwrap().0.keys().len(), store.keys().len());
        }
    }
}

#[test]
fn tokens_of_consul_that_look_alike_here_share_no_view() {
    use super::object::{Object, map, row};
    let view_of = |secret: &str, version| {
        let id = || ("ID", uuid::Uuid::max().to_string().into());
        let token =
            row(vec![("SecretID", secret.into()), ("Policies", vec![map([id()])].into())], 1, 1);
        let policy = row(vec![id(), ("Rules", "unreadable".into())], 1, version);
        let found = Object::read(&map([("Token", token), ("Policy", policy)]), |it| {
            identity(
                it.object_or_empty("Token"),
                [&[], &[it.object_or_empty("Policy")]],
                "dc1",
                &mut Inventory::default(),
            )
        });
        Authorizer::from(found.unwrap().unwrap()).rules_id()
    };
    assert_eq!(view_of("a", 1), view_of("a", 1));
    assert_ne!(view_of("a", 1), view_of("b", 1));
    assert_ne!(view_of("a", 1), view_of("a", 2));
}

#[test]
fn templates_survive_the_way_back_and_unusable_ones_are_named_and_give_nothing() {
    let links = [
        ("builtin/service", "web"),
        ("builtin/api-gateway", "edge"),
        ("builtin/node", r#"n" { policy = "write" } acl = "write" node "m"#),
    ];
    let links = links.into_iter().map(|(template, name)| {
        map([
            ("TemplateName", template.into()),
            ("TemplateVariables", map([("Name", name.into())])),
            ("Datacenters", object::texts(&["dc1".to_owned()])),
        ])
    });
    let token = map([("SecretID", "s".into()), ("TemplatedPolicies", links.collect())]);
    let (store, inventory) = load(&state(&[(TOKEN, token)])).unwrap();
    let names = inventory.names(inventory.left_out.keys().next().unwrap());
    assert!(names.len() == 2 && names[0].contains("builtin/api-gateway"), "{names:?}");
    let token = &store.acls().token_by_secret("s").unwrap().object;
    let identity = store.acls().identity(token, "dc1", DefaultPolicy::Deny);
    assert_eq!((token.grants.templates.len(), identity.sets.len()), (3, 1));
    assert!(Authorizer::from(identity).allows(Resource::Service.write("web")));
    let mut written = Vec::new();
    write(&store, "dc1", &mut written).unwrap();
    assert_eq!(load(&written).unwrap().0.acls().token_by_secret("s").unwrap().object, *token);
}
