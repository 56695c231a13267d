//! Which logins must succeed and which must fail, by `docs/consul/logins.md`.

use uwasa_sim_base::seconds;
use uwasa_sim_engine::fact::acl::{Flaw, Login};

use super::{History, Window};

impl History {
    /// What is wrong with the outcome of a login. It is granted by the state at its place in the log, but a deposed leader may refuse it
    /// by any state within `window`.
    pub(in crate::check) fn check_login(&self, login: &Login, window: Window) -> Option<String> {
        let &Login { method, rule, revision, flaw, began, is_granted } = login;
        let window = Window { floor: if is_granted { began } else { window.floor }, ..window };
        let flaw = flaw.filter(|it| *it != Flaw::Expired || window.clock.is_some());
        let mut fits = self
            .versions(method, window)
            .map(|it| it.revision == revision && it.grants().is_some());
        let what = match (is_granted, flaw) {
            (true, Some(flaw)) => {
                format!("gets a token although its JWT is {flaw:?}").to_lowercase()
            }
            (true, None) if !fits.any(|it| it) => {
                "gets a token from a method that does not take it".to_owned()
            }
            (false, None)
                if window.clock.is_some()
                    && fits.all(|it| it)
                    && !self.may_be_absent(rule, window) =>
            {
                "is refused although its JWT is valid".to_owned()
            }
            _ => return None,
        };
        Some(format!(
            "a login at {:.3} s for revision {revision} of {} {what}",
            seconds(began),
            self.describe(method)
        ))
    }
}
