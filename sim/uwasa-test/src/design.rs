//! What the user gives a simulation besides its scenario.

use std::fmt;
use std::sync::Arc;

use uwasa_app::Application;
use uwasa_sim_scenario::Nanos;

use crate::calls::Calls;
use crate::invariants::Definition;

pub(crate) type Factory<A> = Arc<dyn Fn(&str) -> A + Send + Sync>;

pub(crate) struct Design<A> {
    pub(crate) factory: Factory<A>,
    pub(crate) invariants: Vec<Definition<A>>,
    pub(crate) calls: Vec<Calls<A>>,
    pub(crate) announces_restarts: bool,
    pub(crate) loses_disks: bool,
}

// Each run builds its own state from it.
impl<A> std::panic::RefUnwindSafe for Design<A> {}

impl<A> fmt::Debug for Design<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.invariants.iter().map(|it| it.name)).finish()
    }
}

pub(crate) struct Idle;

impl Application for Idle {}

impl<A> Design<A> {
    pub(crate) fn new(factory: Factory<A>) -> Self {
        let (invariants, calls, announces_restarts, loses_disks) = Default::default();
        Self { factory, invariants, calls, announces_restarts, loses_disks }
    }

    /// The longest calm that an invariant waits for.
    pub(crate) fn recovery(&self) -> Option<Nanos> {
        self.invariants.iter().filter_map(|it| it.within).max()
    }

    /// An application that does nothing, and whose invariant is checked when all of these are.
    pub(crate) fn idle(&self) -> Design<Idle> {
        let calm = Definition {
            name: "calm",
            within: self.recovery(),
            build: Arc::new(|| Box::new(|_| Ok(()))),
        };
        let calls = self.calls.iter().map(|it| Calls {
            during: it.during.clone(),
            every: Nanos::MAX,
            build: Arc::new(|| Box::new(|_, _| ())),
        });
        Design { invariants: vec![calm], calls: calls.collect(), ..Design::new(Arc::new(|_| Idle)) }
    }
}
