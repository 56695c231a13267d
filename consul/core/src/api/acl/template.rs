//! Reads of the built-in templates.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::shape::PolicyShape;
use super::write::{Invalid, check_template, find_template};
use crate::acl::{TEMPLATES, Template, TemplatedPolicy};
use crate::api::{Body, Error, Format};
use crate::store::AclRow;

/// The JSON schema of the variables.
const SCHEMA: &str = r#"{"type": "object", "properties": {"name": {"type": "string", "minLength": 1}}, "required": ["name"]}"#;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TemplateRead {
    All,
    Named(String),
    Preview(TemplatedPolicy),
}

fn shape(template: &Template) -> Value {
    json!({
        "TemplateName": template.name, "Schema": if template.needs_name { SCHEMA } else { "" },
        "Template": template.text("{{.Name}}"), "Description": template.description,
    })
}

pub(super) fn preview(link: &TemplatedPolicy) -> Value {
    let row = AclRow { object: link.synthetic(), create_index: 0, modify_index: 0 };
    json!(PolicyShape::new(&row, false))
}

impl TemplateRead {
    /// # Errors
    /// The template is unknown, or its variable is invalid.
    pub fn answer(&self, format: Format<'_>) -> Result<Body, Error> {
        let found: Result<Value, Invalid> = match self {
            Self::All => Ok(TEMPLATES.iter().map(|it| (it.name, shape(it))).collect()),
            Self::Named(name) => find_template(name).map(shape),
            Self::Preview(link) => check_template(link).map(|()| preview(link)),
        };
        found.map(|it| format.json(&it)).map_err(|why| Error::Invalid(why.to_string()))
    }
}
