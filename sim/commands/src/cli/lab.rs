//! The commands that `sim/lab` implements. Their arguments are declared here, so that a program without the lab still has their help.

mod audit;
mod overlay;
mod papers;

use uwasa_sim_search::swarm::{Bounds, Generated};

pub use self::audit::{AuditArgs, RulesArgs, Subject};
pub use self::overlay::OverlayArgs;
pub use self::papers::{PaperName, PapersArgs};
use super::{Console, Exit};
use crate::program::Program;

type Handler<A> = fn(&A, &Program, &mut Console) -> Exit;
pub(super) type Generator = fn(u64, &Bounds) -> Generated;

/// What the lab adds to the command line.
pub struct Lab {
    pub audit: Handler<AuditArgs>,
    pub overlay: Handler<OverlayArgs>,
    pub papers: Handler<PapersArgs>,
    /// Makes the scenario of a seed for plain `sim swarm`.
    pub generate_any: Generator,
    /// The same for `--servers`.
    pub generate_cluster: Generator,
    /// The same for `--datacenters`.
    pub generate_federation: Generator,
}
