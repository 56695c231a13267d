//! ACL tokens, policies and roles in Consul's state, in both directions.

use std::sync::Arc;

use rmpv::Value;
use sha2::{Digest as _, Sha256};
use uuid::{Builder, Uuid};
use uwasa_core::collections::Order as _;

use super::object::{self, Object, map, texts};
use super::rows::indexes;
use super::{Inventory, RESPELLED, names};
use crate::acl::{
    DefaultPolicy, GLOBAL_MANAGEMENT, Grants, Identity, NodeIdentity, Policy, Role, RuleSet,
    ServiceIdentity, TemplatedPolicy, Token, parse_rules, spelling,
};
use crate::store::acl::AclItem;
use crate::store::{AclRow, Acls, Store};

pub(super) fn stored<T>(object: T, row: Object<'_>, index: u64) -> Arc<AclRow<T>> {
    let (create_index, modify_index) = indexes(row, index);
    Arc::new(AclRow { object, create_index, modify_index })
}

fn read_template(link: Object<'_>) -> TemplatedPolicy {
    let variables = link.object_or_empty("TemplateVariables");
    // The manual has both spellings.
    let name = ["Name", "name"].map(|it| variables.text(it)).into_iter().find(|it| !it.is_empty());
    TemplatedPolicy::new(
        link.text("TemplateName"),
        name.unwrap_or_default(),
        link.texts("Datacenters"),
    )
}

fn read_grants(row: Object<'_>, inventory: &mut Inventory) -> Grants {
    let templates: Vec<_> =
        row.objects("TemplatedPolicies").into_iter().map(read_template).collect();
    for link in templates.iter().filter(|it| it.template().is_none()) {
        let name = format!("{} in {}", link.template_name, names::of_row(row));
        inventory.leave_out_named("rights of unknown or invalid templated ACL policies", &name);
    }
    let ids = |name| row.objects(name).into_iter().map(|link| link.id("ID")).collect();
    let service = |it: Object<'_>| ServiceIdentity {
        service_name: it.text("ServiceName"),
        datacenters: it.texts("Datacenters"),
    };
    let node = |it: Object<'_>| NodeIdentity {
        node_name: it.text("NodeName"),
        datacenter: it.text("Datacenter"),
    };
    Grants {
        policies: ids("Policies"),
        roles: ids("Roles"),
        services: row.objects("ServiceIdentities").into_iter().map(service).collect(),
        nodes: row.objects("NodeIdentities").into_iter().map(node).collect(),
        templates,
    }
}

fn policy_item(
    mut policy: Policy,
    row: Object<'_>,
    index: u64,
    inventory: &mut Inventory,
) -> AclItem {
    match spelling::to_stored(&policy.rules) {
        Ok(rules) if rules == policy.rules => {}
        Ok(rules) => {
            inventory.name(RESPELLED, &policy.name);
            policy.rules = rules;
        }
        Err(error) => inventory.leave_out_named("rules of ACL policies that cannot be read: these policies deny everything until they are corrected", &format!("{}: {error}", policy.name)),
    }
    inventory.keep("ACL policies");
    AclItem::Policy(stored(policy, row, index))
}

pub(super) fn read_policy(row: Object<'_>, index: u64, inventory: &mut Inventory) -> AclItem {
    let mut policy = Policy {
        id: row.id("ID"),
        name: row.text("Name"),
        description: row.text("Description"),
        rules: row.text("Rules"),
        datacenters: row.texts("Datacenters"),
        ..Policy::default()
    };
    // Kinds of rules that later versions have added must not lock the operators out.
    if policy.id == GLOBAL_MANAGEMENT && parse_rules(&policy.rules).is_err() {
        policy.rules = Policy::global_management().rules;
    }
    policy_item(policy, row, index, inventory)
}

pub(super) fn read_role(row: Object<'_>, index: u64, inventory: &mut Inventory) -> AclItem {
    let role = Role {
        id: row.id("ID"),
        name: row.text("Name"),
        description: row.text("Description"),
        grants: read_grants(row, inventory),
    };
    inventory.keep("ACL roles");
    AclItem::Role(stored(role, row, index))
}

/// The rules of a legacy token become a policy with the token's accessor as its id.
pub(super) fn read_token(row: Object<'_>, index: u64, inventory: &mut Inventory) -> Vec<AclItem> {
    let (secret, rules, mut items) = (row.text("SecretID"), row.text("Rules"), Vec::new());
    row.require("SecretID", (!secret.is_empty()).then_some(()));
    // A legacy token may have none yet.
    let accessor = row.optional_id("AccessorID").unwrap_or_else(|| {
        Builder::from_random_bytes(
            Sha256::digest(&secret).first_chunk().copied().unwrap_or_default(),
        )
        .into_uuid()
    });
    let mut grants = read_grants(row, inventory);
    if row.text("Type") == "management" && grants == Grants::default() {
        grants.policies.push(GLOBAL_MANAGEMENT);
    } else if !rules.trim().is_empty() {
        let translated = spelling::to_stored(&rules)
            .and_then(|text| parse_rules(&text))
            .map(|all| all.into_iter().map(|rule| format!("{}\n", rule.legacy())).collect());
        let policy = Policy {
            id: accessor,
            name: format!("legacy-{accessor}"),
            description: "The rules of a legacy token".to_owned(),
            rules: translated.unwrap_or(rules),
            ..Policy::default()
        };
        grants.policies.push(accessor);
        items.push(policy_item(policy, row, index, inventory));
    }
    let token = Token {
        accessor,
        secret: secret.into(),
        description: row.text("Description"),
        grants,
        is_local: row.is("Local"),
        created: row.time("CreateTime").unwrap_or(0),
        expires: row.time("ExpirationTime"),
        auth_method: row.text("AuthMethod"),
    };
    inventory.keep("ACL tokens");
    items.push(AclItem::Token(stored(token, row, index)));
    items
}

/// The rights of a token in a datacenter, from the objects that a server has sent. `inventory` notes what gives no right here.
pub fn identity(
    token: Object<'_>,
    [roles, policies]: [&[Object<'_>]; 2],
    datacenter: &str,
    inventory: &mut Inventory,
) -> Option<Identity> {
    let mut store = Store::default();
    store.load_acls(read_token(token, 1, inventory));
    store.load_acls(roles.iter().map(|it| read_role(*it, 1, inventory)).collect());
    store.load_acls(policies.iter().map(|it| read_policy(*it, 1, inventory)).collect());
    let row = store.acls().token_by_secret(&token.text("SecretID"))?;
    // The agent applies the stricter of this default and its own.
    let mut identity = store.acls().identity(&row.object, datacenter, DefaultPolicy::Allow);
    // Consul filters rows by its own reading of these objects. So a view serves one token, until any of them changes.
    let linked = roles.iter().chain(policies).map(|it| (it.text("ID"), indexes(*it, 0)));
    let mut versions = Vec::from_iter(linked.chain([(token.text("SecretID"), indexes(token, 0))]));
    versions.order();
    let mut source = Vec::new();
    crate::entry::encode(&versions, &mut source);
    identity.sets.push(Arc::new(RuleSet::opaque(&source)));
    Some(identity)
}

/// Consul caches parsed rules by `Hash`, so objects that differ must differ in it.
fn hashed<T>(mut fields: Vec<(&str, Value)>, row: &AclRow<T>) -> Value {
    let mut bytes = Vec::new();
    // Writing to memory cannot fail.
    let _ = rmpv::encode::write_value(&mut bytes, &map(fields.clone()));
    fields.push(("Hash", Value::Binary(Sha256::digest(&bytes).to_vec())));
    object::row(fields, row.create_index, row.modify_index)
}

impl TemplatedPolicy {
    /// The field of a token or role in Consul that has these links; `None` if there are none.
    #[must_use]
    pub fn consul_field(links: &[Self]) -> Option<(&'static str, Value)> {
        let link = |it: &Self| {
            let variables =
                if it.name().is_empty() { Value::Nil } else { map([("Name", it.name().into())]) };
            map([
                ("TemplateName", (*it.template_name).into()),
                ("TemplateVariables", variables),
                ("Datacenters", texts(&it.datacenters)),
            ])
        };
        (!links.is_empty()).then(|| ("TemplatedPolicies", links.iter().map(link).collect()))
    }
}

fn write_grants(grants: &Grants, acls: &Acls) -> Vec<(&'static str, Value)> {
    let link = |id: &Uuid, name: &str| map([("ID", id.to_string().into()), ("Name", name.into())]);
    let policies = grants
        .policies
        .iter()
        .filter_map(|id| Some(link(id, &acls.policies.get(*id)?.object.name)));
    let roles =
        grants.roles.iter().filter_map(|id| Some(link(id, &acls.roles.get(*id)?.object.name)));
    let service = |it: &ServiceIdentity| {
        map([("ServiceName", (*it.service_name).into()), ("Datacenters", texts(&it.datacenters))])
    };
    let node = |it: &NodeIdentity| {
        map([("NodeName", (*it.node_name).into()), ("Datacenter", (*it.datacenter).into())])
    };
    let mut fields = vec![
        ("Policies", policies.collect()),
        ("Roles", roles.collect()),
        ("ServiceIdentities", grants.services.iter().map(service).collect()),
        ("NodeIdentities", grants.nodes.iter().map(node).collect()),
    ];
    fields.extend(TemplatedPolicy::consul_field(&grants.templates));
    fields
}

fn named(id: Uuid, name: &str, description: &str) -> Vec<(&'static str, Value)> {
    vec![("ID", id.to_string().into()), ("Name", name.into()), ("Description", description.into())]
}

pub(super) fn write_policy(row: &AclRow<Policy>) -> Value {
    let policy = &row.object;
    let mut fields = named(policy.id, &policy.name, &policy.description);
    let rules = spelling::for_consul(&policy.rules).unwrap_or_else(|| policy.rules.clone());
    fields.extend([("Rules", rules.into()), ("Datacenters", texts(&policy.datacenters))]);
    hashed(fields, row)
}

pub(super) fn write_role(row: &AclRow<Role>, acls: &Acls) -> Value {
    let role = &row.object;
    hashed(
        [named(role.id, &role.name, &role.description), write_grants(&role.grants, acls)].concat(),
        row,
    )
}

pub(super) fn write_token(row: &AclRow<Token>, acls: &Acls) -> Value {
    let token = &row.object;
    let mut fields = write_grants(&token.grants, acls);
    fields.extend([
        ("AccessorID", token.accessor.to_string().into()),
        ("SecretID", token.secret.expose().into()),
        ("Description", (*token.description).into()),
        ("Local", token.is_local.into()),
        ("CreateTime", object::time(token.created)),
        ("ExpirationTime", token.expires.map_or(Value::Nil, object::time)),
    ]);
    if !token.auth_method.is_empty() {
        fields.push(("AuthMethod", (*token.auth_method).into()));
    }
    hashed(fields, row)
}
