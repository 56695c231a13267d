//! The name that a misspelt one was most likely meant to be.

/// The nearest of `known`, if one is close: two slips at most, and more right than wrong.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let slips_max = (name.chars().count() / 2).min(2);
    let slips = |known: &str| strsim::osa_distance(&name.to_lowercase(), &known.to_lowercase());
    let near = known.iter().map(|&known| (slips(known), known));
    near.filter(|(slips, _)| *slips <= slips_max).min().map(|(_, known)| known)
}
