//! The applications of all hosts, as an invariant sees them.

use std::time::Duration;

use uwasa_sim_scenario::Scenario;

/// All running applications at one moment.
#[derive(Debug)]
pub struct Cluster<'a, A> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) apps: &'a [Option<A>],
    pub(crate) now: Duration,
}

impl<'a, A> Cluster<'a, A> {
    /// The name and application of each running process, in the order of the scenario. That includes those which are paused, cut
    /// off or about to leave. There may be none.
    pub fn nodes(&self) -> impl Iterator<Item = (&'a str, &'a A)> + Clone + use<'a, A> {
        self.scenario
            .nodes
            .iter()
            .zip(self.apps)
            .filter_map(|(host, app)| Some((host.name.as_str(), app.as_ref()?)))
    }

    /// The application on this host, if it runs.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&'a A> {
        self.nodes().find(|(host, _)| *host == name).map(|(_, app)| app)
    }

    /// The virtual time since the start of the scenario.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.now
    }
}
