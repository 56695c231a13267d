//! `regions`: their names, and which nodes are in each.

use super::document::Value;
use super::field::Field;
use super::problem::Problems;
use super::select::Names;
use crate::NodeSpec;

/// Most regions: the network keeps a link for every ordered pair.
const REGIONS_MAX: usize = 64;

/// `["eu", "us"]`, or tables that also say who lives there.
pub(super) fn read(
    field: Option<Field<'_>>,
    specs: &mut [NodeSpec],
    names: &Names,
    problems: &mut Problems<'_>,
) -> Vec<String> {
    let Some(field) = field else { return vec!["default".into()] };
    let mut regions = Vec::new();
    let mut fields = field.list("a list such as [\"eu\", \"us\"]", problems).unwrap_or_default();
    if fields.len() > REGIONS_MAX {
        field.refuse(
            format!("has {} regions: at most {REGIONS_MAX} are possible", fields.len()),
            problems,
        );
        fields.truncate(REGIONS_MAX);
    }
    // A count must not take a host that another region names.
    for item in fields.iter().filter_map(|it| it.item.get("nodes")) {
        names.note_names_in(item);
    }
    for one in fields {
        let index = u16::try_from(regions.len()).unwrap_or(u16::MAX);
        let name = if let Value::String(text) = &one.item.value {
            Some(text.clone())
        } else {
            region_table(&one, index, specs, names, problems)
        };
        let Some(name) = name else { continue };
        one.refuse_controls(&name, problems);
        if regions.contains(&name) {
            one.refuse(format!("region \"{name}\" is defined twice"), problems);
        } else {
            regions.push(name);
        }
    }
    if regions.is_empty() {
        field.refuse("names no region: leave it out for a single one", problems);
        regions.push("default".into());
    }
    regions
}

fn region_table(
    field: &Field<'_>,
    index: u16,
    specs: &mut [NodeSpec],
    names: &Names,
    problems: &mut Problems<'_>,
) -> Option<String> {
    let wanted = "a name or a table such as { name = \"eu\", nodes = [\"host1..host9\"] }";
    let mut table = field.table(wanted, problems)?;
    let name = table
        .required("name", "name = \"eu\"", problems)
        .and_then(|field| field.string("a name", problems));
    let nodes = table.field("nodes").and_then(|field| names.select(&field, problems));
    table.finish(&[], problems);
    for node in nodes.unwrap_or_default() {
        if let Some(spec) = specs.get_mut(node as usize) {
            spec.region = index;
        }
    }
    name.map(Into::into)
}

/// Index of a region by its name.
pub(super) fn region_index(
    field: &Field<'_>,
    regions: &[String],
    problems: &mut Problems<'_>,
) -> Option<u16> {
    let text = field.string("the name of a region", problems)?;
    let found = regions.iter().position(|name| name == text);
    if found.is_none() {
        field.refuse(
            format!("unknown region \"{text}\": the scenario has {}", regions.join(", ")),
            problems,
        );
    }
    found.and_then(|index| u16::try_from(index).ok())
}

/// Divides the nodes among the regions, in their order and as evenly as can be: nobody has said who lives where. The
/// first `servers` nodes go to the regions in turn.
pub(super) fn spread(specs: &mut [NodeSpec], regions: usize, servers: usize) {
    let mut free = vec![0_usize; regions];
    (0..specs.len()).for_each(|index| free[index * regions / specs.len()] += 1);
    for (index, spec) in specs.iter_mut().enumerate() {
        let first = if index < servers { index } else { 0 };
        let mut turn = (first..first + regions).map(|region| region % regions);
        let region = turn.find(|region| free[*region] > 0).unwrap_or(0);
        free[region] -= 1;
        spec.region = u16::try_from(region).unwrap_or(u16::MAX);
    }
}

pub(super) fn check(
    field: &Field<'_>,
    specs: &[NodeSpec],
    regions: &[String],
    problems: &mut Problems<'_>,
) {
    for (index, name) in regions.iter().enumerate() {
        if !specs.is_empty() && !specs.iter().any(|spec| usize::from(spec.region) == index) {
            field.refuse(
                format!(
                    "no node is in region \"{name}\": write regions = [{{ name = \"{name}\", nodes = [\"host1..host9\"] }}]"
                ),
                problems,
            );
        }
    }
}
