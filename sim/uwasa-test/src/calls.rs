//! The application's own input: seeded calls on every host.

use std::ops::Range;
use std::sync::Arc;

use uwasa_app::Context;
use uwasa_core::rng::Rng;
use uwasa_sim_scenario::Nanos;

pub(crate) type Call<A> = Box<dyn FnMut(&mut A, &mut Context<'_>) + Send>;

pub(crate) struct Calls<A> {
    pub(crate) during: Range<Nanos>,
    pub(crate) every: Nanos,
    /// Each run gets a call with its own state.
    pub(crate) build: Arc<dyn Fn() -> Call<A> + Send + Sync>,
}

impl<A> Calls<A> {
    /// The times on one host: a random one in each interval.
    pub(crate) fn times(&self, mut rng: Rng) -> Box<dyn Iterator<Item = Nanos> + Send> {
        let (Range { start, end }, every) = (self.during.clone(), self.every);
        let starts = std::iter::successors(Some(start), move |it| {
            it.checked_add(every).filter(|it| *it < end)
        });
        Box::new(starts.map(move |at| at + rng.below(every.min(end - at))))
    }
}
