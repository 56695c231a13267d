//! Query templates: `${…}` in the fields of `Service` is filled in from the name that was asked.

use thiserror::Error;

use super::pattern::{Pattern, PatternError};
use crate::entry::{PreparedQuery, QueryOptions};

/// Most interpolations in one template. Each may be as long as the name that is asked.
const INTERPOLATIONS_MAX: usize = 256;

/// Why a template is refused.
#[derive(Clone, PartialEq, Debug, Error)]
pub(crate) enum TemplateError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error(
        "Bad format {text:?} in Service.{field}: use ${{name.full}}, ${{name.prefix}}, ${{name.suffix}}, \
         ${{match(N)}} or ${{agent.segment}}, and $$ for a literal $"
    )]
    Interpolation { field: &'static str, text: String },
    #[error("Service has more than {INTERPOLATIONS_MAX} interpolations")]
    TooManyInterpolations,
}

#[derive(Clone, Copy)]
enum Variable {
    Full,
    Prefix,
    Suffix,
    Match(usize),
    Segment,
}

impl Variable {
    fn parse(text: &str) -> Option<Self> {
        Some(match text.trim() {
            "name.full" => Self::Full,
            "name.prefix" => Self::Prefix,
            "name.suffix" => Self::Suffix,
            "agent.segment" => Self::Segment,
            call => {
                let argument = call.strip_prefix("match")?.trim_start().strip_prefix('(')?;
                Self::Match(argument.strip_suffix(')')?.trim().parse().ok()?)
            }
        })
    }
}

/// Replaces each `${…}`, and `$$` by `$`; `None` if an interpolation is malformed.
fn interpolate<'v>(mut text: &str, mut value: impl FnMut(Variable) -> &'v str) -> Option<String> {
    let mut out = String::new();
    while let Some((before, after)) = text.split_once('$') {
        out.push_str(before);
        if let Some(inner) = after.strip_prefix('{') {
            let (variable, rest) = inner.split_once('}')?;
            out.push_str(value(Variable::parse(variable)?));
            text = rest;
        } else {
            out.push('$');
            text = after.strip_prefix('$').unwrap_or(after);
        }
    }
    out.push_str(text);
    Some(out)
}

/// Every string that is interpolated, with the name of its field.
fn strings<'a>(
    query: &'a mut PreparedQuery,
    options: &'a mut QueryOptions,
) -> impl Iterator<Item = (&'static str, &'a mut String)> {
    [("Service", &mut query.service), ("Near", &mut query.near)]
        .into_iter()
        .chain(query.datacenters.iter_mut().map(|text| ("Failover.Datacenters", text)))
        .chain(query.tags.iter_mut().map(|text| ("Tags", text)))
        .chain(query.node_meta.values_mut().map(|text| ("NodeMeta", text)))
        .chain(query.service_meta.values_mut().map(|text| ("ServiceMeta", text)))
        .chain(options.ignore_check_ids.iter_mut().map(|text| ("IgnoreCheckIDs", text)))
}

/// Checks that a template can be rendered for every name.
pub(crate) fn validate(query: &PreparedQuery, options: &QueryOptions) -> Result<(), TemplateError> {
    Pattern::new(&options.regexp)?;
    let mut count = 0;
    for (field, text) in strings(&mut query.clone(), &mut options.clone()) {
        let rendered = interpolate(text, |_| {
            count += 1;
            ""
        });
        rendered.ok_or_else(|| TemplateError::Interpolation { field, text: text.clone() })?;
    }
    if count > INTERPOLATIONS_MAX { Err(TemplateError::TooManyInterpolations) } else { Ok(()) }
}

/// Writes each `match(N)` with plain digits. Consul reads a leading 0 as octal, and refuses a sign or a huge number.
pub(super) fn respell_matches(query: &mut PreparedQuery, options: &mut QueryOptions) {
    for (_, text) in strings(query, options) {
        let respell = |part: &str| {
            let (variable, rest) = part.split_once('}')?;
            let Variable::Match(group) = Variable::parse(variable)? else { return None };
            Some(format!("match({})}}{rest}", group.min(u16::MAX.into())))
        };
        let unescaped = text.split("$$").map(|piece| {
            let parts = piece.split("${").enumerate();
            let parts = parts.map(|(at, part)| {
                respell(part).filter(|_| at > 0).unwrap_or_else(|| part.to_owned())
            });
            parts.collect::<Vec<_>>().join("${")
        });
        *text = unescaped.collect::<Vec<_>>().join("$$");
    }
}

/// Turns a template into the query for `name`.
pub(crate) fn render(
    query: &mut PreparedQuery,
    options: &mut QueryOptions,
    pattern: Option<&Pattern>,
    name: &str,
) {
    let prefix = query.name.clone();
    let groups = pattern.map(|pattern| pattern.groups(name)).unwrap_or_default();
    let value = |variable| match variable {
        Variable::Full => name,
        Variable::Prefix => prefix.as_str(),
        Variable::Suffix => name.get(prefix.len()..).unwrap_or_default(),
        Variable::Match(group) => groups.get(group).map_or("", String::as_str),
        // There is only the default network segment.
        Variable::Segment => "",
    };
    for (_, text) in strings(query, options) {
        if let Some(rendered) = interpolate(text, value) {
            *text = rendered;
        }
    }
    if options.remove_empty_tags {
        query.tags.retain(|tag| !tag.is_empty());
    }
}
