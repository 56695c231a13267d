//! Shortens the labels of a chart's rows and curves so that they still differ.

use std::collections::BTreeMap;

use uwasa_sim_scenario::named;

use crate::canvas::Face;

/// How many characters before the first difference stay, as in `…t-2a`.
const CONTEXT: usize = 3;

/// The labels within `room`. One such as `eu-west-1a: writes` keeps something of both parts, and equal ones are numbered.
pub(super) fn fitted(face: &Face, labels: &[&str], size: f64, room: f64) -> Vec<String> {
    if labels.iter().all(|it| face.width(it, size) <= room) {
        return numbered(face, labels.iter().map(|it| (*it).to_owned()).collect(), size, room);
    }
    let parts = labels.iter().map(|it| it.split_once(": ").unwrap_or(("", it)));
    let (owners, topics): (Vec<_>, Vec<_>) = parts.unzip();
    let widest = |all: &[&str]| all.iter().map(|it| face.width(it, size)).fold(0.0, f64::max);
    let both = room - face.width(": ", size);
    let owners_room = widest(&owners).min((both - widest(&topics)).max(both / 2.0));
    let topics_room = if owners_room > 0.0 { both - owners_room } else { room };
    let owners = apart(face, &owners, size, owners_room);
    let joined = owners.into_iter().zip(apart(face, &topics, size, topics_room));
    let joined = joined
        .map(|(owner, topic)| if owner.is_empty() { topic } else { format!("{owner}: {topic}") });
    numbered(face, joined.collect(), size, room)
}

/// Cuts each text at its end. Different texts that would then look alike lose their common start instead.
fn apart(face: &Face, texts: &[&str], size: f64, room: f64) -> Vec<String> {
    let cut = Vec::from_iter(texts.iter().map(|it| face.fit(it, size, room)));
    let shorten = |(text, own): (&&str, &String)| {
        let alike = texts.iter().zip(&cut).filter(|(other, it)| *it == own && *other != text);
        let Some(common) = alike.map(|(other, _)| shared(text, other)).max() else {
            return own.clone();
        };
        let from = |start: usize| tail(text, start);
        let whole = (1..=common).map(from).find(|it| face.width(it, size) <= room);
        whole.unwrap_or_else(|| face.fit(&from(common.saturating_sub(CONTEXT)), size, room))
    };
    texts.iter().zip(&cut).map(shorten).collect()
}

/// One of `all` as the name of a curve. It loses its start instead of its end if another would otherwise look the same.
pub(crate) fn curve_name<'a>(name: &str, all: impl Iterator<Item = &'a str>) -> String {
    let cut = named(name);
    if cut == name {
        return cut;
    }
    let alike = all.filter(|it| *it != name && named(it) == cut);
    let Some(common) = alike.map(|it| shared(name, it)).max() else { return cut };
    let whole = (1..=common).map(|start| tail(name, start)).find(|it| named(it) == *it);
    whole.unwrap_or_else(|| named(&tail(name, common.saturating_sub(CONTEXT))))
}

/// How many characters two texts have in common at their start.
fn shared(one: &str, other: &str) -> usize {
    one.chars().zip(other.chars()).take_while(|(one, two)| one == two).count()
}

fn tail(text: &str, start: usize) -> String {
    format!("…{}", String::from_iter(text.chars().skip(start)))
}

fn numbered(face: &Face, labels: Vec<String>, size: f64, room: f64) -> Vec<String> {
    let mut seen = BTreeMap::new();
    let number = |label: &String| {
        if labels.iter().filter(|it| *it == label).count() == 1 {
            return label.clone();
        }
        let nth = seen.entry(label.clone()).and_modify(|it| *it += 1).or_insert(1);
        let suffix = format!(" #{nth}");
        face.fit(label, size, room - face.width(&suffix, size)) + &suffix
    };
    labels.iter().map(number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fit(labels: &[&str], room: f64) -> Vec<String> {
        let face = Face::load().expect("the font is embedded");
        let all = fitted(&face, labels, 19.0, room);
        assert!(all.iter().all(|it| face.width(it, 19.0) <= room), "{all:?}");
        all
    }

    #[test]
    fn names_that_differ_in_their_last_letter_keep_it() {
        let labels = ["ap-southeast-2a: writes", "ap-southeast-2b: writes"];
        assert_eq!(fit(&labels, 300.0), labels);
        let narrow = fit(&labels, 150.0);
        assert!(
            narrow[0].ends_with("2a: writes") && narrow[1].ends_with("2b: writes"),
            "{narrow:?}"
        );
    }

    #[test]
    fn curves_with_a_long_common_start_keep_what_differs() {
        for end in ["", ".consul-server.platform.svc.cluster.local"] {
            let all = [0, 1].map(|it| format!("prod-eu-west-1-platform-consul-server-{it}{end}"));
            let [one, other] =
                [0, 1].map(|it| curve_name(&all[it], all.iter().map(String::as_str)));
            assert!(one.contains("er-0") && other.contains("er-1"), "{one} {other}");
        }
        assert_eq!(curve_name("host1", ["host1", "host2"].into_iter()), "host1");
    }

    #[test]
    fn no_two_rows_share_a_label_at_any_width() {
        let labels = [
            "consul-server-0.consul.svc.cluster.local",
            "consul-server-1.consul.svc.cluster.local",
            "ap-southeast-2a: DNS gave a dead host",
            "ap-southeast-2a: DNS gave a cut-off host",
            "ap-southeast-2b: DNS gave a dead host",
            "twin",
            "twin",
        ];
        for room in [90.0, 134.0, 200.0, 336.0, 900.0] {
            let all = fit(&labels, room);
            assert!(
                all.iter().all(|it| all.iter().filter(|other| it == *other).count() == 1),
                "{all:?}"
            );
        }
    }
}
