//! Each seed draws its own phases and victims for the faults with a random `cycle`, unless the file has `draw_per_seed = false`.
//!
//! The parser expands a `cycle` into one fault for each phase, and validates the rest of the file against them. A seed therefore
//! gets its own faults by parsing the file again with another key for the RNG.

use std::borrow::Cow;
use std::cell::Cell;
use std::sync::Arc;

use uwasa_core::config::Config;
use uwasa_core::rng::Rng;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::{Scenario, Source, Spec};

pub(crate) const KEY: &str = "draw_per_seed";
/// How often a seed draws before it falls back to the shared draw, which is known to be valid.
const ATTEMPTS_MAX: u64 = 100;

/// One attempt of one seed to draw its faults.
#[derive(Clone, Copy)]
pub(crate) struct Attempt {
    seed: u64,
    number: u64,
}

/// The source of randomness while one gossip pool is parsed.
#[derive(Default)]
pub(crate) struct Chance {
    /// All zeros for the draw that seeds share.
    key: [u8; 32],
    /// A hash of the distributions that were sampled; `None`: nothing was left to chance.
    sampled: Cell<Option<u64>>,
}

impl Chance {
    /// `pool` keeps the draws of different datacenters apart.
    pub(crate) fn new(attempt: Option<Attempt>, pool: &str) -> Self {
        let Some(Attempt { seed, number }) = attempt else { return Self::default() };
        let words = [seed, number, xxh3_64(pool.as_bytes()), 1];
        let key = std::array::from_fn(|at| words[at / 8].to_le_bytes()[at % 8]);
        Self { key, sampled: Cell::new(None) }
    }

    pub(crate) fn stream(&self, stream: u64) -> Rng {
        Rng::from_seed_stream(self.key, stream)
    }

    /// Records that the distribution with this description was sampled.
    pub(crate) fn record(&self, distribution: &str) {
        let before = self.sampled.get().unwrap_or(0);
        self.sampled.set(Some(xxh3_64_with_seed(distribution.as_bytes(), before)));
    }

    /// Marks a parsed pool. If each seed draws, the distributions are part of its hash, because one sample does not identify them.
    pub(crate) fn mark(&self, pool: &mut Scenario, is_per_seed: bool, source: Source<'_>) {
        if let Some(sampled) = self.sampled.get().filter(|_| is_per_seed) {
            pool.config_hash ^= sampled;
            pool.draws = Draws::PerSeed(Arc::new((source.text.into(), source.sets.into())));
        }
    }
}

/// What the faults of a pool leave to chance.
#[derive(Clone, Debug, Default)]
pub enum Draws {
    /// All seeds have the same faults.
    #[default]
    Nothing,
    /// The faults are a sample that no seed runs. Holds the text of the file and the `--set` values.
    PerSeed(Arc<(String, Vec<String>)>),
    /// The faults are those of one seed. The note says why they are not its first draw.
    Drawn { note: Option<String> },
}

impl Spec {
    /// The scenario with the faults that this seed draws. They depend on the seed and the `[[fault]]` blocks, not on the settings.
    ///
    /// A draw can contradict the file, for example by crashing the host that has to send an event. The seed then draws again.
    #[must_use]
    pub fn for_seed(&self, seed: u64) -> Cow<'_, Self> {
        let origin = self.pools().find_map(|it| match &it.draws {
            Draws::PerSeed(origin) => Some(origin),
            Draws::Nothing | Draws::Drawn { .. } => None,
        });
        let Some((text, sets)) = origin.map(|it| &**it) else { return Cow::Borrowed(self) };
        let source = Source { text, file: &self.root().file, sets };
        let mut conflict = None;
        let drawn = (0..ATTEMPTS_MAX).find_map(|number| {
            let read = Self::read_drawn(source, Some(Attempt { seed, number }), false);
            read.map_err(|it| conflict = conflict.take().or(it.first())).ok()
        });
        let outcome = if drawn.is_some() {
            "the seed drew its faults again, because its first draw"
        } else {
            "the seed has the faults that all seeds would share, because each of its own draws"
        };
        let mut note = conflict.map(|it| format!("{outcome} contradicted the scenario: {it}"));
        let mut spec = self.clone();
        let mut pools = drawn.into_iter().flat_map(|it| it.datacenters.into_iter().chain(it.wan));
        for pool in spec.datacenters.iter_mut().chain(&mut spec.wan) {
            let drawn = pools.next();
            if pool.draws_per_seed() {
                drawn.into_iter().for_each(|it| pool.take_faults(it));
                pool.draws = Draws::Drawn { note: note.take() };
            }
        }
        Cow::Owned(spec)
    }

    /// Whether [`Self::for_seed`] must be called before the scenario can run.
    #[must_use]
    pub fn draws_per_seed(&self) -> bool {
        self.pools().any(Scenario::draws_per_seed)
    }
}

impl Scenario {
    /// Whether each seed has faults of its own, so that those in `faults` are only an example.
    #[must_use]
    pub const fn draws_per_seed(&self) -> bool {
        matches!(self.draws, Draws::PerSeed(_))
    }

    /// Whether its faults are those that one seed has drawn for itself.
    #[must_use]
    pub const fn is_drawn(&self) -> bool {
        matches!(self.draws, Draws::Drawn { .. })
    }

    /// Why the faults of this seed are not the first that it drew.
    #[must_use]
    pub fn draw_note(&self) -> Option<&str> {
        if let Draws::Drawn { note } = &self.draws { note.as_deref() } else { None }
    }

    /// Takes all that depends on the faults. The rest stays, because callers change the rules and the name after parsing.
    fn take_faults(&mut self, drawn: Self) {
        if drawn.config.snapshot && !self.config.snapshot {
            // Only this draw has a restart that needs the snapshot.
            let rules = *self.config.rules();
            self.config = Config::clone(&drawn.config).with_rules(rules).into();
        }
        (self.servers, self.faults, self.expects) = (drawn.servers, drawn.faults, drawn.expects);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSES: &str = "fault = [{ at = '1s', pause = '*', cycle = { on = { low = '1s', high = '3s' }, off = '2s', pick = 1 } }]";

    fn spec(rest: &str) -> Spec {
        Spec::of(&format!("title = 't'\nnodes = 6\nduration = '60s'\n{rest}"))
    }

    fn faults(spec: &Spec, seed: u64) -> Vec<String> {
        let of_pool = |it: &Scenario| {
            format!("{:?} {:?}", it.faults, it.servers().map(|servers| &servers.actions))
        };
        spec.for_seed(seed).pools().map(of_pool).collect()
    }

    #[test]
    fn each_seed_draws_its_own_faults_unless_the_key_is_false() {
        let hangs = "servers = 3\nfault = [{ at = '1s', hang_disk = 'host1..host3', cycle = { on = '1s', off = '1s', pick = 1 } }]";
        let halves = "fault = [{ at = '1s', partition = [0.5, 0.5], cycle = { on = '1s', off = '1s', shuffle = true } }]";
        for rest in [PAUSES, hangs, halves] {
            let (shared, own) = (spec(&format!("{KEY} = false\n{rest}")), spec(rest));
            assert_eq!(faults(&shared, 1), faults(&shared, 2));
            assert_ne!(faults(&own, 1), faults(&own, 2));
            assert_eq!(faults(&own, 1), faults(&own, 1));
            assert_ne!(own.root().config_hash, shared.root().config_hash);
            assert_eq!(own.root().config_hash, own.for_seed(7).root().config_hash);
        }
    }

    #[test]
    fn a_cycle_that_draws_nothing_keeps_its_hash() {
        for cycle in ["", ", each = true", ", pick = 6"] {
            let rest = format!(
                "fault = [{{ at = '1s', crash = '*', cycle = {{ on = '1s', off = '2s'{cycle} }} }}]"
            );
            let (shared, own) = (spec(&format!("{KEY} = false\n{rest}")), spec(&rest));
            assert_eq!(own.root().config_hash, shared.root().config_hash, "{cycle}");
        }
    }

    #[test]
    fn a_seed_draws_the_same_faults_under_other_rules_and_settings() {
        let own = spec(&format!("{KEY} = true\ncompare_with_serf = true\n{PAUSES}"));
        let serf = own.with_serf_rules().expect("the file asks for it");
        let slower = spec(&format!("{KEY} = true\nconfig.probe_interval = '5s'\n{PAUSES}"));
        assert_eq!(faults(&own, 3), faults(&serf, 3));
        assert_eq!(faults(&own, 3), faults(&slower, 3));
        assert_eq!(serf.for_seed(3).root().config.rules(), serf.root().config.rules());
    }

    #[test]
    fn datacenters_draw_independently() {
        let blocks = "datacenter = [{ name = 'a' }, { name = 'b' }]";
        let drawn = faults(&spec(&format!("{KEY} = true\nservers = 3\n{PAUSES}\n{blocks}")), 1);
        assert_ne!(drawn[0], drawn[1]);
    }

    #[test]
    fn a_draw_that_crashes_the_sender_of_an_event_is_repeated_and_noted() {
        let with_sender = |host: u32| {
            let text = format!(
                "title = 't'\nnodes = 3\nduration = '9s'\n{KEY} = true\nwork = [{{ at = '2s', event = 'e', from = 'host{host}' }}]\n\
                 fault = [{{ at = '1s', for = '3s', crash = '*', cycle = {{ on = '2s', off = '9s', pick = 1 }} }}]"
            );
            Spec::parse(&text, "t.toml".as_ref(), &[]).ok().map(|it| (host - 1, it))
        };
        let (sender, spec) = (1..=3).find_map(with_sender).expect("two hosts are not picked");
        let drawn = Vec::from_iter((1..=20).map(|seed| spec.for_seed(seed)));
        assert!(drawn.iter().all(|it| it.root().faults[0].kind.nature().nodes != Some(&[sender])));
        let notes = Vec::from_iter(drawn.iter().filter_map(|it| it.root().draw_note()));
        assert!((1..20).contains(&notes.len()) && notes[0].contains("work[0].from"), "{notes:?}");
    }
}
