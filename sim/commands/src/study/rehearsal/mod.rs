//! `sim rehearse`: a fixed list of incidents on one cluster, and the table of what its users would see.

mod cell;
mod cluster;
mod csv;
mod incidents;
mod page;
mod questions;
mod table;
mod zones;

pub(crate) use cluster::{Cluster, Column};
pub(crate) use incidents::{Incident, all as incidents, is_incident_file};
pub(crate) use table::{Line, Rehearsal, Row, Seen};

/// The directory in the report that has the scenarios of the incidents.
pub(crate) const INCIDENTS: &str = "incidents";
