//! The commands of the lab. `sim/commands/src/cli/lab/` declares their arguments.

mod audit;
mod overlay;
mod papers;

use uwasa_sim_commands::cli::lab::Lab;

use crate::generate::{generate_any, generate_cluster, generate_federation};

/// What the program `sim` hands to the command line.
pub static LAB: Lab = Lab {
    audit: audit::audit,
    overlay: overlay::overlay,
    papers: papers::papers,
    generate_any,
    generate_cluster,
    generate_federation,
};
