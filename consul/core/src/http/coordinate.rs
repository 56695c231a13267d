//! `/v1/coordinate/`: network coordinates.

use uwasa_core::coordinate::DIMENSIONS;

use super::body::{default_tenancy, unsupported};
use super::{Ask, Outcome, Response};
use crate::api::{Mutation, Query};
use crate::entry::Coordinate;
use crate::fields::Fields;

/// The coordinates of all nodes, or of one.
pub(super) fn list(ask: &Ask<'_>, node: Option<String>) -> Outcome {
    let segment = ask.params.get("segment").unwrap_or_default().to_owned();
    ask.read(Query::Coordinates { node, segment })
}

fn read(fields: &mut Fields) -> Coordinate {
    let number = |fields: &mut Fields, name: &str, value: Option<serde_json::Value>| {
        value.map_or(0.0, |value| {
            value.as_f64().unwrap_or_else(|| {
                fields.wrong(name, &format!("expected a number, got {value}"));
                0.0
            })
        })
    };
    let [error, adjustment, height] = ["Error", "Adjustment", "Height"].map(|name| {
        let value = fields.take(name);
        number(fields, name, value)
    });
    // One more is enough to see that there are too many.
    let vec = fields.list("vec").unwrap_or_default().into_iter().take(DIMENSIONS + 1);
    let vec = vec.map(|value| number(fields, "Vec", Some(value))).collect();
    Coordinate { vec, error, adjustment, height }
}

pub(super) fn update(ask: &mut Ask<'_>) -> Outcome {
    let (datacenter, node, coordinate) = ask.fields(false, |fields| {
        default_tenancy(fields);
        unsupported(fields, "Segment", "there are no network segments");
        (
            fields.text_or_empty("datacenter"),
            fields.text_or_empty("node"),
            fields.inner("coord", read),
        )
    })?;
    let known = coordinate.filter(|coordinate| coordinate.vec.len() == DIMENSIONS);
    let coordinate = known.ok_or_else(|| {
        Response::text(400, format!("incompatible coordinate: Vec needs {DIMENSIONS} numbers"))
    })?;
    ask.write_in(datacenter, Mutation::Coordinate(node, coordinate))
}
