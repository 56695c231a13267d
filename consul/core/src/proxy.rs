//! The fields of a service's `Proxy`. Clients and Consul decode them into fixed types, so one value of another type would fail
//! every read that includes it.

use serde_json::{Map, Value};

use crate::fields::{Style, whole};

/// Deepest nesting of a value whose form the user chooses. It must stay readable inside records and backups.
const DEPTH_MAX: usize = 32;

type Schema = &'static [(&'static str, Type)];

#[derive(Clone, Copy)]
enum Type {
    Text,
    Integer,
    Bool,
    /// An object whose keys the user chooses.
    Opaque,
    Object(Schema),
    List(Schema),
}

use Type::{Bool, Integer, List, Object, Opaque, Text};

const GATEWAY: Type = Object(&[("Mode", Text)]);
const UPSTREAM: Schema = &[
    ("DestinationType", Text),
    ("DestinationNamespace", Text),
    ("DestinationPartition", Text),
    ("DestinationPeer", Text),
    ("DestinationName", Text),
    ("Datacenter", Text),
    ("LocalBindAddress", Text),
    ("LocalBindPort", Integer),
    ("LocalBindSocketPath", Text),
    ("LocalBindSocketMode", Text),
    ("Config", Opaque),
    ("MeshGateway", GATEWAY),
];
const PATH: Schema = &[
    ("ListenerPort", Integer),
    ("Path", Text),
    ("LocalPathPort", Integer),
    ("Protocol", Text),
    ("ParsedFromCheck", Bool),
];
const PROXY: Schema = &[
    ("DestinationServiceName", Text),
    ("DestinationServiceID", Text),
    ("LocalServiceAddress", Text),
    ("LocalServicePort", Integer),
    ("LocalServiceSocketPath", Text),
    ("Mode", Text),
    ("TransparentProxy", Object(&[("OutboundListenerPort", Integer), ("DialedDirectly", Bool)])),
    ("Config", Opaque),
    ("Upstreams", List(UPSTREAM)),
    ("MeshGateway", GATEWAY),
    ("Expose", Object(&[("Checks", Bool), ("Paths", List(PATH))])),
];

/// Brings a `Proxy` into the API's spelling, without its empty and its invalid fields.
pub(crate) struct Normalizer {
    keeps_unknown: bool,
    /// The path of the first invalid field, what is wrong with it, and the quote of its value.
    pub(crate) problem: Option<(String, String, String)>,
}

impl Normalizer {
    /// Fields that it does not know stay as they are.
    pub(crate) const fn all_fields() -> Self {
        Self { keeps_unknown: true, problem: None }
    }

    /// For Consul's backups: it may know a further field by another type.
    pub(crate) const fn known_fields() -> Self {
        Self { keeps_unknown: false, problem: None }
    }

    /// `None` if no field is set.
    pub(crate) fn run(&mut self, proxy: Value) -> Option<Map<String, Value>> {
        if let Value::Object(fields) = self.value(proxy, Object(PROXY), "Proxy")? {
            Some(fields)
        } else {
            None
        }
    }

    fn value(&mut self, value: Value, wanted: Type, path: &str) -> Option<Value> {
        let value = match (wanted, value) {
            (_, Value::Null) => return None,
            (Text, value @ Value::String(_)) | (Bool, value @ Value::Bool(_)) => value,
            (Integer, value) if whole(&value).is_some() => whole(&value).into(),
            (Opaque, value @ Value::Object(_)) => self.opaque(value, path)?,
            (Object(schema), Value::Object(fields)) => self.object(fields, schema, path).into(),
            (List(schema), Value::Array(items)) => {
                items.into_iter().filter_map(|it| self.value(it, Object(schema), path)).collect()
            }
            (wanted, value) => {
                let wanted = match wanted {
                    Text => "a string",
                    Integer => "a whole number",
                    Bool => "a bool",
                    Opaque | Object(_) => "an object",
                    List(_) => "a list",
                };
                let text = value.to_string();
                return self.refuse(
                    path,
                    format!("expected {wanted}"),
                    format!(", got {}", uwasa_core::text::start(&text, 64)),
                );
            }
        };
        (!is_empty(&value)).then_some(value)
    }

    fn object(
        &mut self,
        fields: Map<String, Value>,
        schema: Schema,
        path: &str,
    ) -> Map<String, Value> {
        let field = |(key, value): (String, Value)| match schema
            .iter()
            .find(|(name, _)| Style::Request.is_same(&key, name))
        {
            Some(&(name, wanted)) => {
                Some((name.to_owned(), self.value(value, wanted, &format!("{path}.{name}"))?))
            }
            None if self.keeps_unknown && !is_empty(&value) => {
                Some((key, self.opaque(value, path)?))
            }
            None => None,
        };
        fields.into_iter().filter_map(field).collect()
    }

    fn opaque(&mut self, value: Value, path: &str) -> Option<Value> {
        if depth(&value) > DEPTH_MAX {
            return self.refuse(
                path,
                format!("is nested more than {DEPTH_MAX} levels deep: flatten it"),
                String::new(),
            );
        }
        Some(value)
    }

    fn refuse(&mut self, path: &str, why: String, quote: String) -> Option<Value> {
        self.problem.get_or_insert_with(|| (path.to_owned(), why, quote));
        None
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

fn depth(value: &Value) -> usize {
    let fields = value.as_object().into_iter().flat_map(Map::values);
    fields.chain(value.as_array().into_iter().flatten()).map(|it| 1 + depth(it)).max().unwrap_or(0)
}
