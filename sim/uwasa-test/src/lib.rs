//! Runs an [`Application`](uwasa_app::Application) of the crate `uwasa` on every node of a deterministic simulation, from
//! `cargo test`. The nodes run the real gossip code, in virtual time.
//!
//! ```
//! use std::time::Duration;
//! use uwasa::{Application, Context, Event};
//! use uwasa_test::Simulation;
//!
//! /// Follows the live member with the lowest name.
//! #[derive(Default)]
//! struct Election {
//!     leader: String,
//! }
//!
//! impl Application for Election {
//!     fn on_event(&mut self, _: &Event, cx: &mut Context) {
//!         let first = cx.members().into_iter().find(|member| member.is_alive());
//!         self.leader = first.map_or_else(String::new, |member| member.name().into());
//!     }
//! }
//!
//! fn one_leader(cluster: &uwasa_test::Cluster<Election>) -> Result<(), String> {
//!     let leaders = cluster.nodes().filter(|(name, app)| app.leader == *name).count();
//!     if leaders == 1 { Ok(()) } else { Err(format!("{leaders} leaders")) }
//! }
//!
//! let scenario = r#"
//!     title = "A partition"
//!     nodes = 5
//!     start = "warm"
//!     duration = "3m"
//!     fault = [{ at = "10s", for = "1m", partition = "host1..host2" }]
//! "#;
//! let simulation = || Simulation::new(scenario, |_name| Election::default());
//!
//! simulation().eventually("one leader", Duration::from_secs(5), one_leader).run()?.assert_passed();
//!
//! // Gossip cannot guarantee it at all times.
//! let outcome = simulation().always("one leader", one_leader).run()?;
//! assert_eq!(outcome.violation().unwrap().text, "2 leaders");
//! # Ok::<(), uwasa_test::Error>(())
//! ```
//!
//! [`Simulation::swarm`] draws the faults at random, and shrinks a failure. Unoptimized, simulations are many times slower, so
//! add this to your `Cargo.toml`:
//!
//! ```toml
//! [profile.dev.package]
//! uwasa-core.opt-level = 2
//! uwasa-sim-engine.opt-level = 1
//! weezl.opt-level = 2
//! aes.opt-level = 2
//! polyval.opt-level = 2
//! ```

mod arrivals;
mod calls;
mod cluster;
mod design;
mod guest;
mod invariants;
mod journal;
mod members;
mod outcome;
mod plan;
mod runner;
mod simulation;

pub use cluster::Cluster;
pub use outcome::{Error, Outcome, Violation};
pub use simulation::Simulation;
