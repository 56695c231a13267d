//! Auth methods and binding rules in Consul's state, in both directions.

use std::collections::BTreeSet;

use rmpv::Value;

use super::Inventory;
use super::acl::stored;
use super::mesh::{from_json, to_json};
use super::object::{self, Object, map};
use crate::acl::{AuthMethod, BindingRule};
use crate::store::AclRow;
use crate::store::acl::AclItem;

/// The names of the auth methods in a state, and of those that its rules belong to, in lower case.
#[derive(Default)]
pub(super) struct Methods {
    stored: BTreeSet<String>,
    named: BTreeSet<String>,
}

impl Methods {
    pub(super) fn read_method(
        &mut self,
        row: Object<'_>,
        index: u64,
        inventory: &mut Inventory,
    ) -> AclItem {
        let config = row.field("Config", |it| it.is_map().then(|| to_json(it).to_string()));
        let method = AuthMethod {
            name: row.text("Name"),
            kind: row.text("Type"),
            display_name: row.text("DisplayName"),
            description: row.text("Description"),
            max_token_ttl: row.natural("MaxTokenTTL"),
            token_locality: row.text("TokenLocality"),
            config: config.unwrap_or_else(|| "{}".to_owned()),
        };
        // It is kept all the same, so that it returns to Consul with a backup.
        if let Err(why) = crate::jwt::Config::of(&method) {
            let what = "the logins of unsupported ACL auth methods";
            inventory.leave_out_named(what, &format!("{}: {why}", method.name));
        }
        self.stored.insert(method.name.to_ascii_lowercase());
        inventory.keep("ACL auth methods");
        AclItem::Method(stored(method, row, index))
    }

    pub(super) fn read_rule(
        &mut self,
        row: Object<'_>,
        index: u64,
        inventory: &mut Inventory,
    ) -> AclItem {
        let variables = row.object_or_empty("BindVars");
        let rule = BindingRule {
            id: row.id("ID"),
            description: row.text("Description"),
            method: row.text("AuthMethod"),
            selector: row.text("Selector"),
            bind_type: row.text("BindType"),
            bind_name: row.text("BindName"),
            bind_variable: variables.text("Name") + &variables.text("name"),
        };
        self.named.insert(rule.method.to_ascii_lowercase());
        inventory.keep("ACL binding rules");
        AclItem::Rule(stored(rule, row, index))
    }

    /// Consul 1.8.7 saves only the first of its auth methods, but the rules of all.
    pub(super) fn note_missing(&self, inventory: &mut Inventory) {
        for name in self.named.difference(&self.stored) {
            let what = "ACL auth methods that Consul has not put into its backup: create those of type jwt again, and their rules apply";
            inventory.leave_out_named(what, name);
        }
    }
}

impl AuthMethod {
    /// Its fields as Consul has them.
    #[must_use]
    pub fn consul_fields(&self) -> Vec<(&'static str, Value)> {
        let mut config = serde_json::from_str(&self.config).unwrap_or_default();
        crate::jwt::write_leeways_as_numbers(&mut config);
        vec![
            ("Name", (*self.name).into()),
            ("Type", (*self.kind).into()),
            ("DisplayName", (*self.display_name).into()),
            ("Description", (*self.description).into()),
            ("MaxTokenTTL", self.max_token_ttl.into()),
            ("TokenLocality", (*self.token_locality).into()),
            ("Config", from_json(&config)),
        ]
    }
}

impl BindingRule {
    /// Its fields as Consul has them. The nil id of a new rule is empty there.
    #[must_use]
    pub fn consul_fields(&self) -> Vec<(&'static str, Value)> {
        let mut fields = vec![
            ("ID", if self.id.is_nil() { String::new() } else { self.id.to_string() }.into()),
            ("Description", (*self.description).into()),
            ("AuthMethod", (*self.method).into()),
            ("Selector", (*self.selector).into()),
            ("BindType", (*self.bind_type).into()),
            ("BindName", (*self.bind_name).into()),
        ];
        if !self.bind_variable.is_empty() {
            fields.push(("BindVars", map([("Name", (*self.bind_variable).into())])));
        }
        fields
    }
}

pub(super) fn write_method(row: &AclRow<AuthMethod>) -> Value {
    object::row(row.object.consul_fields(), row.create_index, row.modify_index)
}

pub(super) fn write_rule(row: &AclRow<BindingRule>) -> Value {
    object::row(row.object.consul_fields(), row.create_index, row.modify_index)
}
