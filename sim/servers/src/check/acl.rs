//! The model of ACLs: which revisions of the objects a request may have met, and whether they explain its verdict.

mod history;
mod logins;
mod rules;

use uwasa_consul_core::acl::DefaultPolicy;
use uwasa_consul_core::agent::DownPolicy;
use uwasa_sim_base::{Nanos, seconds};
use uwasa_sim_engine::fact::acl::{ANONYMOUS, Content, Decision, Kind, Object, Use, Verdict};
use uwasa_sim_scenario::{AclPlan, ActionKind, NodeIndex, Role, Servers};

use history::Version;
pub(super) use history::{History, Window};
use rules::Rights;

/// One version of a token, then of each object that it leads to.
type Choice<'a> = Vec<(u32, &'a Version)>;

/// The verdict of one request, before the model.
pub(super) struct Case<'a> {
    pub(super) history: &'a History,
    pub(super) plan: AclPlan,
    pub(super) used: &'a Use,
}

impl<'a> Case<'a> {
    /// Whether the rows that the request aims at are sure to exist.
    pub(super) fn has_rows(&self, window: Window) -> bool {
        let mut versions =
            self.used.aims_at.iter().flatten().flat_map(|it| self.history.versions(*it, window));
        versions.all(|it| it.content != Content::Absent)
    }

    /// Whether `down_policy` gives this verdict for a token that is not cached.
    pub(super) fn follows_down_policy(&self) -> bool {
        let open = Rights {
            rules: Vec::new(),
            plan: AclPlan { default_policy: DefaultPolicy::Allow, ..self.plan },
        };
        match &self.used.verdict {
            Verdict::NotFound => false,
            Verdict::Unchecked => self.plan.down_policy != DownPolicy::Allow,
            Verdict::Decided(all) => {
                self.plan.down_policy == DownPolicy::Allow && open.contradiction(all).is_none()
            }
        }
    }

    /// Whether any versions within the window give this verdict.
    pub(super) fn is_explained(&self, window: Window) -> bool {
        match &self.used.verdict {
            Verdict::NotFound => self.history.may_be_absent(self.used.token, window),
            Verdict::Unchecked => false,
            Verdict::Decided(all) => self.search(window, &mut Vec::new(), &|it| {
                self.rights(it).contradiction(all).is_none()
            }),
        }
    }

    /// The token whose rights count. A local one is the anonymous token elsewhere.
    fn token(&self) -> u32 {
        let home = self.history.object(self.used.token).and_then(|it| it.local_to);
        if home.is_some_and(|it| it != self.used.datacenter) { ANONYMOUS } else { self.used.token }
    }

    /// Completes a choice to one that `fits`, the newest versions first.
    fn search(
        &self,
        window: Window,
        choice: &mut Choice<'a>,
        fits: &dyn Fn(&Choice<'a>) -> bool,
    ) -> bool {
        let links =
            choice.iter().filter_map(|(_, it)| it.grants()).flat_map(|it| &it.links).copied();
        let next = [self.token()]
            .into_iter()
            .chain(links)
            .find(|it| choice.iter().all(|(chosen, _)| chosen != it));
        let Some(number) = next else { return fits(choice) };
        for version in self.history.versions(number, window) {
            if choice.is_empty() && version.grants().is_none() {
                continue;
            }
            choice.push((number, version));
            if self.search(window, choice, fits) {
                return true;
            }
            choice.pop();
        }
        false
    }

    fn rights(&self, choice: &Choice<'a>) -> Rights<'a> {
        let rules = choice.iter().filter_map(|(_, it)| it.grants()).flat_map(|it| &it.rules);
        let rules =
            rules.filter(|(_, only_in)| only_in.is_none_or(|it| it == self.used.datacenter));
        Rights { rules: rules.map(|(rule, _)| rule).collect(), plan: self.plan }
    }

    /// The request and its token, for messages.
    pub(super) fn subject(&self, place: &str) -> String {
        let Use { token, request, began, .. } = self.used;
        format!(
            "{} on {place}, asking {request} at {:.3} s,",
            self.history.name(*token),
            seconds(*began)
        )
    }

    /// How the verdict differs from that of the newest versions within the window.
    pub(super) fn describe(&self, place: &str, window: Window) -> String {
        let mut choice = Vec::new();
        let exists = self.search(window, &mut choice, &|_| true);
        let rights = self.rights(&choice);
        let what = match &self.used.verdict {
            Verdict::NotFound => "gets \"ACL not found\"".into(),
            Verdict::Unchecked => "is refused by the down policy".into(),
            Verdict::Decided(all) => match rights.contradiction(all).filter(|_| exists) {
                None => "is accepted, although it is deleted, expired or unknown".into(),
                Some(Decision { what, needs, is_granted }) => {
                    let how = if *is_granted { "gets" } else { "is denied" };
                    format!(
                        "{how} {what}, which needs [{needs}], with the rules [{}]",
                        rights.about(needs)
                    )
                }
            },
        };
        let linked = choice.iter().skip(1).map(|(number, _)| *number);
        let pasts: Vec<_> =
            [self.token()].into_iter().chain(linked).map(|it| self.history.describe(it)).collect();
        format!(
            "{} {what}; changes before {:.3} s must count: {}",
            self.subject(place),
            seconds(window.floor),
            pasts.join("; ")
        )
    }
}

impl History {
    /// What is wrong with a list of the objects of a kind. `belongs` says which are to be in it.
    pub(super) fn check_list(
        &self,
        kind: Kind,
        found: &[(u32, u32)],
        window: Window,
        belongs: &dyn Fn(&Object) -> bool,
    ) -> Option<String> {
        self.objects().filter(|it| it.kind == kind).find_map(|object| {
            let number = object.number;
            let shown = found.iter().find(|it| it.0 == number).map(|it| it.1);
            let is_right = match (belongs(object), shown.or((number == ANONYMOUS).then_some(0))) {
                (false, shown) => shown.is_none(),
                (true, None) => self.may_be_absent(number, window),
                (true, Some(shown)) => self.versions(number, window).any(|it| it.revision == shown),
            };
            (!is_right).then(|| {
                let has = shown.map_or("lacks".into(), |it| format!("has revision {it} of"));
                format!(
                    "{has} {}; changes before {:.3} s must count",
                    self.describe(number),
                    seconds(window.floor)
                )
            })
        })
    }
}

/// The time that a request stands for in the account of excuses: that since the one before.
#[derive(Debug, Default)]
pub(super) struct Laps(Nanos);

impl Laps {
    pub(super) const fn take(&mut self, at: Nanos) -> Nanos {
        at.saturating_sub(std::mem::replace(&mut self.0, at))
    }
}

/// Whether a fault has set the time of day of a server, or of this host, by `at`.
pub(super) fn is_wall_clock_set(plan: &Servers, host: NodeIndex, at: Nanos) -> bool {
    let faults = plan
        .actions
        .iter()
        .filter(|it| it.at <= at && matches!(it.kind, ActionKind::WallClock { .. }));
    faults
        .flat_map(|it| &it.hosts)
        .any(|it| *it == host || *it < plan.hosts() || Role::of(*it).is_some())
}
