//! `?filter=`: expressions over the fields of a response, such as `Service == web and "v2" in Tags`.

mod cost;
mod parse;
mod row;
pub mod schema;
mod selector;

use serde_json::Value;

pub(crate) use cost::Budget;
use cost::{Pattern, TooCostly};
use row::Leaf;
pub(crate) use row::{Fields, Fits, any_row, fields};
use schema::Kind;

/// A parsed filter, validated against a response's schema.
#[derive(Debug)]
pub struct Filter(Option<Expr>);

/// A node of the expression tree.
#[derive(Debug)]
enum Expr {
    Or(Vec<Self>),
    And(Vec<Self>),
    Not(Box<Self>),
    /// In a list, one element must pass the test, or with `negated` fail it.
    Match {
        path: Path,
        test: Test,
        negated: bool,
    },
}

/// The path of a field.
#[derive(Debug)]
struct Path {
    names: Vec<String>,
    /// It leads through no map, so a field that the answer leaves out has the empty value of its kind.
    has_default: bool,
    /// If it leads into the elements of a list: how many of the names lead to that list.
    list: Option<usize>,
}

/// A condition on a field.
#[derive(Debug)]
enum Test {
    Is(Literal),
    Contains(String),
    Empty,
    Matches(Pattern),
}

/// A literal, converted to the field's type.
#[derive(Debug)]
enum Literal {
    Text(String),
    Number(f64),
    Bool(bool),
}

impl Filter {
    /// Parses a filter for responses with this schema. An empty string matches everything.
    ///
    /// # Errors
    /// A message about the syntax error, or the selector or value that does not fit the schema.
    pub fn parse(text: &str, kind: &Kind) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self(None));
        }
        let expr = parse::parse(text, kind);
        expr.map(|expr| Self(Some(expr)))
            .map_err(|error| format!("Failed to create boolean expression evaluator: {error}"))
    }

    /// Whether the filter is empty, and so matches everything.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Whether an element of the response matches.
    #[must_use]
    pub fn passes(&self, element: &Value) -> bool {
        self.passes_within(element, &mut Budget::unlimited()).unwrap_or(false)
    }

    /// [`Self::passes`] for one of the elements of an answer, which share a budget.
    pub(crate) fn passes_within(
        &self,
        element: &Value,
        budget: &mut Budget,
    ) -> Result<bool, TooCostly> {
        budget.grant(element);
        self.test(element, budget)
    }

    /// The same for a typed row, without adding the steps for its size to the budget.
    pub(crate) fn test(
        &self,
        element: &dyn Fields,
        budget: &mut Budget,
    ) -> Result<bool, TooCostly> {
        let Some(expr) = &self.0 else { return Ok(true) };
        let holds = expr.holds(element, budget);
        budget.check().map(|()| holds)
    }
}

impl Expr {
    fn holds(&self, element: &dyn Fields, budget: &mut Budget) -> bool {
        match self {
            Self::Or(parts) => parts.iter().any(|part| part.holds(element, budget)),
            Self::And(parts) => parts.iter().all(|part| part.holds(element, budget)),
            Self::Not(inner) => !inner.holds(element, budget),
            Self::Match { path, test, negated } => {
                budget.spend(1)
                    && !path.enters_empty_list(element)
                    && element.any(&path.names, &mut |value| match value {
                        Some(value) => {
                            budget.spend(test.cost(value)) && test.holds(value) != *negated
                        }
                        None => {
                            budget.spend(1)
                                && (path.has_default && test.holds(Leaf::Null)) != *negated
                        }
                    })
            }
        }
    }
}

impl Path {
    /// A list that is `null` or left out must not pass for one element whose fields are left out.
    fn enters_empty_list(&self, element: &dyn Fields) -> bool {
        self.list.is_some_and(|end| {
            !element
                .any(&self.names[..end], &mut |list| list.is_some_and(|it| !Test::Empty.holds(it)))
        })
    }
}

impl Test {
    /// Most steps that [`Self::holds`] takes.
    fn cost(&self, value: Leaf<'_>) -> usize {
        1 + match (self, value) {
            (Self::Matches(pattern), Leaf::Text(text)) => pattern.cost(text),
            (Self::Contains(_), Leaf::Text(text)) => text.len() / 16,
            (Self::Contains(_), Leaf::Words(words)) => words.len(),
            (Self::Contains(_), Leaf::Values(values)) => values.len(),
            _ => 0,
        }
    }

    /// A value of another type counts as the empty one.
    fn holds(&self, value: Leaf<'_>) -> bool {
        let text = if let Leaf::Text(text) = value { text } else { "" };
        match self {
            Self::Is(Literal::Text(wanted)) => text == wanted,
            Self::Is(Literal::Number(wanted)) => {
                *wanted == if let Leaf::Number(number) = value { number } else { 0.0 }
            }
            Self::Is(Literal::Bool(wanted)) => matches!(value, Leaf::Bool(true)) == *wanted,
            Self::Contains(wanted) => match value {
                Leaf::Words(words) => words.contains(wanted),
                Leaf::Values(values) => values.iter().any(|it| it.as_str() == Some(wanted)),
                Leaf::Texts(map) => map.contains_key(wanted),
                Leaf::Object(map) => map.contains_key(wanted),
                Leaf::Text(text) => text.contains(wanted),
                Leaf::Null | Leaf::Bool(_) | Leaf::Number(_) | Leaf::Rows(_) => false,
            },
            Self::Empty => match value {
                Leaf::Words(words) => words.is_empty(),
                Leaf::Values(values) => values.is_empty(),
                Leaf::Texts(map) => map.is_empty(),
                Leaf::Object(map) => map.is_empty(),
                Leaf::Rows(count) => count == 0,
                Leaf::Null => true,
                Leaf::Bool(_) | Leaf::Number(_) | Leaf::Text(_) => false,
            },
            Self::Matches(pattern) => pattern.is_match(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn passes(text: &str) -> bool {
        let element = json!({
            "ID": "web-1", "Service": "web", "Tags": ["v1", "blue"], "Meta": {"rack": "r1"}, "Port": 80,
            "Weights": {"Passing": 1, "Warning": 2}, "EnableTagOverride": false, "Address": "",
        });
        Filter::parse(text, &schema::AGENT_SERVICE).unwrap().passes(&element)
    }

    #[test]
    fn expressions_bind_as_documented() {
        for (text, expected) in [
            ("", true),
            ("Service == web", true),
            ("Service != web", false),
            ("Service == zz or Service == web and Port == 9", false),
            ("(Service == zz or Service == web) and Port == 80", true),
            ("not v2 in Tags", true),
            ("not Service == web or Port == 80", true),
            ("\"v1\" in Tags", true),
            ("`v1` not in Tags", false),
            ("Tags contains \"blue\"", true),
            ("Tags not contains blue", false),
            ("Tags is not empty", true),
            ("Meta is empty", false),
            ("Meta.rack == r1 and Weights.Warning == 2", true),
            ("Meta.none == \"\"", false),
            ("Meta.none != x", true),
            ("rack in Meta", true),
            ("Address == \"\"", true),
            ("Service matches \"^w\"", true),
            ("Service not matches \"^.$\"", true),
            ("EnableTagOverride == false", true),
            ("Kind == \"\" and Connect.Native == false and Proxy.LocalServicePort == 0", true),
            ("Kind != \"\" or TaggedAddresses is not empty", false),
            ("TaggedAddresses.lan.Port == 0", false),
            ("Meta[\"rack\"] == r1 and r1 in Meta[`rack`]", true),
            ("Meta[\"ra.ck\"] == r1", false),
            (r#"ID matches "b-\\d" and ID matches "b-\d" and ID matches `b-\d`"#, true),
            ("notable == 1 or Port == 80", false),
        ] {
            if text.starts_with("notable") {
                assert!(Filter::parse(text, &schema::AGENT_SERVICE).is_err());
            } else {
                assert_eq!(passes(text), expected, "{text}");
            }
        }
    }

    /// The expected rows are those of Consul 1.8.7.
    #[test]
    fn a_negative_operator_applies_to_each_element_of_a_list() {
        let good = json!({"Status": "passing", "ServiceTags": ["x"]});
        let bad = json!({"Status": "critical", "ServiceTags": []});
        let rows = [json!([good]), json!([good, bad]), json!([]), Value::Null];
        for (text, expected) in [
            ("Checks.Status != passing", [false, true, false, false]),
            ("not Checks.Status != passing", [true, false, true, true]),
            ("not Checks.Status == passing", [false, false, true, true]),
            ("Checks.Status not matches `^p`", [false, true, false, false]),
            ("Checks.Status not contains p", [false, true, false, false]),
            ("x not in Checks.ServiceTags", [false, true, false, false]),
            ("Checks.ServiceTags is not empty", [true, true, false, false]),
            ("Checks is not empty", [true, true, false, false]),
            ("Checks.Notes == ``", [true, true, false, false]),
            ("Service.Proxy.Upstreams.Datacenter != x", [false; 4]),
            ("Service.TaggedAddresses.lan.Port != 0 and x not in Service.Meta.a", [true; 4]),
        ] {
            let filter = Filter::parse(text, &schema::HEALTH).unwrap();
            let found = rows.each_ref().map(|checks| filter.passes(&json!({"Checks": checks})));
            assert_eq!(found, expected, "{text}");
        }
    }

    #[test]
    fn what_fits_no_field_is_refused() {
        let error = |text| Filter::parse(text, &schema::AGENT_SERVICE).unwrap_err();
        for (text, told) in [
            ("Bogus == x", "Selector \"Bogus\" is not valid"),
            ("Port == x", "Failed to coerce value \"x\" for selector \"Port\""),
            ("ID is empty", "Invalid match operator \"Is Empty\" for selector \"ID\""),
            ("Service matches \"(\"", "Failed to compile regular expression \"(\""),
            ("`t` == Service", "a value"),
            ("Service ==", "ends"),
            ("Service == web)", "\")\""),
            ("Service == web Port", "\"Port\""),
        ] {
            assert!(error(text).contains(told), "{text}: {}", error(text));
        }
        let deep = format!("{}Port == 1{}", "(".repeat(1_000), ")".repeat(1_000));
        assert!(error(&deep).contains("deep"));
    }

    #[test]
    fn a_long_chain_of_conditions_needs_no_deep_stack() {
        for (operator, expected) in [("or", true), ("and", false)] {
            let text = format!("{}Port == 80", format!("Port == 1 {operator} ").repeat(100_000));
            assert_eq!(passes(&text), expected);
        }
    }

    #[test]
    fn regular_expressions_are_bounded_in_number_and_in_work() {
        let parse = |text: &str| Filter::parse(text, &schema::CHECK);
        let many = vec!["Output matches a"; 65].join(" or ");
        assert!(parse(&many).unwrap_err().contains("more than 64 regular expressions"));
        let check = json!({"Output": "a".repeat(100_000)});
        let passes = |text| parse(text).unwrap().passes_within(&check, &mut Budget::default());
        assert_eq!(passes("Output matches `^a+$`"), Ok(true));
        assert_eq!(passes("Output matches `(a?){1000}b`"), Err(TooCostly));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn no_text_panics(text in "(Service|Port|Tags|not|in|is|empty|and|or|==|!=|\\(|\\)|\"|`|contains|matches| |x){0,12}") {
            if let Ok(filter) = Filter::parse(&text, &schema::AGENT_SERVICE) {
                let _ = filter.passes(&json!({"Service": "x", "Port": 1, "Tags": []}));
            }
        }
    }
}
