//! Namespaces, admin partitions and cluster peers. Only the default ones exist here, and a request for another must not act on them.

use super::Response;
use super::target::Params;
use crate::fields::Fields;

/// One way to address data outside the default scope.
struct Scope {
    parameter: &'static str,
    header: Option<&'static str>,
    field: &'static str,
    /// The name of the scope that exists, beside the empty one.
    own: &'static str,
    feature: &'static str,
}

const SCOPES: [Scope; 4] = [
    Scope {
        parameter: "ns",
        header: Some("X-Consul-Namespace"),
        field: "Namespace",
        own: "default",
        feature: "namespaces",
    },
    Scope {
        parameter: "partition",
        header: Some("X-Consul-Partition"),
        field: "Partition",
        own: "default",
        feature: "admin partitions",
    },
    Scope { parameter: "peer", header: None, field: "PeerName", own: "", feature: "cluster peers" },
    Scope {
        parameter: "sameness-group",
        header: None,
        field: "SamenessGroup",
        own: "",
        feature: "sameness groups",
    },
];

impl Scope {
    /// What is wrong with a value, if it names another scope.
    fn problem(&self, value: &str) -> Option<String> {
        let is_own = value.is_empty() || value == self.own;
        (!is_own)
            .then(|| format!("is {value:?}, but {} are not supported: leave it out", self.feature))
    }
}

/// Refuses query parameters that name another scope.
pub(super) fn check_params(params: &Params) -> Result<(), Response> {
    for scope in &SCOPES {
        let name = scope.parameter;
        if let Some(problem) = params.all(name).iter().find_map(|value| scope.problem(value)) {
            let text = format!("Bad request: Invalid query parameter: \"{name}\" {problem}");
            return Err(Response::text(400, text));
        }
    }
    Ok(())
}

/// The refusal of a request whose headers name another namespace or partition. `header` finds a header by its name in any case.
pub fn foreign_tenancy<'a>(header: impl Fn(&str) -> Option<&'a str>) -> Option<Response> {
    SCOPES.iter().find_map(|scope| {
        let name = scope.header?;
        let problem = scope.problem(header(name)?)?;
        Some(Response::text(400, format!("Bad request: Invalid header: \"{name}\" {problem}")))
    })
}

/// Takes the fields of an object that name a scope, and refuses any but the default one.
pub(super) fn default_tenancy(fields: &mut Fields) {
    for scope in &SCOPES {
        if let Some(problem) = scope.problem(&fields.text_or_empty(scope.field)) {
            fields.wrong(scope.field, &problem);
        }
    }
}
