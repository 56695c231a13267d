//! `figure = { name, at_most, at_least }`: bounds on any row of the table of figures.

use uwasa_sim_base::seconds;

use crate::Measure;
use crate::document::Value;
use crate::field::Field;
use crate::figures::{
    self, ALL_SIDES, ANY, Kind, Name, SIDE_MOSTLY_DETECTED, Subject, Unit, VERDICT,
};
use crate::problem::{Problems, closest};

/// The bounds are in the unit of the figure.
#[derive(Clone, Debug)]
pub struct FigureBound {
    pub name: Name,
    pub at_least: Option<f64>,
    pub at_most: Option<f64>,
}

impl FigureBound {
    pub fn admits(&self, value: f64) -> bool {
        self.at_least.is_none_or(|it| it <= value) && self.at_most.is_none_or(|it| value <= it)
    }
}

/// Reads the name and the bounds.
pub(super) fn read(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<FigureBound> {
    let mut table = field.table("a table such as { name = \"flaps\", at_most = 3 }", problems)?;
    let name = table.required("name", "name = \"flaps\"", problems);
    let bounds = ["at_least", "at_most"].map(|key| table.field(key));
    table.finish(&[("within", "write `at_most`")], problems);
    if bounds.iter().all(Option::is_none) {
        field.refuse("has no bound: add `at_most` or `at_least`", problems);
    }
    let name = read_name(&name?, problems)?;
    let [at_least, at_most] = bounds.map(|it| bound(&it?, name.metric.unit, problems));
    if at_most.is_some() && at_least > at_most {
        field.refuse("`at_least` is above `at_most`: swap them", problems);
    }
    Some(FigureBound { name, at_least, at_most })
}

fn read_name(field: &Field<'_>, problems: &mut Problems<'_>) -> Option<Name> {
    let text = field.string("the name of a figure", problems)?;
    let name = Name::parse(text).filter(|it| !it.metric.is(VERDICT));
    if name.is_none() {
        let (head, key) = text.split_at(text.rfind('.').map_or(0, |at| at + 1));
        let known = || figures::all().filter(|it| !it.is(VERDICT));
        let fits = |key: &&str| Name::parse(&format!("{head}{key}")).is_some();
        let advice = closest(key, known().map(|it| it.key).filter(fits)).map_or_else(
            || {
                let keys = Vec::from_iter(known().filter(|it| it.kind == Kind::Pool).map(|it| it.key));
                format!("write a name such as crash.t100, event.NAME.t95 or zone.NAME.dns_dead, or one of {}", keys.join(", "))
            },
            |key| format!("did you mean \"{head}{key}\"?"),
        );
        field.refuse(format!("\"{text}\" is no figure that can be expected: {advice}"), problems);
    }
    if let Some(advice) = name.as_ref().and_then(advice_on_subject) {
        field.refuse(format!("no run has the figure \"{text}\": {advice}"), problems);
        return None;
    }
    name
}

/// The valid forms, if the name has a kind of request or a side that cannot have this figure.
fn advice_on_subject(Name { subject, metric, .. }: &Name) -> Option<String> {
    let (word, name) = subject.words();
    let mut valid = if matches!(subject, Subject::Request(_)) {
        Vec::from_iter(Measure::ALL.iter().filter_map(|it| it.request()))
    } else if *metric == SIDE_MOSTLY_DETECTED {
        vec![ALL_SIDES]
    } else if matches!(subject, Subject::Side(_)) {
        // A split into more than four parts has no figures of single sides.
        vec![ALL_SIDES, "1", "2", "3", "4"]
    } else {
        return None;
    };
    valid.push(ANY);
    let forms = Vec::from_iter(valid.iter().map(|it| format!("{word}.{it}.{}", metric.key)));
    (!valid.contains(&name)).then(|| format!("write one of {}", forms.join(", ")))
}

fn bound(field: &Field<'_>, unit: Unit, problems: &mut Problems<'_>) -> Option<f64> {
    match unit {
        Unit::Seconds | Unit::Duration | Unit::Latency => field.duration(problems).map(seconds),
        Unit::Percent => field.share(problems).map(|ppm| f64::from(ppm) / 1e4),
        Unit::Share => field.share(problems).map(|ppm| f64::from(ppm) / 1e6),
        Unit::BytesPerSecond => field.size(problems).map(|bytes| bytes as f64),
        Unit::Count | Unit::Mean | Unit::PerSecond => {
            if let Value::Float(number @ 0.0..=f64::MAX) = field.item.value {
                return Some(number);
            }
            field.integer(0, 1 << 53, problems).map(|number| number as f64)
        }
    }
}
