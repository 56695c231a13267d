//! The discrete-event engine: hosts, network and disks in virtual time. It applies faults and emits facts.

pub(crate) mod clock;
pub(crate) mod digest;
pub(crate) mod fact;
pub mod net;
pub(crate) mod observer;
pub(crate) mod totals;
pub(crate) mod world;
