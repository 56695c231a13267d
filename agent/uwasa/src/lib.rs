//! A gossip member for Tokio: membership, failure detection, tags, events and queries. It speaks the protocol of HashiCorp's Serf,
//! and runs the same code as Uwasa's `serf` and `consul` agents.
//!
//! ```
//! use uwasa::{Event, Node};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), uwasa::Error> {
//! let (one, mut events) = Node::builder("one").bind(([127, 0, 0, 1], 0)).start().await?;
//! let builder = Node::builder("two").bind(([127, 0, 0, 1], 0)).tag("role", "web");
//! let (two, _) = builder.seeds([one.addr()]).start().await?;
//!
//! while let Some(event) = events.next().await {
//!     if matches!(&event, Event::Joined(member) if member.tag("role") == Some("web")) {
//!         break;
//!     }
//! }
//! assert_eq!(one.members().len(), 2);
//! two.leave().await;
//! # Ok(())
//! # }
//! ```
//!
//! Start with [`Node::builder`]. Either read [`Events`] and call the [`Node`], or write an [`Application`], which the crate
//! `uwasa-test` can also simulate.
//!
//! Gossip is eventually consistent. During a partition each side declares the other failed, so it cannot elect a single owner.
//!
//! The member logs through `tracing`, with the targets `serf`, `memberlist` and `uwasa`, and reports to the `metrics` recorder if
//! there is one. It installs no signal handler.

mod app;
mod builder;
mod events;
mod host;
mod lock;
mod node;
mod reader;
mod seeds;
mod settings;
mod state;
mod watch;

pub use app::App;
pub use builder::{Builder, Profile};
pub use events::Events;
pub use node::{Node, Responses};
#[doc(inline)]
pub use uwasa_app::{Application, Context, Error, Event, Member, Query, Request, Response, Status};
pub use watch::MemberWatch;
