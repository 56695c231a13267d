//! When a driver frees old names and profiles. Every change of a member's tags makes a new profile, and every new member a name.
//!
//! Old profiles, and the names of reaped members, are freed whenever the names have grown by half plus 1,024, or fill their table.

use core::time::Duration;

use crate::base::time::Instant;
use crate::config::Config;
use crate::node::Node;
use crate::pool::Pool;
use crate::recording::Recorder;
use crate::why::Evidence;

/// So many old profiles or names are not worth a sweep.
const SPARE: usize = 1_024;

/// The schedule of the sweeps of a pool that serves one node.
#[derive(Debug)]
pub struct Sweeps {
    profiles: usize,
    names: usize,
    /// The pool takes no more names than this.
    names_max: usize,
    /// A full pool may have nothing to free until the next reap.
    not_before: Instant,
    reap_interval: Duration,
}

impl Sweeps {
    /// The schedule of an agent.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        Self {
            profiles: SPARE,
            names: SPARE,
            names_max: config.members_max.saturating_mul(2),
            not_before: Instant::ZERO,
            reap_interval: config.reap_interval,
        }
    }

    /// Sweeps the pool if that is due, under the conditions of [`Node::forget_old_profiles`]. Returns whether names were swept, in
    /// which case the caller must drop the ids that it holds of former members.
    pub fn run(
        &mut self,
        (node, pool): (&Node, &mut Pool),
        evidence: &mut Evidence,
        recorder: Option<&mut Recorder>,
        now: impl Fn() -> Instant,
    ) -> bool {
        let are_names_due =
            pool.names_len() >= self.names.min(self.names_max) && now() >= self.not_before;
        if are_names_due {
            forget_old_names(node, pool, evidence, recorder);
            self.names = pool.names_len() * 3 / 2 + SPARE;
            self.not_before = now() + self.reap_interval;
        }
        if pool.profiles_len() >= self.profiles {
            node.forget_old_profiles(pool);
            self.profiles = 2 * pool.profiles_len() + SPARE;
        }
        are_names_due
    }
}

/// Frees the names of former members, under the conditions of [`Node::forget_old_profiles`]. New members get their ids.
#[inline]
pub fn forget_old_names(
    node: &Node,
    pool: &mut Pool,
    evidence: &mut Evidence,
    mut recorder: Option<&mut Recorder>,
) {
    if let Some(recorder) = &mut recorder {
        recorder.end_frames(node, pool);
    }
    node.forget_old_names(pool);
    evidence.retain(&|id| pool.known_name(id).is_some());
    if let Some(recorder) = recorder {
        recorder.names_forgotten(node, pool);
    }
}
