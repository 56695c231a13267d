//! Names of nodes for pictures: short, and still distinct.

use std::collections::BTreeMap;

use crate::story::short;

/// The most characters of a short name, apart from the number that tells equal ones apart.
const LENGTH_MAX: usize = 20;
const SEPARATORS: [char; 3] = ['-', '.', '_'];

/// The names with the long ones shortened; `None` if none is long.
///
/// A long name keeps its first word, and the words in which it differs from the names that look like it. For example,
/// `ingester-zone-a-production-7` becomes `ingester…a…7` beside `ingester-zone-b-production-8`.
pub fn short_names(names: &[&str]) -> Option<Vec<String>> {
    let mut alike: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, name) in names.iter().enumerate().filter(|it| it.1.chars().count() > LENGTH_MAX) {
        let words = Vec::from_iter(name.split(SEPARATORS));
        alike.entry((words[0], words.len())).or_default().push((index, words));
    }
    if alike.is_empty() {
        return None;
    }
    let mut labels = Vec::from_iter(names.iter().map(|it| without_middle(it)));
    for ((_, length), group) in alike.iter().filter(|(_, group)| group.len() > 1) {
        let differs = |at: &usize| group.iter().any(|it| it.1[*at] != group[0].1[*at]);
        let kept = Vec::from_iter([0].into_iter().chain((1..*length).filter(differs)));
        let end = if kept.last() == Some(&(length - 1)) { "" } else { "…" };
        for (index, words) in group {
            let words = Vec::from_iter(kept.iter().map(|at| words[*at]));
            labels[*index] = without_middle(&(words.join("…") + end));
        }
    }
    let mut uses: BTreeMap<String, usize> = BTreeMap::new();
    labels.iter().for_each(|it| *uses.entry(it.clone()).or_default() += 1);
    for (number, (label, name)) in (1..).zip(labels.iter_mut().zip(names)) {
        if uses[label] > 1 && label != name {
            *label += &format!("#{number}");
        }
    }
    Some(labels)
}

fn without_middle(text: &str) -> String {
    let length = text.chars().count();
    if length <= LENGTH_MAX {
        return short(text, LENGTH_MAX);
    }
    let end = String::from_iter(text.chars().skip(length - LENGTH_MAX / 2));
    short(text, LENGTH_MAX / 2 - 1) + &short(&end, LENGTH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_keep_what_tells_them_apart() {
        assert_eq!(short_names(&["host1", "host2"]), None);
        let (names, labels): (Vec<_>, Vec<_>) = [
            ("ingester-zone-a-production-eu-west-1", "ingester…a…1"),
            ("ingester-zone-a-production-eu-west-2", "ingester…a…2"),
            ("ingester-zone-b-production-eu-west-1", "ingester…b…1"),
            ("consul-server-0.consul.svc.cluster.local", "consul…0…"),
            ("consul-server-1.consul.svc.cluster.local", "consul…1…"),
            ("the-only-one-of-its-kind", "the-only-…f-its-kind"),
            ("aaaaaaaaaaaa1bbbbbbbbbbbb", "aaaaaaaaa…bbbbbbbbbb#7"),
            ("aaaaaaaaaaaa2bbbbbbbbbbbb", "aaaaaaaaa…bbbbbbbbbb#8"),
            ("web1", "web1"),
        ]
        .into_iter()
        .unzip();
        assert_eq!(short_names(&names).expect("long names"), labels);
    }
}
