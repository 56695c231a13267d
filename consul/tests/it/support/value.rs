//! JSON templates and paths, and the comparison of responses with recordings.

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::{Map, Value};

/// The values of `${name}` placeholders.
pub(crate) type Variables = BTreeMap<String, String>;

/// How a field may differ from the recording, at any depth.
#[derive(Clone, Copy, PartialEq, Eq)]
enum May {
    /// Another value of the same type.
    Vary,
    /// The field is absent.
    Miss,
    /// The field is not in the recording.
    Add,
}

/// The tolerances for all responses: the field, how it may differ, and why.
const TOLERATED: [(&str, May, &str); 7] = [
    ("Interval", May::Add, "checks have it from Consul 1.10 on"),
    ("Timeout", May::Add, "checks have it from Consul 1.10 on"),
    ("acls", May::Miss, "servers say it to each other on their own port"),
    ("segment", May::Miss, "there are no network segments"),
    ("ft_fs", May::Miss, "it is about the service mesh, which is not there"),
    ("expect", May::Miss, "servers say it to each other on their own port"),
    ("DelegateCur", May::Vary, "gossip speaks the newest version of Serf's messages that it knows"),
];

fn may(field: &str, what: May) -> bool {
    TOLERATED.iter().any(|(name, may, _)| *name == field && *may == what)
}

/// Substitutes variables in a string. Unknown variables stay.
pub(crate) fn fill_text(text: &str, variables: &Variables) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some(at) = rest.find("${") {
        let (before, after) = rest.split_at(at);
        let Some(end) = after.find('}') else { break };
        out.push_str(before);
        out.push_str(variables.get(&after[2..end]).map_or(&after[..=end], String::as_str));
        rest = &after[end + 1..];
    }
    out + rest
}

/// Substitutes variables in all strings of a value.
pub(crate) fn fill(value: &Value, variables: &Variables) -> Value {
    match value {
        Value::String(text) => Value::String(fill_text(text, variables)),
        Value::Array(values) => values.iter().map(|value| fill(value, variables)).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, value)| (fill_text(key, variables), fill(value, variables)))
            .collect::<Map<_, _>>()
            .into(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

/// A step of a path.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Key(String),
    At(usize),
    /// Every element.
    All,
    /// Every field of this name, at any depth.
    Deep(String),
}

/// Parses a path such as `$[0].a b[*]..c`.
pub(crate) fn path(text: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut rest = text.trim_start_matches('$');
    while !rest.is_empty() {
        if let Some(inner) = rest.strip_prefix('[') {
            let (place, after) = inner.split_once(']').expect("a bracket ends");
            steps.push(if place == "*" {
                Step::All
            } else {
                Step::At(place.parse().expect("a position"))
            });
            rest = after;
            continue;
        }
        let deep = rest.starts_with("..");
        let name = rest.trim_start_matches('.');
        let end = name.find(['.', '[']).unwrap_or(name.len());
        let key = name[..end].to_owned();
        steps.push(if deep { Step::Deep(key) } else { Step::Key(key) });
        rest = &name[end..];
    }
    steps
}

/// All values at a path.
pub(crate) fn find<'a>(value: &'a Value, steps: &[Step]) -> Vec<&'a Value> {
    let Some((first, rest)) = steps.split_first() else { return vec![value] };
    match (first, value) {
        (Step::Key(key), Value::Object(fields)) => {
            fields.get(key).map(|value| find(value, rest)).unwrap_or_default()
        }
        (Step::At(at), Value::Array(values)) => {
            values.get(*at).map(|value| find(value, rest)).unwrap_or_default()
        }
        (Step::All, Value::Array(values)) => {
            values.iter().flat_map(|value| find(value, rest)).collect()
        }
        (Step::Deep(key), Value::Object(fields)) => {
            let here = fields.get(key).map(|value| find(value, rest)).unwrap_or_default();
            here.into_iter().chain(fields.values().flat_map(|value| find(value, steps))).collect()
        }
        (Step::Deep(_), Value::Array(values)) => {
            values.iter().flat_map(|value| find(value, steps)).collect()
        }
        _ => Vec::new(),
    }
}

/// Abbreviates a value for a failure message.
pub(crate) fn short(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if text.chars().count() <= 300 {
        text
    } else {
        format!("{}… ({} bytes)", text.chars().take(300).collect::<String>(), text.len())
    }
}

/// Compares values. Masks name the parts that may differ.
pub(crate) struct Matcher<'a>(Vec<(Vec<Step>, &'a Value)>);

fn same(want: &Value, got: &Value) -> bool {
    match (want.as_f64(), got.as_f64()) {
        (Some(want), Some(got)) => (want - got).abs() < f64::EPSILON,
        _ => want == got,
    }
}

fn same_type(a: &Value, b: &Value) -> bool {
    std::mem::discriminant(a) == std::mem::discriminant(b)
}

fn is_kind(mask: &Value, value: &Value) -> bool {
    let fits = |expression: &str| {
        value
            .as_str()
            .is_some_and(|text| Regex::new(expression).expect("an expression").is_match(text))
    };
    match mask["kind"].as_str().expect("a kind") {
        "int" => {
            value.is_u64()
                || value.is_i64()
                || value.as_f64().is_some_and(|number| number.fract() == 0.0)
        }
        "number" => value.is_number(),
        "bool" => value.is_boolean(),
        "uuid" => fits("^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"),
        "time" => fits(r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$"),
        "regex" => fits(mask["regex"].as_str().expect("an expression")),
        "string" => value.is_string(),
        other => panic!("unknown kind of mask {other}"),
    }
}

impl<'a> Matcher<'a> {
    pub(crate) fn new(masks: &'a [Value]) -> Self {
        let in_body =
            masks.iter().filter(|mask| mask["at"] == "body" && mask.get("path").is_some());
        Self(in_body.map(|mask| (path(mask["path"].as_str().expect("a path")), mask)).collect())
    }

    fn masks(&self, at: &[Step]) -> Vec<&'a Value> {
        let fits = |pattern: &[Step]| {
            let same = |(pattern, at): (&Step, &Step)| {
                pattern == at || (*pattern == Step::All && matches!(at, Step::At(_)))
            };
            pattern.len() == at.len() && pattern.iter().zip(at).all(same)
        };
        self.0.iter().filter(|(pattern, _)| fits(pattern)).map(|(_, mask)| *mask).collect()
    }

    fn has(&self, at: &[Step], kind: &str) -> bool {
        self.masks(at).iter().any(|mask| mask["kind"] == kind)
    }

    /// Returns the differences, and the value in the order of the recording.
    pub(crate) fn compare(&self, want: &Value, got: &Value) -> (Vec<String>, Value) {
        self.at(want, got, &mut Vec::new())
    }

    fn at(&self, want: &Value, got: &Value, at: &mut Vec<Step>) -> (Vec<String>, Value) {
        let masks = self.masks(at);
        let is_own_value = matches!(at.last(), Some(Step::Key(key)) if may(key, May::Vary))
            && same_type(want, got);
        if want == "<any>" || is_own_value || masks.iter().any(|mask| mask["kind"] == "any") {
            return (Vec::new(), got.clone());
        }
        if let Some(mask) =
            masks.iter().find(|mask| mask["kind"] != "set" && mask["kind"] != "optional")
        {
            let fits = is_kind(mask, got) || want == got;
            let wrong =
                (!fits).then(|| format!("{at:?}: want {}, got {}", mask["kind"], short(got)));
            return (wrong.into_iter().collect(), got.clone());
        }
        match (want, got) {
            (Value::Object(want), Value::Object(got)) => self.objects(want, got, at),
            (Value::Array(want), Value::Array(got)) => self.lists(want, got, at),
            _ if same(want, got) => (Vec::new(), got.clone()),
            _ => (vec![format!("{at:?}: want {}, got {}", short(want), short(got))], got.clone()),
        }
    }

    fn objects(
        &self,
        want: &Map<String, Value>,
        got: &Map<String, Value>,
        at: &mut Vec<Step>,
    ) -> (Vec<String>, Value) {
        let (mut wrong, mut out) = (Vec::new(), got.clone());
        for (key, wanted) in want {
            at.push(Step::Key(key.clone()));
            if let Some(got) = got.get(key) {
                let (inner, ordered) = self.at(wanted, got, at);
                wrong.extend(inner);
                out.insert(key.clone(), ordered);
            } else if !self.has(at, "optional") && !may(key, May::Miss) {
                wrong.push(format!("{at:?}: missing, want {}", short(wanted)));
            }
            at.pop();
        }
        for (key, got) in got.iter().filter(|(key, _)| !want.contains_key(*key)) {
            at.push(Step::Key(key.clone()));
            if !self.has(at, "optional") && !may(key, May::Add) {
                wrong.push(format!("{at:?}: not expected, got {}", short(got)));
            }
            at.pop();
        }
        (wrong, out.into())
    }

    fn lists(&self, want: &[Value], got: &[Value], at: &mut Vec<Step>) -> (Vec<String>, Value) {
        if want.len() != got.len() {
            let wrong = format!(
                "{at:?}: want {} elements, got {}: {}",
                want.len(),
                got.len(),
                short(&got.into())
            );
            return (vec![wrong], got.into());
        }
        let any_order = self.has(at, "set");
        let mut left: Vec<&Value> = got.iter().collect();
        let (mut wrong, mut out) = (Vec::new(), Vec::new());
        for (number, wanted) in want.iter().enumerate() {
            at.push(Step::At(number));
            let tries = if any_order { left.len() } else { 1 };
            let compared = (0..tries).map(|place| (place, self.at(wanted, left[place], at)));
            let (place, (inner, ordered)) =
                compared.min_by_key(|(_, (wrong, _))| wrong.len()).expect("equally many");
            at.pop();
            left.remove(place);
            wrong.extend(inner);
            out.push(ordered);
        }
        (wrong, out.into())
    }
}
