//! The agent's configuration: flags and files, merged by Serf's rules. `uwasa-consul-config` has the format of the files.

pub mod address;
pub(crate) mod files;
mod flags;
mod hints;
mod load;
pub(crate) mod resolve;

pub(crate) use flags::flag_hints;
pub(crate) use hints::hints;
pub(crate) use load::{LoadError, Loaded, level, load, log_format};
pub(crate) use uwasa_agent_config::serf::{Config, changed, positive, summary};
pub use uwasa_driver::interface;
