//! The released module `shrink`.

use std::sync::atomic::AtomicBool;

use uwasa_sim_commands::search::shrink as current;
pub use uwasa_sim_commands::search::shrink::{Limits, ShrinkError, Step};

use super::capsule::Capsule;
use crate::whole::WHOLE;

pub fn shrink(
    capsule: &Capsule,
    limits: Limits,
    progress: &mut dyn FnMut(Step),
) -> Result<Capsule, ShrinkError> {
    shrink_until(capsule, limits, &AtomicBool::new(false), progress)
}

pub fn shrink_until(
    capsule: &Capsule,
    limits: Limits,
    stop: &AtomicBool,
    progress: &mut dyn FnMut(Step),
) -> Result<Capsule, ShrinkError> {
    current::shrink_until(&WHOLE, &capsule.to_current(), limits, stop, progress)
        .map(Capsule::from_current)
}
